/* The saved decisions, and the running of steps. */
#include <fcntl.h>
#include <stdarg.h>
#include <sys/file.h>

#include "base/failpoint.h"
#include "base/json_stream.h"
#include "base/problem_json.h"
#include "setup/setup.h"

#define LOCK_FILE "/run/pgregent-setup.lock"

/* For json_pack() and, with addresses, for json_unpack(). */
#define LAYOUT "{s:b, s:b, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:i, s:i, s:s, s:O, s:s, s:b, s:b, s:b, s:i}"
#define MEMBERS(h)                                                                                           \
    "is_founder", h is_founder, "is_controller", h is_controller, "owner", h owner, "data_dir", h data_dir,  \
        "config_file", h config_file, "hba_file", h hba_file, "ident_file", h ident_file, "bin_dir",         \
        h bin_dir, "service", h service, "port", h port, "fate", h fate, "aside", h aside, "settings",       \
        h settings, "restart", h restart, "is_delayed", h is_delayed, "has_archive", h has_archive,          \
        "defers_adoption", h defers_adoption, "pooler", h pooler

void setup_init(struct setup *setup)
{
    *setup = (struct setup){.host.site = "",
                            .done = keep_json(json_object()),
                            .plan = keep_json(json_array()),
                            .warnings = keep_json(json_array()),
                            .problems = keep_json(json_array())};
}

int setup_lock(struct error *err)
{
    int fd = open(LOCK_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return path_error(err, "create", LOCK_FILE);
    }
    return flock(fd, LOCK_EX | LOCK_NB) == 0
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "setup_running",
                                      .message = "another pgregent command is setting up this host",
                                      .hint = "Wait until it has finished."));
}

int setup_load(struct setup *setup, struct error *err)
{
    const char *text;
    int rv = file_get(STATE_FILE, &text, err);
    if (rv != ERR_OK) {
        return rv;
    }
    json_t *state = keep_json(json_loads(text, 0, NULL));
    setup->done = json_object_get(state, "done");
    int failed = json_unpack(json_object_get(state, "host"), LAYOUT, MEMBERS(&setup->host.));
    (void)keep_json(setup->host.settings);
    setup->host.keeps_local_pools = json_is_true(json_object_get(state, "keeps_local_pools"));
    setup->host.is_witness = json_is_true(json_object_get(state, "is_witness"));
    setup->host.site = json_text_at(state, "site");
    setup->host.needs_admission = json_is_true(json_object_get(state, "needs_admission"));
    setup->host.commits_elsewhere = json_is_true(json_object_get(state, "commits_elsewhere"));
    setup->host.carried = json_object_get(state, "carried");
    setup->host.former = json_object_get(state, "former");
    setup->host.imported = json_object_get(state, "imported");
    setup->host.patroni = json_object_get(state, "patroni");
    if (failed != 0 || !json_is_object(setup->done) ||
        bundle_decode(json_object_get(state, "bundle"), &setup->bundle, NULL) != ERR_OK) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "setup_state_damaged", .message = STATE_FILE " is damaged",
                                    .hint = "Restore it from a backup."));
    }
    return account_find(setup->host.owner, &setup->postgres)
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "system_user_missing",
                             .message = text_printf("the user %s no longer exists", setup->host.owner)));
}

int setup_save(const struct setup *setup, struct error *err)
{
    json_t *state = keep_json(json_pack(
        "{s:o, s:b, s:s, s:b, s:b, s:b, s:O*, s:O*, s:O, s:O, s:O*, s:O*}", "host",
        json_pack(LAYOUT, MEMBERS(setup->host.)), "is_witness", setup->host.is_witness, "site",
        setup->host.site, "needs_admission", setup->host.needs_admission, "commits_elsewhere",
        setup->host.commits_elsewhere, "keeps_local_pools", setup->host.keeps_local_pools, "former",
        setup->host.former, "imported", setup->host.imported, "done", setup->done, "bundle",
        bundle_encode(&setup->bundle), "carried", setup->host.carried, "patroni", setup->host.patroni));
    if (state == NULL) {
        return error_set(err, ERR_INVALID, "a path or a setting of PostgreSQL is not valid UTF-8");
    }
    int rv = path_exists(STATE_FILE) ? ERR_OK : directory_make(ETC_DIR, 0, 0, 0755, err);
    return rv == ERR_OK
               ? file_put(STATE_FILE, keep_memory(json_dumps(state, JSON_INDENT(1))), 0, 0, 0600, err)
               : rv;
}

bool setup_has_done(const struct setup *setup, const char *step)
{
    return json_object_get(setup->done, step) != NULL;
}

int setup_find_controller(struct account *ret_account, struct error *err)
{
    return account_find(CONTROLLER_USER, ret_account)
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "system_user_missing",
                                      .message = "the user " CONTROLLER_USER " does not exist"));
}

void plan_add(struct setup *setup, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    json_t *line = json_vsprintf(format, args);
    va_end(args);
    (void)json_array_append_new(setup->plan,
                                line != NULL ? line : json_string("(text that is not valid UTF-8)"));
}

void plan_warn(struct setup *setup, struct problem problem)
{
    json_t *parts = problem_encode(problem);
    struct problem valid = problem_decode(parts); /* In UTF-8, and without NULL. */
    (void)json_array_append_new(setup->warnings,
                                json_sprintf("%s%s%s%s%s", valid.message, *valid.detail == '\0' ? "" : " ",
                                             valid.detail, *valid.hint == '\0' ? "" : " ", valid.hint));
    (void)json_array_append_new(setup->problems, parts);
}

bool plan_step(struct setup *setup, const struct step *step)
{
    return (step->repeats || !setup_has_done(setup, step->name)) && step->plan(setup);
}

int setup_run_step(struct setup *setup, const struct step *step, struct error *err)
{
    int rv = step->run(setup, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (FAILPOINT(text_printf("setup.%s", step->name))) {
        return error_set(err, ERR_IO, "failpoint");
    }
    (void)json_object_set_new(setup->done, step->name, json_true());
    return setup_save(setup, err);
}
