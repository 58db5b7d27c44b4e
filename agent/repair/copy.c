#include "agent/repair/copy.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/data/places.h"
#include "agent/server/node.h"
#include "agent/settings.h"
#include "agent/wal/wal.h"
#include "agent/worker/program.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/pg_blocking.h"

enum {
    LOOK_EVERY_MS = 1000,
    SILENCE_MS = 30000,
    FORECAST_EVERY_MS = 10000,
    FORECAST_FROM_PERCENT = 2,
    FIRST_WAL_BYTES = 32 << 20, /* They say nothing about the rate. */
};

static volatile sig_atomic_t is_superseded;

static void on_successor(int signal)
{
    (void)signal;
    is_superseded = 1;
}

void copy_watch_for_successor(void)
{
    (void)sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_successor, .sa_flags = SA_RESTART}, NULL);
}

bool copy_is_superseded(void)
{
    return is_superseded;
}

static bool is_time_to_look(struct copy *copy)
{
    uint64_t now = clock_now_ms();
    bool is_due = now >= copy->looked_ms + LOOK_EVERY_MS;
    copy->looked_ms = is_due ? now : copy->looked_ms;
    return is_due;
}

static bool answers(struct job *job, struct primary *primary)
{
    char *answer = primary_ask(job, primary, "SELECT");
    const bool has_answered = answer != NULL;
    free(answer);
    return has_answered;
}

/* After a failover, a later request ends the copy of a primary that hangs. A host that joins gets none. A cut in the
 * network is left to the keepalives. */
static bool should_stop_backup(struct job *job, void *data)
{
    struct copy *copy = data;
    if ((copy->standby != NULL || job->is_joining) && clock_now_ms() - copy->heard_ms >= SILENCE_MS) {
        const struct primary *source = copy->standby != NULL ? copy->standby->server : copy->primary;
        copy->has_stalled = primary_is_reachable(source) &&
                            !(copy->standby != NULL ? copy->standby->is_working(copy->standby->data)
                                                    : answers(job, copy->primary)) &&
                            primary_is_reachable(source);
        copy->heard_ms = clock_now_ms();
    }
    copy->is_short = copy->is_short || room_is_full(&copy->room);
    return is_superseded || copy->is_short || copy->has_stalled ||
           (is_time_to_look(copy) && node_was_placed_since(job));
}

/* Stopping early spares the primary a useless copy, and the old server a full disk. The primary's listing gives only the
 * share of each disk, because a base backup leaves out unlogged tables. The WAL is expected to go on as it has so far. */
static void check_space(const struct job *job, struct copy *copy, uint64_t bytes, uint64_t total_bytes)
{
    const uint64_t listed = inventory_measure(copy->sizes, ""), now = clock_now_ms();
    const double scale = listed > 0          ? (double)total_bytes / (double)listed
                         : copy->room.n == 1 ? (double)total_bytes
                                             : 0;
    if (copy->forecast_ms == 0) {
        copy->is_short = room_is_short(&copy->room, scale, copy->compression, 0);
        copy->forecast_ms = now + FORECAST_EVERY_MS;
    } else if (!copy->is_short && now >= copy->forecast_ms &&
               bytes > total_bytes / 100 * FORECAST_FROM_PERCENT) {
        const uint64_t wal = tree_measure(TEXT("%s/new/pg_wal/.", job->work)).apparent_bytes;
        copy->is_short = copy->is_forecast =
            wal > FIRST_WAL_BYTES &&
            room_is_short(&copy->room, scale, copy->compression,
                          (uint64_t)((double)(wal - FIRST_WAL_BYTES) * (double)total_bytes / (double)bytes));
        copy->forecast_ms = now + FORECAST_EVERY_MS;
    }
}

static bool has_wal_link(const struct job *job)
{
    return *job->place != '\0' && path_is_link(TEXT("%s/pg_wal", job->place));
}

/* Without old data, nothing shows how a disk compresses. Then only a full one ends the copy. */
static void begin(const struct job *job, struct copy *copy)
{
    const struct tree_size old =
        *job->place != '\0' ? tree_measure(TEXT("%s/base", job->place)) : (struct tree_size){0};
    char place[PATH_MAX];
    room_release(&copy->room);
    *copy = (struct copy){.primary = copy->primary, .sizes = copy->sizes};
    copy->compression = old.allocated_bytes < old.apparent_bytes
                            ? (double)old.allocated_bytes / (double)old.apparent_bytes
                            : old.apparent_bytes > 0;
    (void)room_add(&copy->room, job->data, inventory_measure(copy->sizes, "base/") + 1);
    struct disk *disk = room_add(
        &copy->room, has_wal_link(job) && link_read(job->place, "pg_wal", place) ? place : job->data, 0);
    if (disk != NULL) {
        disk->has_wal = true;
    }
}

bool copy_conclude(struct job *job, struct copy *copy, int status, const struct program *program)
{
    if (status == 0) {
        copy->is_short = false;
        return true;
    }
    program_end_leftovers(job);
    if (node_was_placed_since(job)) {
        job_refuse(job,
                   PROBLEM(.code = "request_outdated",
                           .message = "keeps its files: it was reconfigured while the clone was running"));
    }
    if (is_superseded) {
        job_try_later(
            job, PROBLEM(.code = "request_outdated", .message = "the clone was stopped for a later request"));
    }
    copy->is_short |= strstr(program->output, "No space left on device") != NULL ||
                      strstr(program->output, "Disk quota exceeded") != NULL;
    job_quote(job, last_lines(program->output, 5));
    return copy->is_short;
}

char *copy_list_tablespaces(struct job *job, struct primary *primary)
{
    return primary_ask(
        job, primary,
        "SELECT string_agg(oid || ' ' || pg_tablespace_location(oid), E'\\n') FROM pg_tablespace"
        " WHERE pg_tablespace_location(oid) LIKE '/%'");
}

static bool has_entries(const char *directory)
{
    struct names names;
    bool found = directory_list(directory, &names) && names.n > 0;
    names_release(&names);
    return found;
}

/* --- pg_basebackup */

static char *escape_equals(const char *path, char ret_text[PATH_MAX])
{
    size_t used = 0;
    for (; *path != '\0' && used < PATH_MAX - 2; path++) {
        if (*path == '=') {
            ret_text[used++] = '\\';
        }
        ret_text[used++] = *path;
    }
    ret_text[used] = '\0';
    return ret_text;
}

static void map_tablespaces(struct job *job, struct copy *copy, struct primary *primary,
                            struct names *arguments)
{
    char place[PATH_MAX], from[PATH_MAX], to[PATH_MAX], *rest = NULL;
    char *spaces = copy_list_tablespaces(job, primary);
    if (spaces == NULL && *job->place != '\0' && has_entries(TEXT("%s/pg_tblspc", job->place))) {
        primary_fail(job, primary, "cannot list the tablespaces of", "Check rewind.user and pg_hba.conf.");
    }
    for (const char *line = spaces == NULL ? NULL : strtok_r(spaces, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        char *location;
        unsigned long oid = strtoul(line, &location, 10);
        location += *location == ' ';
        (void)places_choose(job, TEXT("pg_tblspc/%lu", oid), location, place);
        (void)room_add(&copy->room, place, inventory_measure(copy->sizes, TEXT("pg_tblspc/%lu/", oid)));
        names_add(arguments, TEXT("--tablespace-mapping=%s=%s", escape_equals(location, from),
                                  escape_equals(place, to)));
    }
    free(spaces);
}

static bool on_progress(struct job *job, void *data, const char *line)
{
    uint64_t bytes, total_bytes;
    struct copy *copy = data;
    if (strcmp(line, "waiting for checkpoint") == 0) {
        copy->has_begun = true;
        return true;
    }
    if (!progress_parse(line, &bytes, &total_bytes)) {
        return false;
    }
    copy->heard_ms = clock_now_ms();
    job_progress(job, "copying", bytes, total_bytes);
    check_space(job, copy, bytes, total_bytes);
    return true;
}

/* A damaged page is named in a warning, long before the error. */
static const char *find_cause(const char *output)
{
    const char *damage = strstr(output, "checksum verification failed"), *error = strstr(output, "error: ");
    if (damage != NULL) {
        return damage;
    }
    const char *server = error != NULL ? strstr(error, "ERROR: ") : NULL;
    return server != NULL  ? server
           : error != NULL ? pg_skip_address(error + strlen("error: "))
                           : last_lines(output, 1);
}

/* A failure with the primary ends the job. */
static enum copy_outcome fail_backup(struct job *job, const struct copy *copy, const char *message)
{
    if (copy->standby == NULL) {
        job_try_later(job, PROBLEM(.code = "clone_failed", .message = message));
    }
    (void)text_format(copy->standby->ret_cause, PHRASE_SIZE, "%s", message);
    return COPY_UNUSABLE;
}

/* @standby NULL: of the primary. */
static enum copy_outcome take_backup(struct job *job, struct copy *copy, const struct copy_standby *standby)
{
    struct primary *source = standby != NULL ? standby->server : copy->primary;
    struct names arguments = {0};
    struct wal wal;
    char login[CONNINFO_TEXT_SIZE], place[PATH_MAX];
    const char *new = TEXT("%s/new", job->work);
    const char *password = login_format(&source->replication, "pgregent_clone", login);
    bool is_spread = strcmp(json_text_at(job->arguments, "checkpoint"), "spread") == 0;
    for (const char *const *word =
             ARGUMENTS(TEXT("%s/pg_basebackup", job->bin), "--dbname", login, "--no-password", "--pgdata",
                       new, "--checkpoint", is_spread ? "spread" : "fast", "--no-sync", "--progress");
         *word != NULL; word++) {
        names_add(&arguments, *word);
    }
    if (job->config->max_rate_bytes != 0) {
        names_add(&arguments, TEXT("--max-rate=%" PRIu64 "k", job->config->max_rate_bytes / 1024));
    }
    if (has_wal_link(job)) {
        names_add(&arguments, TEXT("--waldir=%s", places_choose(job, "pg_wal", "", place)));
    }
    begin(job, copy);
    map_tablespaces(job, copy, source, &arguments);
    copy->standby = standby;
    copy->heard_ms = clock_now_ms();
    job_progress(job, "checkpoint", 0, 0);
    struct program program = {.arguments = (const char *const *)arguments.list,
                              .password = password,
                              .has_no_deadline = true,
                              .data = copy,
                              .on_line = on_progress,
                              .should_stop = should_stop_backup};
    bool is_explained = copy_conclude(job, copy, program_run(job, &program), &program);
    job->backs_off = copy->has_begun && !copy->is_short;
    names_release(&arguments);
    if (!is_explained) {
        const char *error = !copy->has_stalled ? find_cause(program.output)
                            : standby != NULL  ? "the standby neither sends data nor replays WAL"
                                               : "the primary neither sends data nor answers";
        return fail_backup(job, copy, TEXT("pg_basebackup failed: %.*s", (int)strcspn(error, "\n"), error));
    }
    if (copy->is_short) {
        return COPY_NO_SPACE;
    }
    if (!wal_open(job, new, &wal) || !wal_remove_future_prepared(job, &wal)) {
        return fail_backup(job, copy, "cannot read the checkpoint record of the base backup");
    }
    return COPY_COMPLETE;
}

enum copy_outcome copy_base_backup(struct job *job, struct copy *copy)
{
    return take_backup(job, copy, NULL);
}

enum copy_outcome copy_standby_backup(struct job *job, struct copy *copy, const struct copy_standby *standby)
{
    return take_backup(job, copy, standby);
}

/* --- clone.command */

char *copy_expand(const char *argument, const char *directory, char ret_text[PATH_MAX])
{
    ret_text[0] = '\0';
    for (size_t used = 0; *argument != '\0'; argument++, used += strlen(ret_text + used)) {
        bool is_escape = argument[0] == '%' && (argument[1] == 'd' || argument[1] == '%');
        argument += is_escape;
        (void)text_format(ret_text + used, PATH_MAX - used, "%s",
                          is_escape && *argument == 'd' ? directory : (char[]){*argument, '\0'});
    }
    return ret_text;
}

/* The command reports no progress, so its directory is measured. */
static bool should_stop_restore(struct job *job, void *data)
{
    struct copy *copy = data;
    if (!is_time_to_look(copy)) {
        return is_superseded;
    }
    uint64_t bytes = tree_measure(TEXT("%s/new", job->work)).apparent_bytes;
    copy->looked_ms +=
        (clock_now_ms() - copy->looked_ms) * 10; /* A large directory is measured less often. */
    job_progress(job, "restoring", bytes, bytes < copy->total_bytes ? copy->total_bytes : 0);
    copy->is_short = room_is_full(&copy->room);
    return copy->is_short || node_was_placed_since(job);
}

/* The node's stamp is going to vouch for these files (R10), so they must come from the primary's history. */
static const char *find_flaw(struct job *job, const struct primary *primary, const char *directory,
                             const char *history)
{
    struct backup_label label;
    struct wal wal;
    if (control_read_identifier(directory) != primary->system_identifier) {
        return "the command restored no backup of this cluster";
    }
    if (!backup_label_read(directory, &label) || !path_exists(TEXT("%s/PG_VERSION", directory))) {
        return "the backup has no backup_label or PG_VERSION";
    }
    uint64_t end = label.start.timeline == primary->position.timeline
                       ? primary->position.lsn
                       : history_find_end(history, label.start.timeline);
    if (label.checkpoint_lsn >= end ||
        primary_has_other_timeline(job, label.start.timeline, settings_read_stamp(directory).rule_number)) {
        return "the backup is not from the primary's history";
    }
    return wal_open(job, directory, &wal) && wal_remove_future_prepared(job, &wal)
               ? NULL
               : "the backup has prepared transactions that PostgreSQL could forget";
}

/* A host that joins keeps the backup's epoch and rule. With the primary's history file, recovery leaves an old timeline
 * where the primary did, whatever the archive holds beyond that. */
const char *copy_find_flaw(struct job *job, struct primary *primary, const char *directory)
{
    primary_identify(job, primary); /* The backup may be newer than its last position. */
    const struct stamp stamp = settings_read_stamp(directory);
    const char *file = TEXT("%s/pg_wal/%08X.history", directory, primary->position.timeline);
    char *history = primary_history(job, primary);
    const char *flaw = find_flaw(job, primary, directory, history);
    if (flaw == NULL && job->is_joining &&
        (strcmp(stamp.group, job->stamp.group) != 0 || strcmp(stamp.cluster, job->stamp.cluster) != 0 ||
         stamp.epoch != job->epoch)) {
        flaw = "the backup is not from the cluster's current epoch";
    }
    job_require(job, flaw != NULL || *history == '\0' || file_replace(file, history, false), "write", file);
    free(history);
    return flaw;
}

/* It waits for its server to start, with no second clone to fall back on. */
static const char *find_flaw_for_joiner(struct job *job, struct primary *primary)
{
    char last[SEGMENT_NAME_SIZE] = "";
    struct wal wal;
    const char *new = TEXT("%s/new", job->work);
    char *answer = primary_ask(job, primary,
                               TEXT(CLONE_WAL_IS_KEPT_SQL " OR current_setting('restore_command') <> ''",
                                    wal_open(job, new, &wal) ? wal_newest_segment(&wal, last) : last));
    const bool has_wal = answer != NULL && *answer == 't';
    free(answer);
    return has_wal ? NULL : "the primary has neither a restore_command nor the WAL that follows the backup";
}

static void arrange_wal(struct job *job)
{
    char place[PATH_MAX];
    const char *wal = TEXT("%s/new/pg_wal", job->work);
    if (has_wal_link(job)) {
        struct program move = {.arguments =
                                   ARGUMENTS("mv", "-T", wal, places_choose(job, "pg_wal", "", place)),
                               .has_no_deadline = true};
        if (program_run(job, &move) != 0) {
            job_try_later(job, PROBLEM(.code = "file_access_failed",
                                       .message = TEXT("could not move the restored WAL to its disk: %s",
                                                       last_lines(move.output, 1))));
        }
        job_require(job, symlink(place, wal) == 0, "create", wal);
    }
}

static enum copy_outcome give_way(struct job *job, const char *why)
{
    job_say(job, "using pg_basebackup instead of clone.command: %s", why);
    return COPY_UNUSABLE;
}

enum copy_outcome copy_restore(struct job *job, struct copy *copy)
{
    struct names arguments = {0};
    char text[PATH_MAX];
    /* The command would restore tablespaces over those of the old server. */
    char *spaces = copy_list_tablespaces(job, copy->primary);
    bool has_spaces = spaces == NULL || *spaces != '\0' || has_entries(TEXT("%s/pg_tblspc", job->place));
    free(spaces);
    if (has_spaces) {
        return give_way(job, "the cluster has tablespaces, or rewind.user cannot list them");
    }
    begin(job, copy);
    char *size = primary_ask(job, copy->primary,
                             "SELECT sum(pg_database_size(oid)) FROM pg_database"
                             " WHERE has_database_privilege(oid, 'CONNECT')");
    copy->total_bytes = size != NULL ? strtoull(size, NULL, 10) : 0;
    free(size);
    check_space(job, copy, 0, copy->total_bytes);
    if (copy->is_short) {
        return COPY_NO_SPACE;
    }
    for (unsigned i = 0; i < job->config->n_command; i++) {
        names_add(&arguments, copy_expand(job->config->command[i], TEXT("%s/new", job->work), text));
    }
    job_progress(job, "restoring", 0, copy->total_bytes);
    struct program program = {.arguments = (const char *const *)arguments.list,
                              .has_no_deadline = true,
                              .data = copy,
                              .should_stop = should_stop_restore};
    bool is_explained = copy_conclude(job, copy, program_run(job, &program), &program);
    names_release(&arguments);
    if (!is_explained || copy->is_short) {
        return copy->is_short ? COPY_NO_SPACE : give_way(job, "the command failed");
    }
    const char *new = TEXT("%s/new", job->work);
    const char *flaw = path_is_link(TEXT("%s/pg_wal", new)) || has_entries(TEXT("%s/pg_tblspc", new)) ||
                               path_exists(TEXT("%s/tablespace_map", new))
                           ? "the backup has tablespaces or a link to its WAL"
                           : copy_find_flaw(job, copy->primary, new);
    flaw = flaw == NULL && job->is_joining ? find_flaw_for_joiner(job, copy->primary) : flaw;
    if (flaw == NULL) {
        arrange_wal(job);
    }
    return flaw == NULL ? COPY_COMPLETE : give_way(job, flaw);
}
