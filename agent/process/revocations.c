#include "agent/process/revocations.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "agent/files.h"
#include "base/log.h"
#include "base/revoked.h"

#define PATH(config) TEXT("%s/revoked", (config)->state_dir)

void revocations_load(const struct agent_config *config)
{
    json_t *list = json_load_file(PATH(config), 0, NULL);
    if (revoked_is_list(list)) {
        (void)revoked_replace(list);
    }
    json_decref(list);
}

void revocations_hear_leader(const struct agent_config *config, json_t *list)
{
    if (!revoked_is_list(list) || !revoked_replace(list)) {
        return;
    }
    char *text = json_dumps(list, JSON_COMPACT);
    /* Not synced: the loop must not wait for the disk, and the leader repeats the list. */
    if (text == NULL || !file_replace(PATH(config), text, false)) {
        log_warning("revocations.unsaved",
                    "reason_code=file_access_failed message=\"%s\" "
                    "msg=\"could not save the list of revoked certificates in state_dir\"",
                    strerror(errno));
    }
    free(text);
}
