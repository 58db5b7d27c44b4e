/* The step that corrects pgregent's own lines in postgresql.conf: limits that were chosen for another disk or
 * capped by release 0.4.0, and the server-wide wal_sender_timeout of release 0.2.0. A line that the operator has
 * edited stays. */
#include "setup/postgres/retention.h"

enum { FORMER_CAP_MB = 10240 };

/* Its line, if the block still has it and it is in force. Otherwise NULL. */
static const char *find_own_line(const struct setup *setup, struct session *session, const char *file,
                                 const char *name)
{
    const char *value = json_string_value(json_object_get(setup->host.settings, name));
    if (value == NULL) {
        return NULL;
    }
    const char *line = text_printf("%s = %s\n", name, quote_setting(value));
    return block_replace(file, "settings", line, "") != file &&
                   session_holds(session, text_printf("current_setting('%s') = %s", name,
                                                      session_literal(session, value)))
               ? line
               : NULL;
}

/* New values by name; "" removes the line. */
static json_t *find_changes(const struct setup *setup, struct session *session, const char *file)
{
    json_t *changes = keep_json(json_object());
    const struct wal_disk disk = retention_measure(setup, session);
    const struct retention fitting = retention_choose(&disk);
    const struct {
        const char *name;
        long mb;
    } limits[] = {{"wal_keep_size", fitting.keep_mb}, {"max_slot_wal_keep_size", fitting.slot_mb}};
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        long now_mb = session_number(session, limits[i].name);
        const bool is_too_high = limits[i].mb > 0 && now_mb > limits[i].mb && now_mb > disk.room_mb * 3 / 4;
        if ((is_too_high || (now_mb == FORMER_CAP_MB && limits[i].mb > now_mb)) &&
            find_own_line(setup, session, file, limits[i].name) != NULL) {
            (void)json_object_set_new(changes, limits[i].name, json_string(retention_format(limits[i].mb)));
        }
    }
    if (session_holds(session, "current_setting('wal_sender_timeout') = '5s'"
                               " AND current_setting('primary_conninfo') !~ 'wal_sender_timeout'") &&
        find_own_line(setup, session, file, "wal_sender_timeout") != NULL) {
        (void)json_object_set_new(changes, "wal_sender_timeout", json_string(""));
    }
    return session->code == ERR_OK ? changes : keep_json(json_object());
}

static bool plan_refit(struct setup *setup)
{
    const char *file, *name;
    json_t *value;
    if (!setup_has_done(setup, STEP_RESTART)) {
        if (setup->host.fate != DATA_KEPT) {
            plan_add(setup,
                     "Lower wal_keep_size and max_slot_wal_keep_size if this disk is too small for them.");
        }
        return setup->host.fate != DATA_KEPT;
    }
    if (file_get_as(&setup->postgres, setup->host.config_file, &file, NULL) != ERR_OK) {
        return false;
    }
    struct session session = session_open(setup, "postgres", NULL);
    json_t *changes = find_changes(setup, &session, file);
    (void)session_close(&session);
    json_object_foreach(changes, name, value)
    {
        if (json_string_length(value) == 0) {
            plan_add(setup, "Remove %s from %s, because it cuts slow consumers of WAL.", name,
                     setup->host.config_file);
        } else {
            plan_add(setup, "Set %s to %s, which fits this disk.", name, json_string_value(value));
        }
    }
    return json_object_size(changes) > 0;
}

static int run_refit(struct setup *setup, struct error *err)
{
    const char *file, *name;
    json_t *value;
    int rv = file_get_as(&setup->postgres, setup->host.config_file, &file, err);
    if (rv != ERR_OK) {
        return rv;
    }
    struct session session = session_open(setup, "postgres", err);
    json_t *changes = find_changes(setup, &session, file);
    json_object_foreach(changes, name, value)
    {
        const char *line = find_own_line(setup, &session, file, name), *text = json_string_value(value);
        if (line != NULL) {
            file = block_replace(file, "settings", line,
                                 *text == '\0' ? "" : text_printf("%s = %s\n", name, quote_setting(text)));
        }
    }
    if (session.code == ERR_OK && json_object_size(changes) > 0) {
        session.code = file_edit_as(&setup->postgres, setup->host.config_file, file, err);
        (void)session_run(&session, "SELECT pg_reload_conf()");
        (void)json_object_update(setup->host.settings, changes);
        if (json_object_get(changes, "wal_sender_timeout") != NULL) {
            (void)json_object_del(setup->host.settings, "wal_sender_timeout");
        }
    }
    return session_close(&session);
}

const struct step refit_step = {"refit", plan_refit, run_refit, true};
