#include "cli/ui_guard.h"

#include <openssl/crypto.h>
#include <string.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789_-"

/* What follows @prefix; NULL: @text does not begin with it. */
static const char *after(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

static bool is_port_or_empty(const char *text)
{
    return text != NULL &&
           (*text == '\0' || (*text == ':' && text[1 + strspn(text + 1, "0123456789")] == '\0'));
}

static bool is_same(const char *a, const char *b)
{
    return a != NULL && b != NULL && strcmp(a, b) == 0;
}

/* A site whose name was made to resolve to 127.0.0.1 still sends that name. Any port will do, for `ssh -L`. */
static bool is_loopback(const char *host)
{
    return is_port_or_empty(after(host, "127.0.0.1")) || is_port_or_empty(after(host, "localhost"));
}

/* A browser leaves out the default port, but a proxy may add it. */
static bool is_proxy(const char *host, const char *origin)
{
    const char *name = after(origin, "https://"), *port = name != NULL ? after(host, name) : NULL;
    return is_same(port, "") || (is_same(port, ":443") && strchr(name, ':') == NULL);
}

bool ui_is_safe_origin(const char *text)
{
    const char *host = after(text, "https://");
    const size_t length = host == NULL ? 0 : strspn(host, NAME_CHARACTERS ".");
    return length > 0 ? is_port_or_empty(host + length) && !is_same(host + length, ":443")
                      : is_loopback(after(text, "http://"));
}

static bool has_token(const char *authorization, const char *token)
{
    const char *given = after(authorization, "Bearer ");
    return given != NULL && strlen(given) == strlen(token) && CRYPTO_memcmp(given, token, strlen(token)) == 0;
}

/* The page needs no more, so a stolen token cannot force a failover or re-clone a node. */
static bool is_change_of_page(const char *path)
{
    const char *cluster = after(path, "/v1/clusters/");
    const char *verb = cluster == NULL ? "" : cluster + strspn(cluster, NAME_CHARACTERS);
    return strcmp(verb, "/switchover") == 0 || strcmp(verb, "/pause") == 0 || strcmp(verb, "/resume") == 0;
}

bool ui_is_api_path(const char *path)
{
    return after(path, "/v1/") != NULL;
}

struct ui_refusal ui_guard(const struct ui_request *request, const struct ui_access *access)
{
    const char *path = request->path, *host = request->host;
    bool is_post = strcmp(request->method, "POST") == 0;
    if (!is_loopback(host) && !is_proxy(host, access->origin)) {
        return (struct ui_refusal){403, "the Host header must be 127.0.0.1, localhost or the host of --url"};
    }
    if (request->origin != NULL && !is_same(request->origin, access->origin) &&
        !(is_loopback(host) && is_same(after(request->origin, "http://"), host))) {
        return (struct ui_refusal){403, "requests from other sites are not allowed"};
    }
    if (!is_post && strcmp(request->method, "GET") != 0) {
        return (struct ui_refusal){405, "only GET and POST are allowed"};
    }
    if (ui_is_api_path(path) && !has_token(request->authorization, access->token)) {
        return (struct ui_refusal){401, "the token is missing or wrong"};
    }
    if (is_post && !is_change_of_page(path)) {
        return (struct ui_refusal){403, "the page can only switch over, pause and resume"};
    }
    /* The path was decoded, and goes into a URL again. */
    if (ui_is_api_path(path) &&
        (path[strspn(path, NAME_CHARACTERS "/@.")] != '\0' || strstr(path, "..") != NULL)) {
        return (struct ui_refusal){404, "there is no such route"};
    }
    return (struct ui_refusal){0};
}
