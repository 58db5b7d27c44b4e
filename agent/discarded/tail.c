#include "agent/discarded/tail.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/discarded/kept.h"
#include "agent/discarded/waldump.h"
#include "agent/worker/program.h"
#include "base/clock.h"

enum {
    PAGE_ADDRESS_OFFSET = 8,
    PAGE_REMAINDER_OFFSET = 16, /* How much is left of the record that continues on the page. */
    LOOK_BACK_BYTES = 1 << 20,  /* For the changes of transactions that were open at the fork. */
    LOOK_AHEAD_PAGES = 256,
    READ_MOST_MS = 60000,
};

struct reading {
    struct waldump dump;
    const char *links; /* A directory. */
    uint64_t until_ms;
};

static void note_unread(struct tail *tail, const char *why)
{
    if (*tail->unread == '\0') {
        (void)text_format(tail->unread, sizeof tail->unread, "%s", why);
    }
}

/* --- Segments */

/* A recycled segment has a new name and old contents, but each page tells its address. */
static bool holds_page(const struct tail *tail, const char *path, uint64_t lsn)
{
    uint64_t address = 0;
    (void)file_read_at(path, lsn % tail->wal.segment_bytes + PAGE_ADDRESS_OFFSET, &address, sizeof address);
    return address == lsn;
}

static bool find_segment(const struct job *job, const struct tail *tail, uint64_t lsn,
                         char ret_path[PATH_MAX])
{
    char name[SEGMENT_NAME_SIZE], kept[PATH_MAX];
    lsn -= lsn % tail->wal.segment_bytes;
    uint32_t timeline = lineage_timeline_before(tail->lineage, lsn + tail->wal.segment_bytes);
    (void)wal_segment_name(&tail->wal, (struct position){timeline, lsn}, name);
    return holds_page(tail, text_format(ret_path, PATH_MAX, "%s/pg_wal/%s", tail->wal.directory, name),
                      lsn) ||
           holds_page(
               tail,
               text_format(ret_path, PATH_MAX, "%s/%s", kept_directory(job->config, tail->fork, kept), name),
               lsn);
}

static void find_end(const struct job *job, struct tail *tail)
{
    struct names names;
    char path[PATH_MAX], byte;
    (void)directory_list(TEXT("%s/pg_wal", tail->wal.directory), &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.list[i];
        if (strspn(name, "0123456789ABCDEF") != SEGMENT_NAME_SIZE - 1 ||
            name[SEGMENT_NAME_SIZE - 1] != '\0') {
            continue;
        }
        uint64_t lsn = (strtoull(TEXT("%.8s", name + 8), NULL, 16) << 32) +
                       strtoull(name + 16, NULL, 16) * tail->wal.segment_bytes;
        uint64_t end = lsn + tail->wal.segment_bytes;
        if (end <= tail->fork.lsn || end <= tail->end_lsn) {
            continue;
        }
        if (find_segment(job, tail, lsn, path)) {
            tail->end_lsn = end;
        } else if (file_read_at(TEXT("%s/pg_wal/%s", tail->wal.directory, name), 0, &byte, 1) < 0 &&
                   errno != ENOENT) {
            note_unread(tail, TEXT("could not read the segment %s: %s", name, strerror(errno)));
        }
    }
    names_release(&names);
}

void tail_list(const struct job *job, struct tail *tail)
{
    char path[PATH_MAX];
    struct stat status;
    const uint64_t size = tail->wal.segment_bytes;
    find_end(job, tail);
    for (uint64_t lsn = tail->fork.lsn / size * size; lsn < tail->end_lsn; lsn += size) {
        if (find_segment(job, tail, lsn, path) && stat(path, &status) == 0) {
            names_add(&tail->segments, path);
            tail->fingerprint +=
                lsn + (uint64_t)status.st_mtim.tv_sec * 1000000000 + (uint64_t)status.st_mtim.tv_nsec;
        } else {
            note_unread(tail,
                        "the server had already removed some of its WAL after the fork. Raise wal_keep_size");
        }
    }
}

/* --- Reading */

static bool on_line(struct job *job, void *data, const char *line)
{
    (void)job;
    if (starts_with(line, "pg_waldump: ") || starts_with(line, "env: ")) {
        return false;
    }
    waldump_feed(&((struct reading *)data)->dump, line);
    return true;
}

static bool is_late(struct job *job, void *data)
{
    (void)job;
    return clock_now_ms() >= ((const struct reading *)data)->until_ms;
}

/* pg_waldump ends with an error both at damage and at the end of the WAL. After the end, only a torn record can go
 * on, and at most one more record begins where that ends. */
static bool goes_on_after(const struct job *job, const struct tail *tail, uint64_t lsn, uint64_t end_lsn)
{
    const uint64_t page = tail->wal.page_bytes;
    char path[PATH_MAX];
    unsigned n_beginnings = 0;
    lsn = (lsn / page + 1) * page;
    for (unsigned i = 0; i < LOOK_AHEAD_PAGES && lsn < end_lsn && n_beginnings <= 2; i++, lsn += page) {
        uint32_t remainder = UINT32_MAX;
        if (find_segment(job, tail, lsn, path) && holds_page(tail, path, lsn)) {
            (void)file_read_at(path, lsn % tail->wal.segment_bytes + PAGE_REMAINDER_OFFSET, &remainder,
                               sizeof remainder);
        }
        n_beginnings += remainder < page;
    }
    return n_beginnings > 2;
}

/* Without --end, pg_waldump waits five seconds for a segment that is not there. */
static int run_pg_waldump(struct job *job, struct reading *reading, uint64_t from_lsn, uint64_t end_lsn,
                          struct program *ret_program)
{
    char from[LSN_TEXT_SIZE], end[LSN_TEXT_SIZE];
    *ret_program = (struct program){.arguments = ARGUMENTS("env", "TZ=UTC0", TEXT("%s/pg_waldump", job->bin),
                                                           "--path", reading->links, "--timeline", "1",
                                                           "--start", lsn_format(from_lsn, from, sizeof from),
                                                           "--end", lsn_format(end_lsn, end, sizeof end)),
                                    .has_no_deadline = true,
                                    .data = reading,
                                    .on_line = on_line,
                                    .should_stop = is_late};
    int status = program_run(job, ret_program);
    ret_program->arguments = NULL;
    waldump_flush(&reading->dump);
    return status;
}

static void read_range(struct job *job, struct tail *tail, struct reading *reading, uint64_t from_lsn,
                       uint64_t end_lsn)
{
    struct program program;
    char lsn[LSN_TEXT_SIZE];
    int status = run_pg_waldump(job, reading, from_lsn, end_lsn, &program);
    uint64_t reached = reading->dump.end_lsn > from_lsn ? reading->dump.end_lsn : from_lsn;
    (void)lsn_format(reached, lsn, sizeof lsn);
    if (status == PROGRAM_STOPPED) {
        note_unread(tail, TEXT("pg_waldump ran out of time at %s", lsn));
    } else if (status > 1 || goes_on_after(job, tail, reached, end_lsn)) {
        note_unread(tail, TEXT("pg_waldump stopped at %s with status %d: %s", lsn, status,
                               last_lines(program.output, 1)));
    }
}

/* pg_waldump reads one timeline from one directory, in which no segment may be empty. So it gets links to the
 * right segments, all named for timeline 1. */
static bool link_segment(const struct job *job, struct tail *tail, const char *links, uint64_t lsn)
{
    char path[PATH_MAX], name[SEGMENT_NAME_SIZE];
    if (!find_segment(job, tail, lsn, path)) {
        return false;
    }
    if (symlink(path, TEXT("%s/%s", links, wal_segment_name(&tail->wal, (struct position){1, lsn}, name))) !=
        0) {
        note_unread(tail, TEXT("could not create a link in %s: %s", links, strerror(errno)));
        return false;
    }
    return true;
}

/* Without this, a probe that began before the fork would pass for a user's commit. The previous segment may be
 * gone, or empty after a switch. */
static void look_back(struct job *job, struct tail *tail, struct reading *reading)
{
    const uint64_t fork = tail->fork.lsn, size = tail->wal.segment_bytes, page = tail->wal.page_bytes;
    uint64_t from = fork > LOOK_BACK_BYTES ? (fork - LOOK_BACK_BYTES) / page * page : 0;
    struct program program;
    char path[PATH_MAX];
    if (from / size < fork / size && !(find_segment(job, tail, from, path) && holds_page(tail, path, from) &&
                                       link_segment(job, tail, reading->links, from))) {
        from = fork / size * size;
    }
    if (from < fork) {
        (void)run_pg_waldump(job, reading, from, fork, &program);
    }
}

void tail_read(struct job *job, struct tail *tail, json_t *report)
{
    const uint64_t size = tail->wal.segment_bytes, share_ms = job_remaining_ms(job) / 4;
    struct reading reading = {.links = TEXT("%s/reading", job->config->state_dir),
                              .until_ms =
                                  clock_now_ms() + (share_ms < READ_MOST_MS ? share_ms : READ_MOST_MS)};
    waldump_init(&reading.dump, tail->fork.lsn);
    (void)tree_remove(reading.links);
    (void)mkdir(reading.links, 0700);
    for (uint64_t from = tail->fork.lsn, end; from < tail->end_lsn; from = end + size) {
        for (end = from / size * size; end < tail->end_lsn && link_segment(job, tail, reading.links, end);) {
            end += size;
        }
        if (end > from && from == tail->fork.lsn) {
            look_back(job, tail, &reading);
        }
        if (end > from) {
            read_range(job, tail, &reading, from, end);
        }
    }
    (void)tree_remove(reading.links);
    waldump_describe(&reading.dump, report);
    waldump_release(&reading.dump);
}
