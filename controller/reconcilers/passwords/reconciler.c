/* PostgreSQL has one password for each role, and a change reaches each standby at another time, or is lost in a
 * failover. So no login may depend on which password a server has:
 *
 * - Each passfile keeps the recent passwords as spares (base/passfile.h). A controller tries them when a server refuses
 *   one (base/pg_spares.h), and so does the hook at PgBouncer's console. For programs that cannot, the agent finds out
 *   which one each server takes (agent/process/passwords.c).
 * - A generation of passwords is numbered by the time of its birth, and goes through three steps (plan.c):
 *   1. Distribute. The leader stores it as a spare, and sends it to the followers. The agents get only the replication
 *      role's password. Once a majority of the controllers and every host that is up have it on disk, the leader puts it
 *      in force, and the others follow.
 *   2. Apply. The primary's agent gets the verifiers, and sets them whenever the roles are of an older generation
 *      (agent/process/own_roles.c). So a new primary repeats what a failover has discarded.
 *   3. Finish. Each controller draws a password for the console of its host, and has that host's agent install it.
 *
 * The passfiles are all the state; the Raft log has none of it. They are exchanged all the time and only ever merged, so
 * a new leader continues from what the others have, a deposed one cannot undo anything, and a host that returns or
 * joins catches up in the same way. */
#include "controller/reconcilers/passwords/reconciler.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/pg_conninfo.h"
#include "base/revoked.h"
#include "cluster/passwords.h"
#include "controller/reconcilers/passwords/rotation.h"
#include "controller/reconcilers/runner/conflicts.h"

/* Of the files, in a thread: a slow disk must not cost a heartbeat. */
struct update {
    uv_work_t work;
    struct rotation *rotation; /* NULL: it has been forgotten. */
    struct own_files files;
};

/* --- This controller */

static bool logs_in_as_controller(const char *conninfo)
{
    struct pg_conninfo parsed;
    const char *user = pg_conninfo_parse(conninfo, &parsed) ? pg_conninfo_get(&parsed, "user") : NULL;
    return user != NULL && strcmp(user, INIT_CONTROLLER_ROLE) == 0;
}

/* As release 0.2.0 set it up. The verifier in that auth_file would not follow a rotation. */
static bool uses_role_at_pooler(const struct rotation *rotation, const struct settings *settings)
{
    static const char key[] = "PGBOUNCER_ADMIN=";
    const struct config *config = rotation->host->config;
    bool uses = false;
    for (const struct hook_config *hook = config->hooks; hook < config->hooks + config->n_hooks; hook++) {
        for (unsigned i = 0; i < hook->n_env; i++) {
            uses |= starts_with(hook->env[i], key) && logs_in_as_controller(hook->env[i] + strlen(key));
        }
    }
    for (unsigned i = 0; i < settings->n_frontends && !rotation->files.has_probe; i++) {
        uses |= logs_in_as_controller(settings->frontends[i].dsn);
    }
    return uses;
}

static void describe_self(struct rotation *rotation, const struct core *core)
{
    const struct own_files *files = &rotation->files;
    struct word *self = &rotation->self;
    self->heard_ms = rotation_now_ms(rotation);
    self->held = passfile_newest(&files->passfile);
    self->holder = (struct holder){.is_controller = true,
                                   .generation = files->passfile.generation,
                                   .console = files->due_console.generation == 0 ? CONSOLE_CURRENT
                                              : rotation->is_console_kept        ? CONSOLE_KEPT
                                                                                 : CONSOLE_DUE};
    (void)text_format(self->holder.name, NAME_SIZE, "%s", rotation->host->config->name);
    (void)text_format(self->holder.trouble, PHRASE_SIZE, "%s",
                      files->err.code != ERR_OK ? files->err.message
                      : uses_role_at_pooler(rotation, &core->record.settings)
                          ? "it logs in to PgBouncer as " INIT_CONTROLLER_ROLE
                            ". Run \"pgregent init\" or \"pgregent join\" again on that host"
                          : "");
    word_note_fit(self, files->fit == FIT_NO, self->heard_ms);
}

static void update_files(uv_work_t *work)
{
    struct update *update = work->data;
    own_files_update(&update->files);
}

static void on_updated(uv_work_t *work, int status)
{
    struct update *update = work->data;
    struct rotation *rotation = update->rotation;
    (void)status;
    if (rotation != NULL) {
        struct own_files *files = &rotation->files;
        update->files.news = files->news;
        update->files.loaded_console = files->loaded_console;
        memcpy(update->files.compared, files->compared, sizeof files->compared);
        if (passfile_newest(&update->files.passfile) != passfile_newest(&files->passfile) ||
            update->files.passfile.generation != files->passfile.generation ||
            update->files.due_console.generation != files->due_console.generation) {
            rotation->told_ms = 0;
        }
        *files = update->files;
        rotation->update = NULL;
        rotation->updated_ms = rotation_now_ms(rotation);
    }
    free(update);
}

static void begin_update(struct rotation *rotation)
{
    struct own_files *files = &rotation->files;
    struct update *update = allocate(sizeof *update);
    (void)text_format(files->path, sizeof files->path, "%s", rotation->host->config->postgres_passfile);
    (void)text_format(files->cluster, sizeof files->cluster, "%s", rotation->cluster);
    *update = (struct update){.work.data = update, .rotation = rotation, .files = *files};
    files->news = (struct passfile){0};
    files->loaded_console = 0;
    rotation->has_news = false;
    rotation->update = update;
    (void)uv_queue_work(rotation->host->loop, &update->work, update_files, on_updated);
}

/* --- The leader */

static void lead(struct rotation *rotation, const struct core *core)
{
    const struct roles *roles = rotation_find_roles(rotation, core);
    struct rotation_facts facts;
    if (rotation->leading_since_ms == 0) {
        rotation->leading_since_ms = rotation_now_ms(rotation);
    }
    (void)text_format(rotation->files.compared, SCRAM_TEXT_SIZE, "%s",
                      roles != NULL ? roles->controller : "");
    rotation_gather(rotation, core, &facts);
    const struct rotation_plan plan = rotation_decide(&facts);
    if (plan.step != rotation->plan.step) {
        rotation->step_since_ms = rotation_now_ms(rotation);
    }
    rotation->plan = plan;
    if (plan.activates) {
        struct passfile news = rotation->files.passfile;
        passfile_activate(&news, facts.newest);
        rotation_take_news(rotation, &news);
    }
}

static bool was_host_removed_since(int64_t generation)
{
    const char *name;
    json_t *until;
    json_object_foreach(revoked_list(), name, until)
    {
        if (json_integer_value(until) >= generation / 1000) {
            return true;
        }
    }
    return false;
}

/* 0: there is none, or a removed host knows its passwords. */
static int64_t find_unfinished(const struct rotation *rotation, const struct rotation_facts *facts)
{
    struct passfile all = rotation->files.passfile;
    enum rotation_step step = rotation_decide(facts).step;
    passfile_merge(&all, &rotation->files.news);
    if (rotation->update != NULL) {
        passfile_merge(&all, &rotation->update->files.news);
    }
    int64_t newest = passfile_newest(&all);
    bool is_open = newest > facts->generation || step == ROTATION_APPLY;
    return is_open && !was_host_removed_since(newest) ? newest : 0;
}

static int refuse(const char *why, const char *hint, struct error *err)
{
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = "rotation_blocked", .message = "cannot rotate the passwords",
                                .detail = why, .hint = hint));
}

static int begin_rotation(struct rotation *rotation, int64_t generation, struct error *err)
{
    char password[PASSWORD_SIZE], companion[PASSWORD_SIZE];
    struct passfile news = {0};
    if (password_generate(password, err) != ERR_OK || password_generate(companion, err) != ERR_OK) {
        return ERR_IO;
    }
    passfile_add(&news, generation, password, companion);
    rotation_take_news(rotation, &news);
    log_info("passwords.rotating", "cluster=%s generation=%" PRId64 " msg=\"distributing new passwords\"",
             rotation->cluster, generation);
    return ERR_OK;
}

int passwords_rotate(void *self, const struct core *core, int64_t *ret_generation, struct error *err)
{
    struct rotation *rotation = self;
    struct rotation_facts facts;
    struct kept_problem conflict;
    char why[PHRASE_SIZE];
    if (!core->leads || (rotation->is_active && rotation->leading_since_ms == 0)) {
        return error_report(err, ERR_NOT_LEADER,
                            PROBLEM(.code = "not_leader", .message = error_text(ERR_NOT_LEADER)));
    }
    if (!rotation->is_active) {
        return refuse("The cluster was not set up by \"pgregent init\", or has no agents.",
                      "Change them by hand; see docs/reference/manual.md.", err);
    }
    if (conflicts_find(rotation->host, core, INTENT_ROTATE_PASSWORDS, &conflict)) {
        return error_report(err, ERR_REFUSED, problem_borrow(&conflict));
    }
    rotation_gather(rotation, core, &facts);
    if (rotation_find_obstacle(&facts, why)) {
        return refuse(why, "Fix that, and run the command again.", err);
    }
    if (facts.generation > 0 && facts.newest == facts.generation && !facts.knows_roles) {
        return refuse(rotation_decide(&facts).waits_for,
                      "Check \"pgregent status\", and run the command again.", err);
    }
    *ret_generation = find_unfinished(rotation, &facts);
    if (*ret_generation != 0) {
        return ERR_OK;
    }
    *ret_generation = rotation_choose_generation(&facts, clock_wall_ms());
    return begin_rotation(rotation, *ret_generation, err);
}

/* --- The reconciler */

static void open_passwords(void *self, const struct reconciler_scope *scope)
{
    struct rotation *rotation = self;
    rotation->host = scope->host;
    rotation->cluster = scope->cluster;
}

static void forget(void *self)
{
    struct rotation *rotation = self;
    if (rotation->is_active) {
        rotation_hang_up(rotation);
        if (rotation->update != NULL) {
            rotation->update->rotation = NULL;
        }
        *rotation = (struct rotation){.host = rotation->host, .cluster = rotation->cluster};
    }
}

static bool is_from_init(const struct config *config, const struct core *core)
{
    const struct settings *settings = &core->record.settings;
    return core->record.adopted && config_has_agents(config, core->cluster) &&
           *config->postgres_passfile != '\0' && strcmp(settings->login_user, INIT_CONTROLLER_ROLE) == 0 &&
           strcmp(settings->replication_user, INIT_REPLICATION_ROLE) == 0 &&
           strcmp(settings->replication_passfile, INIT_REPLICATION_PASSFILE) == 0;
}

static void tick(void *self, const struct core *core)
{
    struct rotation *rotation = self;
    uint64_t now_ms = rotation_now_ms(rotation);
    if (!is_from_init(rotation->host->config, core)) {
        forget(rotation);
        return;
    }
    rotation->is_active = true;
    if (rotation->update == NULL &&
        (rotation->has_news || rotation->updated_ms == 0 || now_ms - rotation->updated_ms >= IDLE_EVERY_MS)) {
        begin_update(rotation);
    }
    if (rotation->updated_ms == 0) {
        return;
    }
    describe_self(rotation, core);
    if (core->leads) {
        lead(rotation, core);
    } else {
        rotation->leading_since_ms = 0;
        rotation->plan = (struct rotation_plan){0};
    }
    bool is_busy = rotation->plan.step != ROTATION_DONE || rotation->self.holder.console == CONSOLE_DUE;
    uint64_t every_ms = is_busy ? BUSY_EVERY_MS : IDLE_EVERY_MS;
    rotation_ask_agents(rotation, core, every_ms);
    if (now_ms - rotation->told_ms >= every_ms || rotation->told_ms == 0) {
        rotation->told_ms = now_ms;
        rotation_tell_controllers(rotation, core);
    }
}

static void hear(void *self, const struct core *core, const char *controller, const json_t *message)
{
    struct rotation *rotation = self;
    if (rotation->is_active && json_is_object(json_object_get(message, "passwords"))) {
        rotation_hear_controller(rotation, core, controller, json_object_get(message, "passwords"));
    }
}

static void report_passwords(void *self, const struct core *core, struct reconciler_report *report)
{
    const struct rotation *rotation = self;
    if (core->leads && rotation->leading_since_ms != 0) {
        rotation_report(rotation, core, report);
    }
}

const struct reconciler passwords_reconciler = {.state_size = sizeof(struct rotation),
                                                .open = open_passwords,
                                                .tick = tick,
                                                .hear = hear,
                                                .report = report_passwords,
                                                .forget = forget,
                                                .close = forget};
