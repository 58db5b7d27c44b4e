/* Would the other controllers and the command line accept a controller's certificate? This makes their checks
 * in advance and says how to correct what fails. The requirements are listed in docs/reference/security.md. */
#ifndef BASE_CERTIFICATE_CHECK_H
#define BASE_CERTIFICATE_CHECK_H

#include <stdbool.h>

#include "base/error.h"

struct certificate_use {
    const char *name;                   /* Of the controller. */
    const char *agent_of;               /* A cluster: @name is then the node of an agent. */
    const char *api_host;               /* What clients connect to; NULL: unknown. */
    const char *ca, *certificate, *key; /* Paths of PEM files. */
    bool ignores_dates;
};

/* ERR_INVALID with the file and the reason. @warn, which may be NULL, hears of what does not stop the group. */
int certificate_check(const struct certificate_use *use, void (*warn)(const char *message),
                      struct error *err);

#endif
