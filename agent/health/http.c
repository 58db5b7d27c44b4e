#include "agent/health/http.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "agent/files.h"

static int parse_line(struct http_request *request)
{
    char *rest = NULL;
    const char *method = strtok_r(request->line, " ", &rest), *target = strtok_r(NULL, " ", &rest);
    const char *version = strtok_r(NULL, " ", &rest);
    if (method == NULL || target == NULL || version == NULL || !starts_with(version, "HTTP/1.")) {
        return 400;
    }
    const char *authority = *target == '/' ? NULL : strstr(target, "://");
    request->target =
        authority != NULL ? authority + strlen("://") + strcspn(authority + strlen("://"), "/?") : target;
    request->wants_body = strcmp(method, "GET") == 0;
    return request->wants_body || strcmp(method, "HEAD") == 0 || strcmp(method, "OPTIONS") == 0 ? 0 : 501;
}

bool http_request_feed(struct http_request *request, const char *bytes, size_t length)
{
    for (const char *at = bytes; at < bytes + length; at++) {
        if (++request->head_length > HTTP_HEAD_MAX || request->line_length == sizeof request->line - 1 ||
            (!request->has_line && (unsigned char)*at < ' ' && *at != '\r' && *at != '\n')) {
            request->error = 400;
            return true;
        }
        if (*at == '\n' && request->has_line && !request->is_in_header) {
            request->error = parse_line(request);
            return true;
        }
        if (*at == '\n') {
            request->has_line = request->line_length > 0;
            request->is_in_header = false;
        } else if (*at != '\r' && request->has_line) {
            request->is_in_header = true;
        } else if (*at != '\r') {
            request->line[request->line_length++] = *at;
        }
    }
    return false;
}

size_t http_format_response(int status, const char *body, char *ret_text, size_t size)
{
    const char *reason = status == 200   ? "OK"
                         : status == 503 ? "Service Unavailable"
                         : status == 404 ? "Not Found"
                         : status == 501 ? "Not Implemented"
                                         : "Bad Request";
    body = body != NULL ? body : "";
    return strlen(text_format(ret_text, size,
                              "HTTP/1.0 %d %s\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n"
                              "Connection: close\r\n\r\n%s",
                              status, reason, strlen(body), body));
}

static void decode(const char *text, size_t length, char *ret_text, size_t size)
{
    size_t used = 0;
    for (size_t i = 0; i < length && used + 1 < size; i++) {
        if (text[i] == '%' && i + 2 < length && isxdigit((unsigned char)text[i + 1]) &&
            isxdigit((unsigned char)text[i + 2])) {
            ret_text[used++] = (char)strtol((char[]){text[i + 1], text[i + 2], '\0'}, NULL, 16);
            i += 2;
        } else {
            ret_text[used++] = text[i] == '+' ? ' ' : text[i];
        }
    }
    ret_text[used] = '\0';
}

const char *http_query_next(const char *query, char *ret_name, size_t name_size, char *ret_value,
                            size_t value_size)
{
    size_t length = strcspn(query, "&"), name_length = strcspn(query, "&=");
    size_t skipped = name_length + (name_length < length);
    decode(query, name_length, ret_name, name_size);
    decode(query + skipped, length - skipped, ret_value, value_size);
    return *query == '\0' ? NULL : query + length + (query[length] == '&');
}

bool http_query_get(const char *query, const char *name, char *ret_value, size_t size)
{
    char found[64];
    while ((query = http_query_next(query, found, sizeof found, ret_value, size)) != NULL) {
        if (strcmp(found, name) == 0) {
            return true;
        }
    }
    return false;
}
