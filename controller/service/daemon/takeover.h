/* `pgregentd --recover --take-over`: the entry that begins a takeover (R16). It is written together with the new
 * membership, so the controller never acts on its old record alone. */
#ifndef DAEMON_TAKEOVER_H
#define DAEMON_TAKEOVER_H

#include "controller/service/config/config.h"

/* @argument is GROUP/CLUSTER. The caller frees @ret_text. ERR_INVALID, also if the certificate of @config is not from a
 * successor of that group. */
int takeover_compose(const struct config *config, const char *argument, bool keeps_primary, char **ret_text,
                     struct error *err);

#endif
