#include "agent/server/wal_reader.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/repository/catalog.h"
#include "agent/server/wal_archive.h"
#include "agent/wal/wal.h"
#include "base/json_stream.h"

/* On the disk of the WAL, so that a segment is handed over by a rename. */
#define SPOOL "pg_wal/pgregent_archive"

enum {
    AHEAD_BYTES = 128 << 20,
    AHEAD_SEGMENTS = 8,
    LOOK_EVERY_MS = 20,
    PAUSE_AFTER_FAILURE_MS = 1000,
};

struct reader {
    const char *state_dir, *name;
    json_t *order;
    char *history;
    uint32_t timeline;  /* The primary's. */
    struct position at; /* Of the segment that PostgreSQL asks for. */
    struct wal wal;
};

/* The segment in which a timeline ends is read from the next one, which has a copy of its first part. */
bool wal_reader_admits(const char *history, uint32_t timeline, uint32_t of, uint64_t segment,
                       uint64_t segment_bytes)
{
    return of == timeline || (of < timeline && segment < history_find_end(history, of) / segment_bytes);
}

/* The timeline is 0 unless @name is that of a segment. */
static struct position parse_name(const char *name, uint64_t segment_bytes)
{
    struct position start;
    const bool is_segment =
        strlen(name) == SEGMENT_NAME_SIZE - 1 &&
        catalog_parse_segment(&(struct catalog){.segment_bytes = segment_bytes}, name, &start);
    return is_segment ? start : (struct position){0};
}

static bool admits(const struct reader *reader, struct position at)
{
    return wal_reader_admits(reader->history != NULL ? reader->history : "", reader->timeline, at.timeline,
                             at.lsn / reader->wal.segment_bytes, reader->wal.segment_bytes);
}

/* PostgreSQL asks for a segment before it looks in pg_wal. One there is complete if the next has begun. */
static bool is_at_hand(const struct reader *reader)
{
    const struct position next = {reader->at.timeline, reader->at.lsn + reader->wal.segment_bytes};
    return wal_has_segment(&reader->wal, reader->at) && wal_has_page(&reader->wal, next);
}

/* --- The process that may block */

/* A failure counts when it is repeated, since PostgreSQL may find the segment in pg_wal. Between two attempts it may read
 * the segment before, for the start of a record. */
static void report(const struct reader *reader, const json_t *last, uint64_t kept_from, const char *key,
                   const char *text)
{
    const char *path = TEXT("%s/" READER_REPORT, reader->state_dir);
    const uint64_t segment = reader->at.lsn / reader->wal.segment_bytes,
                   failed = json_count_at(last, "failed");
    if (segment < failed) {
        return;
    }
    json_t *json = json_pack("{s:I, s:I, s:I, s:o*}", "timeline", (json_int_t)reader->timeline, "kept_from",
                             (json_int_t)kept_from, "failed", (json_int_t)(*text != '\0' ? segment : 0), key,
                             segment == failed ? json_printable(text) : NULL);
    (void)file_replace_through(path, TEXT("%s.%d", path, getpid()), json_dumps(json, JSON_COMPACT), false);
    if (segment == failed &&
        *text != '\0') { /* For PostgreSQL's log. It would ask again five times a second. */
        (void)dprintf(STDERR_FILENO, "pgregent-agent: WAL archive: %s: %s\n", key, text);
        (void)poll(NULL, 0, PAUSE_AFTER_FAILURE_MS);
    }
}

/* The primary only ever removes more, so it is asked again when the last answer is used up. 0: see @ret_error. */
static uint64_t find_kept_from(const struct reader *reader, struct job *job, const json_t *last,
                               char ret_error[PHRASE_SIZE])
{
    const uint64_t bytes = reader->wal.segment_bytes;
    uint64_t kept_from = json_count_at(last, "kept_from");
    if (kept_from <= reader->at.lsn / bytes) {
        char *oldest = wal_archive_ask_oldest(job, ret_error);
        kept_from = oldest != NULL ? parse_name(oldest, bytes).lsn / bytes : 0;
        free(oldest);
    }
    return kept_from;
}

static void fetch(const struct reader *reader, struct job *job)
{
    const uint64_t bytes = reader->wal.segment_bytes;
    char error[PHRASE_SIZE] = "", name[SEGMENT_NAME_SIZE];
    const json_t *last = wal_archive_read_report(job);
    const uint64_t kept_from = find_kept_from(reader, job, last, error);
    (void)tree_remove(SPOOL);
    const json_t *source = reader->at.lsn / bytes < kept_from
                               ? wal_archive_locate(job, json_object_get(reader->order, "source"), error)
                               : NULL;
    if (source == NULL) {
        report(reader, last, kept_from, "error", error);
        return;
    }
    (void)mkdir(SPOOL, 0700);
    /* An operator's command may not expect to run beside itself, and often fetches ahead on its own. */
    for (uint64_t i = 1;
         *json_text_at(source, "stanza") != '\0' && i < AHEAD_SEGMENTS && i * bytes < AHEAD_BYTES; i++) {
        const struct position at = {reader->at.timeline, reader->at.lsn + i * bytes};
        if (at.lsn / bytes < kept_from && admits(reader, at) && fork() == 0) {
            (void)wal_segment_name(&reader->wal, at, name);
            _exit(wal_archive_get(job, source, name, TEXT("%s/" SPOOL "/%s", job->data, name), error));
        }
    }
    const enum fetch_outcome outcome =
        wal_archive_get(job, source, reader->name, TEXT("%s/" SPOOL "/%s", job->data, reader->name), error);
    while (outcome == FETCH_DONE && wait(NULL) > 0) {
    }
    report(reader, last, kept_from, outcome == FETCH_MISSING ? "lacks" : "error",
           outcome == FETCH_MISSING  ? reader->name
           : outcome == FETCH_FAILED ? error
                                     : "");
}

static void end_group(int signal)
{
    (void)signal;
    (void)kill(0, SIGKILL);
}

/* It takes all its children with it when the reader ends, by whatever cause. */
static _Noreturn void run_fetcher(const struct reader *reader, pid_t parent)
{
    static struct agent_config config;
    static struct job job = {
        .config = &config, .verb = "read_archive", .stamp_text = "-", .has_answered = true};
    if (setpgid(0, 0) != 0 || signal(SIGTERM, end_group) == SIG_ERR ||
        prctl(PR_SET_PDEATHSIG, SIGTERM) != 0 || getppid() != parent) {
        _exit(1);
    }
    log_configure(LOG_LEVEL_WARNING, false);
    (void)text_format(config.state_dir, sizeof config.state_dir, "%s", reader->state_dir);
    (void)text_format(job.data, sizeof job.data, "%s", json_text_at(reader->order, "data"));
    job.node = json_text_at(reader->order, "node");
    job.version = (unsigned)json_count_at(reader->order, "version");
    job.arguments = json_object_get(reader->order, "arguments");
    fetch(reader, &job);
    end_group(0);
    _exit(1);
}

/* --- The process that PostgreSQL waits for */

static void on_child(int signal)
{
    (void)signal; /* It only ends a pause. */
}

static bool await_fetcher(const struct reader *reader)
{
    const pid_t parent = getpid();
    (void)signal(SIGCHLD, on_child);
    const pid_t fetcher = fork();
    if (fetcher == 0) {
        (void)signal(SIGCHLD, SIG_DFL);
        run_fetcher(reader, parent);
    }
    while (fetcher > 0 && wal_archive_is_open(".", reader->timeline)) {
        if (waitpid(fetcher, NULL, WNOHANG) != 0) {
            return true;
        }
        (void)poll(NULL, 0, LOOK_EVERY_MS);
    }
    return false;
}

int wal_reader_main(char *const *arguments)
{
    static struct reader reader = {.wal.directory = "."};
    reader.timeline = (uint32_t)strtoul(arguments[0], NULL, 10);
    reader.state_dir = arguments[1];
    reader.name = arguments[2];
    reader.order = json_load_file(TEXT("%s/" READER_ORDER, reader.state_dir), 0, NULL);
    reader.history = file_load(TEXT("pg_wal/%08" PRIX32 ".history", reader.timeline));
    reader.wal.segment_bytes = json_count_at(reader.order, "segment_bytes");
    reader.at = parse_name(reader.name, reader.wal.segment_bytes);
    if (reader.wal.segment_bytes == 0 || reader.at.timeline == 0 ||
        !wal_archive_is_open(".", reader.timeline) || !admits(&reader, reader.at) || is_at_hand(&reader)) {
        return 1;
    }
    const char *spooled = TEXT(SPOOL "/%s", reader.name);
    const bool is_fetched =
        (path_exists(spooled) || await_fetcher(&reader)) && rename(spooled, arguments[3]) == 0;
    (void)rmdir(SPOOL);
    return is_fetched ? 0 : 1;
}
