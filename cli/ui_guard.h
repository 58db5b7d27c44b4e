/* Which requests `pgregent ui` serves. Any local user and any web site can send it some. */
#ifndef CLI_UI_GUARD_H
#define CLI_UI_GUARD_H

#include <stdbool.h>

struct ui_request {
    const char *method, *path;
    const char *host, *origin, *authorization; /* The headers; NULL: absent. */
};

struct ui_refusal {
    int status; /* HTTP; 0: the request is allowed. */
    const char *message;
};

struct ui_access {
    const char *token;
    const char *origin; /* Of a published port or a proxy; NULL: none. */
};

/* Whether a browser would send @text as an Origin, and would not send the token there over a network in clear text. */
bool ui_is_safe_origin(const char *text);
bool ui_is_api_path(const char *path);
struct ui_refusal ui_guard(const struct ui_request *request, const struct ui_access *access);

#endif
