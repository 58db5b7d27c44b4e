/* The action `check`: finds what would make the upgrade fail on this host, while the old server keeps serving. */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/configure/check.h"
#include "agent/data/places.h"
#include "agent/repair/integrity.h"
#include "agent/repository/store.h"
#include "agent/server/node.h"
#include "agent/server/server.h"
#include "agent/server/unit.h"
#include "agent/upgrade/internal.h"
#include "agent/wal/wal.h"
#include "base/json_each.h"
#include "cluster/declared_files.h"
#include "cluster/repository.h"
#include "cluster/server_programs.h"

enum { SPARE_BYTES = 256 << 20 }; /* For WAL and logs. */

static void require_programs(struct job *job)
{
    static const struct {
        unsigned release, first;
    } pgbackrest[] = {{15, 240}, {16, 246}, {17, 253}, {18, 255}};
    char advice[PHRASE_SIZE];
    const char *missing = programs_find_missing(job->bin);
    for (const char *const *name =
             ARGUMENTS("initdb", "pg_upgrade", "pg_dumpall", "pg_config", "psql", "vacuumdb");
         missing == NULL && *name != NULL; name++) {
        missing = access(TEXT("%s/%s", job->bin, *name), X_OK) != 0 ? *name : NULL;
    }
    if (missing != NULL) {
        upgrade_refuse(job, TEXT("%s/%s does not exist", job->bin, missing), NULL,
                       programs_advise(job->bin, missing, advice));
    }
    for (size_t i = 0; i < sizeof pgbackrest / sizeof pgbackrest[0]; i++) {
        if (pgbackrest[i].release == job->version &&
            json_is_true(json_object_get(job->arguments, "has_backups")) &&
            store_find_version(job) < pgbackrest[i].first) {
            upgrade_refuse(job, PHRASE("this pgBackRest does not support PostgreSQL %u", job->version), NULL,
                           PHRASE("Install pgBackRest 2.%u or later on every database host.",
                                  pgbackrest[i].first % 100));
        }
    }
}

/* The new catalogs, once more in the bundle, and twice in the rehearsal. */
static void require_room(struct job *job)
{
    json_t *sizes = json_object(), *ignored;
    const char *size;
    struct names devices = {0};
    uint64_t bytes = 0;
    upgrade_ask_all(job,
                    "SELECT sum(pg_total_relation_size(oid)) || ' ' || current_database() FROM pg_class"
                    " WHERE oid < 16384 AND relkind = 'r' AND relname <> 'pg_largeobject'",
                    sizes);
    json_object_foreach(sizes, size, ignored)
    {
        bytes += strtoull(size, NULL, 10);
    }
    json_decref(sizes);
    bytes += tree_measure(TEXT("%s/pg_xact", job->data)).apparent_bytes +
             tree_measure(TEXT("%s/pg_multixact", job->data)).apparent_bytes;
    bytes = SPARE_BYTES + bytes * (state_has_role(ROLE_PRIMARY) ? 3 : 1);
    for (const char *const *place = ARGUMENTS(job->data, TEXT("%s/pg_wal/.", job->data)); *place != NULL;
         place++) {
        const size_t n_disks = devices.n;
        const uint64_t free_bytes = places_count_free_bytes(*place, &devices),
                       needed = n_disks == 0 ? bytes : SPARE_BYTES;
        if (devices.n > n_disks && free_bytes < needed) {
            upgrade_refuse(job,
                           TEXT("the disk of %s has %" PRIu64 " MB free, and the upgrade needs %" PRIu64
                                " MB",
                                *place, free_bytes >> 20, needed >> 20),
                           NULL, "Free some space or enlarge the disk.");
        }
    }
    names_release(&devices);
}

static void require_links(struct job *job)
{
    const char *trial = TEXT("%s/link", side_text(NEW, "data_dir"));
    if (link(TEXT("%s/PG_VERSION", job->data), trial) != 0 || unlink(trial) != 0) {
        upgrade_refuse(job,
                       TEXT("could not link a file of %s into %s", job->data, side_text(NEW, "data_dir")),
                       strerror(errno), "Both must be on one file system that has hard links.");
    }
}

/* @needs has "extension NAME" and "library NAME" as keys, and a database that uses it as their values. */
static void require_extensions(struct job *job, json_t *needs)
{
    char libdir[PATH_MAX], missing[PHRASE_SIZE] = "";
    const char *need;
    json_t *database;
    struct program path, shared = {.arguments = ARGUMENTS(TEXT("%s/pg_config", job->bin), "--sharedir")};
    upgrade_run(job, &shared, "pg_config failed");
    const char *search_path = server_show(job, "dynamic_library_path", &path);
    (void)programs_find_libdir(job->bin, libdir);
    json_object_foreach(needs, need, database)
    {
        const char *name = strchr(need, ' ') + 1;
        if (starts_with(need, "extension")
                ? !path_exists(TEXT("%s/extension/%s.control", shared.output, name))
                : search_path != NULL && !programs_have_library(libdir, search_path, name)) {
            text_join(missing, sizeof missing, ", ",
                      PHRASE("%s (in database %s)", need, json_string_value(database)));
        }
    }
    if (*missing != '\0') {
        upgrade_refuse(job, PHRASE("PostgreSQL %u lacks the %s", job->version, missing), NULL,
                       "Install that for the new release on every database host, or drop what uses it.");
    }
}

static void require_start(struct job *job)
{
    struct names faults = {0};
    struct program program;
    (void)check_find_faults(job, NULL, &faults);
    if (faults.n > 0) {
        upgrade_refuse(
            job, PHRASE("PostgreSQL %u cannot use this configuration", job->version), faults.list[0],
            "That is a copy of the old release's file. Change the original, with \"pgregent config\" if the setting is declared.");
    }
    const char *data = server_show(job, "data_directory", &program);
    if (data == NULL || !path_is_same(data, job->data)) {
        upgrade_refuse(job, "data_directory is set in an included file", NULL,
                       "Move that line to postgresql.conf.");
    }
}

/* A declared setting cannot get the new paths, nor can a file elsewhere, which both releases read. */
static void require_no_old_paths(struct job *job)
{
    PGresult *rows = upgrade_ask(
        job, "postgres",
        "WITH old AS (SELECT ARRAY[current_setting('data_directory') || '/',"
        " substring(current_setting('config_file') FROM '.*/')] AS paths)"
        " SELECT format('%s in %s', name, sourcefile) FROM pg_file_settings, old, unnest(paths) AS path"
        " WHERE strpos(setting, path) > 0 AND (NOT sourcefile ^@ ANY (paths) OR sourcefile LIKE '%/" DECLARED_FILE
        "')");
    if (PQntuples(rows) > 0) {
        upgrade_refuse(job,
                       PHRASE("%s names a file that is deleted with the old release", PQgetvalue(rows, 0, 0)),
                       NULL, "Move that file to another directory, and change the setting.");
    }
    PQclear(rows);
}

/* The old directories are deleted in the end, and the new data directory gets no disks of its own. */
static void require_plain_layout(struct job *job)
{
    struct names links;
    char place[PATH_MAX], config[PATH_MAX];
    job_require(job, realpath(dirname(TEXT("%s", job->config->config_file)), config) != NULL, "find",
                job->config->config_file);
    places_require_movable(job);
    places_list_links(job->data, &links);
    for (size_t i = 0; i < links.n; i++) {
        job_require(job, realpath(TEXT("%s/%s", job->data, links.list[i]), place) != NULL, "follow",
                    links.list[i]);
        for (const char *const *doomed = ARGUMENTS(job->data, config); *doomed != NULL; doomed++) {
            if (starts_with(TEXT("%s/", place), TEXT("%s/", *doomed))) {
                upgrade_refuse(
                    job,
                    PHRASE("the %s %s is inside %s, which is deleted with the old release",
                           strcmp(links.list[i], "pg_wal") == 0 ? "WAL directory" : "tablespace", place,
                           *doomed),
                    NULL,
                    PHRASE("On each such host in turn, stop PostgreSQL, move that directory out, and "
                           "point the link %s at it.",
                           links.list[i]));
            }
        }
    }
    names_release(&links);
}

/* --- On a standby */

/* It keeps its pages, and gets the primary's pg_control. */
static void compare_checksums(struct job *job, struct primary *primary, json_t *losses)
{
    struct wal wal;
    char *setting = primary_ask(job, primary, "SHOW data_checksums");
    if (setting == NULL) {
        primary_fail(job, primary, "could not read data_checksums on", NULL);
    }
    const bool has_primary = strcmp(setting, "on") == 0;
    free(setting);
    job_require(job, wal_open(job, job->data, &wal), "read", CONTROL_FILE(job->data));
    if (has_primary && !wal.has_checksums && !state_has_role(ROLE_CLONED)) {
        upgrade_refuse(job, PHRASE("it has no data checksums, and the primary %s has", primary->name),
                       "Its tables would be unreadable after the upgrade.",
                       "Stop PostgreSQL there, run \"pg_checksums --enable\", and start it again.");
    }
    if (!has_primary && wal.has_checksums) {
        (void)json_array_append_new(
            losses, json_sprintf("the data checksums of %s, since the primary has none", job->node));
    }
}

/* The upgraded server has these very files. */
static void check_standby(struct job *job, json_t *losses)
{
    struct primary primary;
    char why[PHRASE_SIZE];
    upgrade_choose_login(job, &primary);
    compare_checksums(job, &primary, losses);
    const enum integrity outcome =
        state_has_role(ROLE_CLONED) ? INTEGRITY_SOUND : integrity_check(job, &primary, why);
    if (outcome != INTEGRITY_SOUND) {
        upgrade_refuse(job, why, NULL,
                       outcome == INTEGRITY_DAMAGED
                           ? PHRASE("Run \"pgregent node reclone %s\" first.", job->node)
                           : NULL);
    }
}

/* --- On the primary */

static json_t *list_initdb_options(struct job *job)
{
    return upgrade_list(
        job,
        TEXT(
            "SELECT unnest(array_remove(ARRAY['--username=' || (SELECT rolname FROM pg_roles WHERE oid = 10),"
            " '--encoding=' || pg_encoding_to_char(encoding), '--locale=C', '--lc-collate=' || datcollate,"
            " '--lc-ctype=' || datctype, '--wal-segsize=' || pg_size_bytes(current_setting('wal_segment_size')) / 1048576,"
            " CASE WHEN current_setting('data_checksums')::bool THEN '--data-checksums' END,"
            " CASE WHEN current_setting('data_directory_mode') = '0750' THEN '--allow-group-access' END], NULL))"
            " FROM pg_database WHERE datname = 'template0'"));
}

static bool has_own_archive(struct job *job)
{
    json_t *commands = upgrade_list(
        job, "SELECT setting FROM pg_settings WHERE name IN ('archive_command', 'archive_library')"
             " AND setting <> '' AND current_setting('archive_mode') <> 'off'");
    bool has = false;
    JSON_EACH (command, commands) {
        has |= !repository_owns_command(job->config->state_dir, json_string_value(command));
    }
    json_decref(commands);
    return has;
}

static void check_primary(struct job *job)
{
    side_aim(job, OLD);
    (void)json_object_update_new(job->result, json_pack("{s:o, s:b}", "return_losses",
                                                        losses_shorten(losses_list_of_return(job)),
                                                        "has_own_archive", has_own_archive(job)));
    losses_warn_of_primary(job);
    convert_run(job, side_text(OLD, "data_dir"), side_text(NEW, "data_dir"), "--check");
    job_step(job, "upgrade.checked");
    (void)json_object_set_new(job->result, "rehearsal_ms", json_integer((json_int_t)convert_rehearse(job)));
}

/* Root refuses directories that hold another server, so from here on they are this upgrade's. */
static void claim(struct job *job)
{
    const unsigned to = (unsigned)json_count_at(job->arguments, "to");
    char wal[PATH_MAX];
    node_locate(job);
    node_verify(job);
    if (to <= job->version) {
        job_refuse(
            job, PROBLEM(.code = "nothing_to_do", .message = PHRASE("it runs PostgreSQL %u", job->version)));
    }
    json_t *state = side_ask_root(job, "prepare", to);
    (void)json_object_clear(upgrade_state);
    (void)json_object_update_new(
        state,
        json_pack("{s:O, s:i, s:O, s:o, s:s*}", "id", json_object_get(job->arguments, "id"), "epoch",
                  (int)job->epoch, "role", json_object_get(job->arguments, "role"), "old_identifier",
                  json_sprintf("%" PRIu64, control_read_identifier(job->data)), "wal",
                  path_is_link(TEXT("%s/pg_wal", job->data)) ? places_name(job, "pg_wal", "", wal) : NULL));
    state_note(job, state);
    job_require(job, tree_remove(WORKSHOP(job)) && mkdir(WORKSHOP(job), 0700) == 0, "create", WORKSHOP(job));
}

void upgrade_check(struct job *job)
{
    json_t *needs = json_object();
    if (!json_is_true(json_object_get(job->arguments, "verify"))) {
        upgrade_refuse(job, "the leading controller has an older release of pgregent than this agent", NULL,
                       "Upgrade pgregent on all hosts first.");
    }
    claim(job);
    side_aim(job, NEW);
    require_programs(job);
    side_aim(job, OLD);
    require_plain_layout(job);
    require_links(job);
    require_room(job);
    require_no_old_paths(job);
    upgrade_ask_all(
        job,
        "SELECT 'extension ' || extname FROM pg_extension UNION SELECT 'library ' || probin FROM pg_proc"
        " WHERE oid >= 16384 AND prolang = 13 AND probin IS NOT NULL"
        " UNION SELECT 'library ' || plugin FROM pg_replication_slots WHERE database = current_database()",
        needs);
    json_t *losses = losses_list(job);
    job->result = json_pack("{s:b, s:i, s:I, s:[]}", "verify", true, "from", (int)job->version,
                            "wait_limit_ms", (json_int_t)hold_find_limit_ms(job), "warnings");
    if (!state_has_role(ROLE_PRIMARY)) {
        check_standby(job, losses);
    }
    state_note(job, json_pack("{s:o}", "losses", json_deep_copy(losses)));
    (void)json_object_set_new(job->result, "losses", losses_shorten(losses));
    statistics_prepare(job);
    if (state_has_role(ROLE_PRIMARY)) {
        state_note(job, json_pack("{s:o}", "initdb", list_initdb_options(job)));
        convert_initdb(job, NEW, side_text(NEW, "data_dir"), json_text_at(upgrade_state, "wal"));
    }
    configuration_copy(job);
    require_extensions(job, needs);
    json_decref(needs);
    require_start(job);
    unit_check_permission(job);
    job_step(job, "upgrade.configured");
    if (state_has_role(ROLE_PRIMARY)) {
        check_primary(job);
    }
    (void)losses_shorten(json_object_get(job->result, "warnings"));
}
