/* How a controller hands an event of the pgbouncer hook to the agent on its host: one JSON object per line, over an
 * abstract Unix socket that is named after the file of routes.
 *
 *     {"PGREGENT_EVENT": "switch", "PGREGENT_EPOCH": "7", "PGBOUNCER_INI": "…", …}
 *     {}                           several times a second, while the agent works
 *     {"code": 0, "output": ""}    as the script would have ended; or
 *     {"script": "switch"}         the script has to run, with this event; "reason" may say why
 *
 * The script also runs if the connection ends or falls silent. The agent then changes no more routes for that request.
 * Each side accepts only a peer that could write the file itself. */
#ifndef CLUSTER_POOLER_PROTOCOL_H
#define CLUSTER_POOLER_PROTOCOL_H

#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/text.h"

enum { POOLER_SILENCE_MS = 1000 };

/* Returns its length. */
static inline socklen_t pooler_address(const char *routes, struct sockaddr_un *ret_address)
{
    *ret_address = (struct sockaddr_un){.sun_family = AF_UNIX};
    const char *name =
        text_format(ret_address->sun_path + 1, sizeof ret_address->sun_path - 1, "pgregent:%s", routes);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + strlen(name));
}

#endif
