/* Looks after settings on trial while no controller does (rollback.h), and keeps a copy of the files with which the
 * server runs well (snapshot.h). */
#include <stdlib.h>
#include <string.h>

#include "agent/asker.h"
#include "agent/configure/role_rules.h"
#include "agent/configure/rollback.h"
#include "agent/configure/snapshot.h"
#include "agent/health/health.h"
#include "agent/lock.h"
#include "agent/process/operation.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "base/container.h"
#include "cluster/way_back.h"

enum {
    SETTLE_TIMEOUT_MS = 60000,
    LOOK_AGAIN_MS = 2000,
    HELD_EVERY_MS = 30000,
    PROBATION_MS =
        60000, /* Files that were reloaded count as good once they have been in force for so long. */
    FIRST_SNAPSHOT_MS = 5000,
    QUERY_TIMEOUT_MS = 2500,
};

static struct {
    const struct agent *agent;
    bool is_settling;
    uint64_t settle_ms, held_ms; /* Not before. */

    struct asker asker;
    bool is_copying;
    uint64_t snapshot_ms; /* Not before, unless the server has reloaded. */
    uint64_t reloaded_us;
    char *text; /* That is being saved. */
    char path[PATH_MAX];
    uv_work_t saving;
} watch;

/* --- The trial */

static void on_settled(void *data, const json_t *answer)
{
    (void)data;
    (void)answer;
    watch.is_settling = false;
    watch.settle_ms = clock_now_ms() + LOOK_AGAIN_MS;
}

/* The worker decides. This only spares the host one in every tick. */
static bool may_be_due(const struct agent_config *config, const json_t *trial)
{
    char name[POSTMASTER_NAME_SIZE];
    const char *judged = json_string_value(json_object_get(trial, "postmaster"));
    if (trial_has(trial, "held") && clock_now_ms() >= watch.held_ms) {
        watch.held_ms = clock_now_ms() + HELD_EVERY_MS;
        return true;
    }
    return trial_has(trial, "writing") || trial_has(trial, "reviving") ||
           moment_has_passed(json_object_get(trial, "confirm_by")) ||
           moment_has_passed(json_object_get(json_object_get(trial, "edits"), "until")) ||
           (trial_awaits_start(trial) &&
            (*trial_name_postmaster(config->data_dir, name) == '\0'
                 ? *config->service != '\0' || path_exists(CONTAINER_START_FAILED)
                 : judged == NULL || strcmp(name, judged) != 0));
}

static void look_at_trial(struct agent *agent, const json_t *trial)
{
    struct error err;
    if (watch.is_settling || clock_now_ms() < watch.settle_ms || !may_be_due(&agent->config, trial) ||
        lock_holder(agent->config.state_dir) != 0) {
        return;
    }
    json_t *request = json_pack("{s:s, s:i}", "verb", VERB_SETTLE, "timeout_ms", SETTLE_TIMEOUT_MS);
    watch.is_settling = operation_start(agent->loop, &agent->config, request, on_settled, NULL, &err) != NULL;
    json_decref(request);
}

/* --- The snapshot */

static void save(uv_work_t *work)
{
    (void)work;
    (void)file_replace(watch.path, watch.text, true);
}

static void on_saved(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    free(watch.text);
    watch.text = NULL;
    watch.is_copying = false;
}

enum column { LOADED, AGE, HAS_ERROR, COLUMN_NR };

static void on_checked(const PGresult *result, const struct error *err)
{
    const struct agent_config *config = &watch.agent->config;
    json_t *last = snapshot_load(config), *snapshot = NULL;
    if (err == NULL && PQntuples(result) == 1 && PQnfields(result) == COLUMN_NR) {
        const uint64_t loaded_us = strtoull(PQgetvalue(result, 0, LOADED), NULL, 10);
        if (*PQgetvalue(result, 0, HAS_ERROR) == 'f' &&
            (last == NULL || strtoll(PQgetvalue(result, 0, AGE), NULL, 10) >= PROBATION_MS)) {
            snapshot = snapshot_take(config, loaded_us);
        }
        /* Rules count as soon as they are in force, so that no rollback leads to earlier ones. */
        if (snapshot == NULL && last != NULL && snapshot_adopt(config, last, GUARDS_RULES, loaded_us)) {
            snapshot = json_incref(last);
        }
    }
    watch.snapshot_ms = clock_now_ms() + (last == NULL && err == NULL ? FIRST_SNAPSHOT_MS : PROBATION_MS);
    watch.text = json_dumps(snapshot, JSON_COMPACT);
    (void)text_format(watch.path, sizeof watch.path, "%s", SNAPSHOT_PATH(config));
    if (watch.text == NULL || uv_queue_work(watch.agent->loop, &watch.saving, save, on_saved) != 0) {
        on_saved(NULL, 0);
    }
    json_decref(last);
    json_decref(snapshot);
    asker_hang_up(&watch.asker);
}

/* The new session shows that one can begin. A value that waits for a restart counts as an error. */
static void look_at_files(const json_t *trial)
{
    static const char sql[] =
        "SET search_path = pg_catalog; SELECT (extract(epoch FROM loaded) * 1000000)::bigint,"
        " (extract(epoch FROM now() - loaded) * 1000)::bigint, EXISTS (SELECT FROM pg_file_settings"
        "  WHERE error IS NOT NULL AND sourcefile NOT LIKE '%/" DECLARED_FILE "')"
        " FROM pg_conf_load_time() AS loaded"
        " WHERE NOT EXISTS (SELECT FROM pg_hba_file_rules WHERE error IS NOT NULL AND type IS NULL)";
    const struct agent_config *config = &watch.agent->config;
    char name[POSTMASTER_NAME_SIZE];
    const uint64_t reloaded_us = health_routing()->local.reloaded_us;
    if (watch.is_copying || (clock_now_ms() < watch.snapshot_ms && reloaded_us == watch.reloaded_us) ||
        trial_is_guarded(trial) || trial_has(trial, "spared") || trial_has(trial, "writing") ||
        *trial_name_postmaster(config->data_dir, name) == '\0') {
        return;
    }
    json_t *last = snapshot_load(config), *now = snapshot_take(config, UINT64_MAX);
    watch.is_copying = !json_equal(last, now);
    watch.reloaded_us = reloaded_us;
    watch.snapshot_ms = clock_now_ms() + PROBATION_MS;
    json_decref(last);
    json_decref(now);
    if (watch.is_copying) {
        watch.asker = (struct asker){.loop = watch.agent->loop, .timeout_ms = QUERY_TIMEOUT_MS};
        asker_ask_local(&watch.asker, config, NULL, sql, on_checked);
    }
}

void trial_watch_tick(struct agent *agent)
{
    json_t *trial = trial_load(&agent->config);
    watch.agent = agent;
    look_at_trial(agent, trial);
    look_at_files(trial);
    role_rules_tick(agent, trial);
    json_decref(trial);
}
