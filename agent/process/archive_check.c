/* Has a worker compare the backup repository with a primary's WAL, for as long as that has an embargo. It needs no
 * controller, so archiving goes on after a boot without any. */
#include "agent/process/operation.h"
#include "agent/process/parts.h"
#include "agent/repository/embargo.h"
#include "base/clock.h"

enum { TIMEOUT_MS = 120000, PAUSE_STEP_MS = 1000, PAUSE_MOST_MS = 10000 };

static struct {
    bool is_running;
    uint64_t due_ms, pause_ms;
} check;

static void on_checked(void *data, const json_t *answer)
{
    (void)data;
    (void)answer; /* The embargo's status has the finding. */
    check.is_running = false;
    check.due_ms = clock_now_ms() + check.pause_ms;
    check.pause_ms += check.pause_ms < PAUSE_MOST_MS ? PAUSE_STEP_MS : 0;
}

static void start(struct agent *agent)
{
    struct error err;
    char id[REPOSITORY_ID_SIZE];
    const struct agent_config *config = &agent->config;
    if (check.is_running || path_exists(TEXT("%s/standby.signal", config->data_dir))) {
        return;
    }
    json_t *request = json_pack("{s:s, s:i, s:{s:s, s:s}}", "verb", AGENT_BACKUP, "timeout_ms", TIMEOUT_MS,
                                "arguments", "action", "check_future", "repository",
                                file_head(TEXT("%s/" BACKUP_ID_IN_USE, config->state_dir), id, sizeof id));
    check.is_running = operation_start(agent->loop, config, request, on_checked, NULL, &err) != NULL;
    json_decref(request);
}

void archive_check_begin(struct agent *agent)
{
    check.due_ms = check.pause_ms = 0;
    if (embargo_is_on(&agent->config)) {
        start(agent);
    }
}

void archive_check_tick(struct agent *agent)
{
    struct postmaster postmaster;
    if (!embargo_is_on(&agent->config)) {
        check.due_ms = check.pause_ms = 0;
    } else if (clock_now_ms() >= check.due_ms && postmaster_read(agent->config.data_dir, &postmaster)) {
        start(agent);
    }
}
