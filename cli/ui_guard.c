#include "cli/ui_guard.h"

#include <openssl/crypto.h>
#include <string.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789_-"

/* What follows @prefix; NULL: @text does not begin with it. */
static const char *after(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* A site whose name was made to resolve to 127.0.0.1 still sends that name. Any port will do, for `ssh -L`. */
static bool is_loopback(const char *host)
{
    const char *port = after(host, "127.0.0.1") != NULL ? after(host, "127.0.0.1") : after(host, "localhost");
    return port != NULL &&
           (*port == '\0' || (*port == ':' && port[1 + strspn(port + 1, "0123456789")] == '\0'));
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

struct ui_refusal ui_guard(const struct ui_request *request, const char *token)
{
    const char *path = request->path, *origin = after(request->origin, "http://");
    bool is_post = strcmp(request->method, "POST") == 0;
    if (!is_loopback(request->host)) {
        return (struct ui_refusal){403, "the Host header must be 127.0.0.1 or localhost"};
    }
    if (request->origin != NULL && (origin == NULL || strcmp(origin, request->host) != 0)) {
        return (struct ui_refusal){403, "requests from other sites are not allowed"};
    }
    if (!is_post && strcmp(request->method, "GET") != 0) {
        return (struct ui_refusal){405, "only GET and POST are allowed"};
    }
    if (ui_is_api_path(path) && !has_token(request->authorization, token)) {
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
