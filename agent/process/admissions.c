/* The file is compared every time, because a rollback of settings or a repair can bring an earlier one back. */
#include "agent/process/admissions.h"

#include <stdlib.h>
#include <string.h>

#include "agent/configure/admit.h"
#include "agent/files.h"
#include "agent/lock.h"
#include "agent/process/operation.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/admission.h"

enum { TIMEOUT_MS = 5000, RETRY_MS = 10000 };

static struct {
    bool is_running;
    uint64_t due_ms;     /* Not before. */
    char path[PATH_MAX]; /* Of pg_hba.conf; "" unless the last worker has succeeded. */
} watch;

static void on_done(void *data, const json_t *answer)
{
    (void)data;
    (void)text_format(watch.path, sizeof watch.path, "%s",
                      json_text_at(json_object_get(answer, "result"), "path"));
    watch.due_ms = *watch.path == '\0' ? clock_now_ms() + RETRY_MS : 0;
    watch.is_running = false;
}

static bool is_written(const json_t *hosts)
{
    char *old = *watch.path == '\0' ? NULL : file_load(watch.path);
    char *text = old == NULL ? NULL : admission_apply(old, hosts);
    bool is = text != NULL && strcmp(old, text) == 0;
    free(old);
    free(text);
    return is;
}

void admissions_hear_leader(struct agent *agent, json_t *hosts)
{
    struct error err;
    if (json_array_size(hosts) == 0 || watch.is_running || clock_now_ms() < watch.due_ms ||
        is_written(hosts) || lock_holder(agent->config.state_dir) != 0) {
        return;
    }
    json_t *request = json_pack("{s:s, s:i, s:{s:O}}", "verb", VERB_ADMIT, "timeout_ms", TIMEOUT_MS,
                                "arguments", "hosts", hosts);
    watch.is_running = operation_start(agent->loop, &agent->config, request, on_done, NULL, &err) != NULL;
    json_decref(request);
}
