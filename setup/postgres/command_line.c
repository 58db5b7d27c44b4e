#include "setup/postgres/command_line.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/container.h"
#include "base/json_stream.h"
#include "setup/postgres/server_unit.h"
#include "setup/postgres/tuning.h"

/* pg_settings knows short options such as -p, and PGPORT. But it hides what this session overrides, the paths of the
 * files, and the settings of extensions that are not loaded. postmaster.opts has those. */
#define GIVEN_SQL                                                                                                 \
    "WITH words AS (SELECT n, CASE lag(word) OVER (ORDER BY n) WHEN '-c' THEN '--' ELSE '' END || word AS word"   \
    "  FROM regexp_split_to_table(regexp_replace(pg_read_file('postmaster.opts'), '^[^\"]*\"|\"\\s*$', '', 'g')," \
    "  '\" \"') WITH ORDINALITY AS split (word, n)),"                                                             \
    " given AS (SELECT * FROM (SELECT n, translate(lower(pair[1]), '-', '_') AS name, pair[2] AS value"           \
    "  FROM words, regexp_match(word, '^(?:--|-c)([^=]+)=(.*)$') AS pair WHERE pair IS NOT NULL"                  \
    "  UNION ALL SELECT 0, lower(name), current_setting(name) FROM pg_settings WHERE source = 'command line'"     \
    "  OR source = 'environment variable' AND name <> 'max_stack_depth' AND %s) AS both_kinds"                    \
    "  WHERE name NOT IN ('config_file', 'data_directory')),"                                                     \
    " last AS (SELECT DISTINCT ON (name) name, value FROM given ORDER BY name, n DESC)"                           \
    " SELECT name || '=' || value FROM last WHERE %s ORDER BY name"
#define FILE_VALUE(name)                                                                                     \
    "(SELECT setting FROM pg_file_settings AS f WHERE lower(f.name) = " name " ORDER BY seqno DESC LIMIT 1)"

/* They must be able to change these by ALTER SYSTEM. */
#define CONTROLLERS_SETTINGS                                                                                  \
    "synchronous_standby_names,primary_conninfo,primary_slot_name,restore_command,session_preload_libraries," \
    "default_transaction_read_only,recovery_min_apply_delay,synchronized_standby_slots"

/* What the server, its extensions and the usual archiving tools read. */
#define VARIABLE_PREFIXES "PG,LD_,KRB5,LDAP,ODBC,ORACLE_,TNS_,PYTHON,PERL,WALG_,WALE_,AWS_,AZURE_,GOOGLE_,GS_"
/* pg_ctl, Patroni or the unit set these, or they have become settings. */
#define HARMLESS_VARIABLES                                                                                       \
    "PGDATA,PGPORT,PGHOST,PGUSER,PGDATABASE,PGPASSFILE,PGDATESTYLE,PGSYSCONFDIR,PGLOCALEDIR,PG_GRANDPARENT_PID," \
    "PG_OOM_ADJUST_FILE,PG_OOM_ADJUST_VALUE,PYTHONUNBUFFERED"

/* By default these files are in the directory of -D, which the new unit does not repeat. */
static void keep_path(const struct setup *setup, struct session *session, json_t *lost, const char *name,
                      const char *usual)
{
    const char *path = session_setting(session, name);
    const char *named = session_run(session, "SELECT " FILE_VALUE("'%s'"), name);
    (void)json_object_del(lost, name);
    if (!path_is_same(path, *named != '\0' ? named : text_printf("%s/%s", setup->host.data_dir, usual))) {
        (void)json_object_set_new(lost, name, json_string(path));
    }
}

static json_t *find_lost(const struct setup *setup, struct session *session)
{
    json_t *lost = read_pairs(
        session_column(session, GIVEN_SQL, "true", "value IS DISTINCT FROM " FILE_VALUE("last.name")));
    if (server_unit_is_new(setup)) {
        keep_path(setup, session, lost, "hba_file", "pg_hba.conf");
        keep_path(setup, session, lost, "ident_file", "pg_ident.conf");
    }
    return lost;
}

static bool matters(const char *variable)
{
    bool is_read = false;
    for (char **prefix = text_split(VARIABLE_PREFIXES, ','); *prefix != NULL; prefix++) {
        is_read |= starts_with(variable, *prefix);
    }
    return is_read && !text_lists(HARMLESS_VARIABLES, variable);
}

/* They are not copied: they may be secret, and some of the unit's commands run as root. */
static void warn_of_environment(struct setup *setup, struct session *session)
{
    json_t *names = keep_json(json_object());
    const char *command = session_setting(session, "archive_command");
    const char *program = text_printf("%.*s", (int)strcspn(command, " "), command);
    char *entry = NULL;
    size_t size = 0;
    FILE *file = fopen(server_process_file(setup, "environ"), "re");
    while (file != NULL && getdelim(&entry, &size, '\0', file) > 0) {
        const char *name = text_printf("%.*s", (int)strcspn(entry, "="), entry);
        bool is_needed = matters(name);
        if (strcmp(name, "PATH") == 0 && *program != '\0' && program_find(program) == NULL) {
            for (char **directory = text_split(entry + strlen("PATH="), ':'); *directory != NULL;
                 directory++) {
                is_needed |= path_exists(text_printf("%s/%s", *directory, program));
            }
        }
        if (is_needed) {
            (void)json_object_set_new(names, name, json_true());
        }
    }
    free(entry);
    if (file != NULL) {
        (void)fclose(file);
    }
    if (json_object_size(names) > 0) {
        plan_warn(setup,
                  PROBLEM(.code = "environment_lost",
                          .message = text_printf("The restart drops these variables from the server's "
                                                 "environment: %.300s.",
                                                 text_list_keys(names)),
                          .hint = text_printf("If archive_command or an extension needs them, first set "
                                              "them in /etc/systemd/system/%s.service.d/environment.conf.",
                                              setup->host.service)));
    }
}

static void check_lasting(struct setup *setup, struct session *session, json_t *given)
{
    json_t *conflicts = keep_json(json_object()), *value;
    const char *name;
    json_object_foreach(given, name, value)
    {
        const json_t *wanted = json_object_get(setup->host.settings, name);
        if (strcmp(name, "cluster_name") == 0) { /* It is only a label. */
            (void)json_object_del(setup->host.settings, name);
        } else if (text_lists(CONTROLLERS_SETTINGS, name) || (wanted != NULL && !json_equal(wanted, value))) {
            (void)json_object_set_new(conflicts, name, json_true());
        }
    }
    if (json_object_size(conflicts) > 0 && session->code == ERR_OK) {
        session->code = error_report(
            session->err, ERR_REFUSED,
            PROBLEM(.code = "setting_overridden",
                    .message = text_printf("pgregent has to change %.300s, but the server's command line "
                                           "overrides that",
                                           text_list_keys(conflicts)),
                    .hint = text_printf("Move it from the unit %s to %s, and restart the server.",
                                        setup->host.service, setup->host.config_file)));
    }
}

static void survey(struct setup *setup, struct session *session)
{
    struct host *host = &setup->host;
    json_t *given = read_pairs(session_column(session, GIVEN_SQL, "false", "true")), *value;
    const char *commit = json_text_at(given, "synchronous_commit"), *name;
    if (*commit != '\0' && !text_lists("on,true,yes,1,remote_apply", commit) && session->code == ERR_OK) {
        session->code = error_report(
            session->err, ERR_REFUSED,
            PROBLEM(.code = "server_unsupported",
                    .message = "the server's command line turns synchronous_commit off, so a failover could "
                               "lose acknowledged commits",
                    .hint = "Restart it without that option."));
    }
    if (server_is_in_service(setup)) {
        check_lasting(setup, session, given);
        return;
    }
    host->carried = keep_json(json_object());
    json_t *lost = find_lost(setup, session);
    json_object_foreach(lost, name, value)
    {
        if (json_object_get(host->settings, name) == NULL) {
            (void)json_object_set(host->settings, name, value);
            (void)json_object_set(host->carried, name, value);
        }
    }
    warn_of_environment(setup, session);
}

int command_line_survey(struct setup *setup, struct error *err)
{
    if (setup->host.fate != DATA_KEPT || container_is_here()) {
        return ERR_OK;
    }
    struct session session = session_open(setup, "postgres", err);
    survey(setup, &session);
    return session_close(&session);
}

int command_line_write(const struct setup *setup, struct error *err)
{
    const char *file, *name, *lines = "";
    struct session session = session_open(setup, "postgres", err);
    json_t *lost = find_lost(setup, &session), *value;
    json_object_foreach(lost, name, value)
    {
        lines = text_printf("%s%s = %s\n", lines, name, quote_setting(json_string_value(value)));
    }
    if (session.code == ERR_OK && *lines != '\0') {
        session.code = file_get_as(&setup->postgres, setup->host.config_file, &file, err);
    }
    if (session.code == ERR_OK && *lines != '\0') {
        file = *file == '\0' || ends_with(file, "\n") ? file : text_printf("%s\n", file);
        const char *after = block_skip(file, "settings");
        file = after != NULL ? text_printf("%.*s%s%s", (int)(after - file), file, lines, after)
                             : text_printf("%s\n%s", file, lines);
        session.code = file_edit_as(&setup->postgres, setup->host.config_file, file, err);
        reset_overrides(&session, lost);
    }
    return session_close(&session);
}
