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

bool ui_is_api_path(const char *path);
struct ui_refusal ui_guard(const struct ui_request *request, const char *token);

#endif
