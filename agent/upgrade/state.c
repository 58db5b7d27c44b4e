/* The state of an upgrade on this node, and its two servers. */
#define _GNU_SOURCE /* strcasestr() */
#include <errno.h>
#include <libgen.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/lock.h"
#include "agent/upgrade/internal.h"
#include "agent/worker/local.h"
#include "agent/worker/root.h"
#include "base/json_each.h"
#include "base/pg_blocking.h"
#include "base/problem_json.h"

#define STATE_PATH(job) TEXT("%s/" UPGRADE_STATE_FILE, (job)->config->state_dir)

json_t *upgrade_state;
static struct agent_config aimed;
static const char *in_use = OLD;

void state_load(struct job *job)
{
    json_decref(upgrade_state);
    upgrade_state = json_load_file(STATE_PATH(job), 0, NULL);
    upgrade_state = upgrade_state != NULL ? upgrade_state : json_object();
    in_use = state_has("is_switched") ? NEW : OLD;
}

void state_note(struct job *job, json_t *members)
{
    (void)json_object_update_new(upgrade_state, members);
    char *text = json_dumps(upgrade_state, JSON_COMPACT);
    job_require(job, file_replace(STATE_PATH(job), text, true), "write", STATE_PATH(job));
    free(text);
}

void state_end(struct job *job, uint64_t id)
{
    json_t *epoch = state_has("is_finished") ? json_object_get(upgrade_state, "epoch") : NULL;
    json_t *rest = json_pack("{s:I, s:b, s:O*}", "id", (json_int_t)id, "is_undone", true, "epoch", epoch);
    (void)tree_remove(WORKSHOP(job));
    (void)json_object_clear(upgrade_state);
    state_note(job, rest);
}

void upgrade_lock_node(struct job *job)
{
    bool was_broken = false;
    while (!lock_try(job->config->state_dir, &was_broken)) {
        job_require(job, errno == EAGAIN, "lock", job->config->state_dir);
        job_wait_attended(job, 5, "an earlier operation did not finish");
    }
    if (was_broken) {
        program_end_leftovers(job);
    }
}

bool state_has(const char *flag)
{
    const json_t *value = json_object_get(upgrade_state, flag);
    return value != NULL && !json_is_false(value);
}

bool state_has_role(const char *role)
{
    return json_text_is(upgrade_state, "role", role);
}

/* --- The two servers */

const char *side_text(const char *side, const char *key)
{
    return json_text_at(json_object_get(upgrade_state, side), key);
}

unsigned side_version(const char *side)
{
    return (unsigned)json_count_at(json_object_get(upgrade_state, side), "version");
}

const char *side_in_use(void)
{
    return in_use;
}

void side_aim(struct job *job, const char *side)
{
    if (job->config != &aimed) {
        aimed = *job->config;
        job->config = &aimed;
    }
    (void)text_format(aimed.data_dir, sizeof aimed.data_dir, "%s", side_text(side, "data_dir"));
    (void)text_format(aimed.bin_dir, sizeof aimed.bin_dir, "%s", side_text(side, "bin_dir"));
    (void)text_format(aimed.config_file, sizeof aimed.config_file, "%s", side_text(side, "config_file"));
    (void)text_format(aimed.service, sizeof aimed.service, "%s", side_text(side, "service"));
    if (realpath(aimed.data_dir, job->data) == NULL) {
        (void)text_format(job->data, sizeof job->data, "%s", aimed.data_dir);
    }
    (void)text_format(job->work, sizeof job->work, "%s/" WORK_DIRECTORY, job->data);
    (void)text_format(job->place, sizeof job->place, "%s", job->data);
    (void)text_format(job->bin, sizeof job->bin, "%s", aimed.bin_dir);
    job->version = side_version(side);
}

json_t *side_ask_root(struct job *job, const char *action, unsigned version)
{
    json_t *message = json_pack("{s:s, s:i}", "action", action, "version", (int)version);
    json_t *answer = root_ask(job, "pgregent-upgrade", message);
    json_decref(message);
    if (answer == NULL) {
        upgrade_refuse(
            job, "pgregent-upgrade.socket does not answer", NULL,
            "Run \"systemctl start pgregent-upgrade.socket\" on that host. Containers and hosts that "
            "were set up by hand need the steps in docs/reference/major-upgrade.md.");
    }
    if (json_object_get(answer, "problem") != NULL) {
        job_refuse(job, problem_decode(json_object_get(answer, "problem")));
    }
    return answer;
}

/* Debian's units start the clusters whose start.conf says so. The other is disabled, so that nobody starts it by mistake. */
static void write_start_files(struct job *job, const char *side)
{
    for (const char *const *each = ARGUMENTS(OLD, NEW); *each != NULL; each++) {
        const char *path = TEXT("%s/start.conf", dirname(TEXT("%s", side_text(*each, "config_file"))));
        job_require(job,
                    !path_exists(path) ||
                        file_replace(path, strcmp(*each, side) == 0 ? "auto\n" : "disabled\n", true),
                    "write", path);
    }
}

/* The state says "new" from before the first change until after the last one on the way back, so that `undo` repeats it. */
void side_switch(struct job *job, const char *side)
{
    const bool is_new = strcmp(side, NEW) == 0;
    if (is_new) {
        state_note(job, json_pack("{s:b}", "is_switched", true));
    }
    write_start_files(job, side);
    json_decref(side_ask_root(job, "switch", side_version(side)));
    const pid_t agent = lock_find_agent(job->config->state_dir);
    if (agent > 0) {
        (void)kill(agent, SIGHUP);
    }
    if (!is_new) {
        state_note(job, json_pack("{s:b}", "is_switched", false));
    }
    in_use = is_new ? NEW : OLD;
    side_aim(job, side);
}

/* --- Programs and queries */

void upgrade_refuse(struct job *job, const char *message, const char *detail, const char *hint)
{
    job_refuse(job,
               PROBLEM(.code = REASON_UPGRADE_FAILED, .message = message, .detail = detail, .hint = hint));
}

bool upgrade_is_abandoned(struct job *job, void *data)
{
    (void)job;
    (void)data;
    return job_is_abandoned();
}

void upgrade_warn(struct job *job, const char *text)
{
    json_t *warnings = json_object_get(job->result, "warnings"), *warning = json_printable(text);
    bool is_known = false;
    JSON_EACH (other, warnings) {
        is_known |= json_equal(other, warning) != 0;
    }
    if (!is_known) {
        job_say(job, "%s", text);
        (void)json_array_append(warnings, warning);
    }
    json_decref(warning);
}

static bool pass_warning_on(struct job *job, void *data, const char *line)
{
    const char *warning = strcasestr(line, "warning:");
    if (warning != NULL) {
        upgrade_warn(job, PHRASE("%s: %s", (const char *)data, warning));
    }
    return false;
}

void upgrade_run(struct job *job, struct program *program, const char *failure)
{
    program->data = basename(TEXT("%s", program->arguments[0]));
    program->on_line = pass_warning_on;
    program->should_stop = upgrade_is_abandoned;
    program->is_apart = true; /* Whoever takes the node's lock next would kill a temporary server. */
    if (program_run(job, program) != 0) {
        upgrade_refuse(job, failure, last_lines(program->output, 4), NULL);
    }
}

PGresult *upgrade_ask(struct job *job, const char *database, const char *sql)
{
    struct error err;
    PGconn *connection = local_connect_to(job, database);
    PGresult *result = pg_blocking_run(connection, sql, job_is_awaited, job, &err);
    PQfinish(connection);
    if (result == NULL) {
        upgrade_refuse(job, PHRASE("a query in the database \"%s\" failed", database), err.message, NULL);
    }
    return result;
}

json_t *upgrade_list(struct job *job, const char *sql)
{
    json_t *list = json_array();
    PGresult *rows = upgrade_ask(job, "postgres", sql);
    for (int row = 0; row < PQntuples(rows); row++) {
        (void)json_array_append_new(list, json_printable(PQgetvalue(rows, row, 0)));
    }
    PQclear(rows);
    return list;
}

void upgrade_choose_login(struct job *job, struct primary *ret_primary)
{
    struct primary upstream;
    primary_use_upstream(job, &upstream);
    primary_lend_login(&upstream, json_object_get(job->arguments, "primary"), ret_primary);
}

void upgrade_ask_all(struct job *job, const char *sql, json_t *found)
{
    PGresult *databases = upgrade_ask(job, "postgres", OPEN_DATABASES_SQL);
    for (int i = 0; i < PQntuples(databases); i++) {
        PGresult *rows = upgrade_ask(job, PQgetvalue(databases, i, 0), sql);
        for (int row = 0; row < PQntuples(rows); row++) {
            (void)json_object_set_new_nocheck(found, PQgetvalue(rows, row, 0),
                                              json_printable(PQgetvalue(databases, i, 0)));
        }
        PQclear(rows);
    }
    PQclear(databases);
}
