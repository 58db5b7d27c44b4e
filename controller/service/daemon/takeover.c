#include "controller/service/daemon/takeover.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/tls.h"
#include "cluster/stamp.h"
#include "controller/core/record.h"
#include "controller/core/schema.h"

/* With the id of the former group, nothing would lock that one out. */
static int check_identity(const struct config *config, const char *former, struct error *err)
{
    static const char *const no_protocols[] = {NULL};
    struct tls_context *tls = NULL;
    int rv = tls_context_new(config->tls_ca, config->tls_cert, config->tls_key, no_protocols, &tls, err);
    if (rv == ERR_OK && !group_succeeds(tls_context_identity(tls)->group, former)) {
        rv = error_set(err, ERR_INVALID,
                       "--take-over: %s is not from a successor of group %s; run \"pgregent site takeover\"",
                       config->tls_cert, former);
    }
    tls_context_free(tls);
    return rv;
}

int takeover_compose(const struct config *config, const char *argument, bool keeps_primary, char **ret_text,
                     struct error *err)
{
    static struct entry entry;
    entry = (struct entry){.kind = ENTRY_BEGIN,
                           .time_ms = clock_wall_ms(),
                           .node = NO_NODE,
                           .recovery = {.kind = RECOVERY_FAILOVER, .rolled_back = keeps_primary}};
    char *former = entry.spec.settings.take_over, excess;
    if (sscanf(argument, "%40[^/]/%40[^/]%c", former, entry.cluster, &excess) != 2) {
        return error_set(err, ERR_INVALID, "--take-over: expected GROUP/CLUSTER");
    }
    int rv = check_identity(config, former, err);
    if (rv != ERR_OK) {
        return rv;
    }
    (void)snprintf(entry.recovery.operator_name, OPERATOR_SIZE, "%s", config->name);
    (void)snprintf(entry.recovery.cause, TEXT_SIZE, "%s took over from controller group %s", config->name,
                   former);
    *ret_text = fields_to_text(&entry_schema, &entry);
    return *ret_text != NULL ? ERR_OK : error_set(err, ERR_NOMEM, "%s", error_text(ERR_NOMEM));
}
