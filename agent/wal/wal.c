#include "agent/wal/wal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/worker/program.h"

#define HEX "0123456789ABCDEF"

enum { PAGE_ADDRESS_OFFSET = 8, PAGE_HEADER_BYTES = 24, SEGMENT_HEADER_BYTES = 40, RECORD_ALIGNMENT = 8 };

enum control_state control_read_state(const char *directory)
{
    uint32_t state = 0;
    (void)file_read_at(TEXT("%s/global/pg_control", directory), CONTROL_STATE_OFFSET, &state, sizeof state);
    return state <= CONTROL_IN_PRODUCTION ? (enum control_state)state : CONTROL_UNKNOWN;
}

uint64_t control_read_identifier(const char *directory)
{
    uint64_t identifier = 0;
    (void)file_read_at(TEXT("%s/global/pg_control", directory), 0, &identifier, sizeof identifier);
    return identifier;
}

static bool lsn_after(const char *text, const char *label, uint64_t *ret_lsn)
{
    const char *found = text_after(text, label);
    found += strspn(found, " ");
    return lsn_parse(TEXT("%.*s", (int)strspn(found, HEX "/"), found), ret_lsn);
}

bool wal_open(struct job *job, const char *directory, struct wal *ret_wal)
{
    struct program program = {.arguments = ARGUMENTS(TEXT("%s/pg_controldata", job->bin), directory),
                              .has_no_deadline = true};
    bool has_run = program_run(job, &program) == 0;
    *ret_wal =
        (struct wal){.directory = directory,
                     .segment_bytes = number_after(program.output, "Bytes per WAL segment:"),
                     .page_bytes = number_after(program.output, "WAL block size:"),
                     .has_checksums = number_after(program.output, "Data page checksum version:") != 0};
    if (lsn_after(program.output, "Minimum recovery ending location:", &ret_wal->consistent_at.lsn)) {
        ret_wal->consistent_at.timeline =
            (uint32_t)number_after(program.output, "Min recovery ending loc's timeline:");
    }
    (void)lsn_after(program.output, "Latest checkpoint location:", &ret_wal->checkpoint_lsn);
    (void)lsn_after(program.output, "Latest checkpoint's REDO location:", &ret_wal->redo_lsn);
    return has_run && ret_wal->page_bytes >= 1024 && ret_wal->page_bytes <= 65536 &&
           ret_wal->segment_bytes >= 1 << 20 && ret_wal->segment_bytes <= 1 << 30;
}

/* --- Segments */

char *wal_segment_name(const struct wal *wal, struct position at, char ret_name[SEGMENT_NAME_SIZE])
{
    return text_format(ret_name, SEGMENT_NAME_SIZE, "%08" PRIX32 "%08" PRIX32 "%08" PRIX32, at.timeline,
                       (uint32_t)(at.lsn >> 32), (uint32_t)((at.lsn & UINT32_MAX) / wal->segment_bytes));
}

static char *segment_path(const struct wal *wal, struct position at, char ret_path[PATH_MAX])
{
    char name[SEGMENT_NAME_SIZE];
    return text_format(ret_path, PATH_MAX, "%s/pg_wal/%s", wal->directory, wal_segment_name(wal, at, name));
}

static char *find_newest_segment(const struct wal *wal, const char *suffix, char ret_name[SEGMENT_NAME_SIZE])
{
    struct names names;
    *ret_name = '\0';
    (void)directory_list(TEXT("%s/pg_wal", wal->directory), &names);
    for (size_t i = names.n; i > 0 && *ret_name == '\0'; i--) {
        const char *name = names.list[i - 1];
        if (strlen(name) == SEGMENT_NAME_SIZE - 1 && name[strspn(name, HEX)] == '\0' &&
            ends_with(name, suffix)) {
            (void)memcpy(ret_name, name, SEGMENT_NAME_SIZE);
        }
    }
    names_release(&names);
    return ret_name;
}

char *wal_newest_segment(const struct wal *wal, char ret_name[SEGMENT_NAME_SIZE])
{
    return find_newest_segment(wal, "", ret_name);
}

static uint32_t find_newest_timeline(const struct wal *wal, const char *suffix)
{
    char name[SEGMENT_NAME_SIZE];
    return (uint32_t)strtoul(TEXT("%.8s", find_newest_segment(wal, suffix, name)), NULL, 16);
}

uint32_t wal_newest_timeline(const struct wal *wal)
{
    return find_newest_timeline(wal, "");
}

uint32_t wal_newest_timeline_at(const struct wal *wal, uint64_t lsn)
{
    char name[SEGMENT_NAME_SIZE];
    return find_newest_timeline(wal, wal_segment_name(wal, (struct position){.lsn = lsn}, name) + 8);
}

bool wal_read(const struct wal *wal, struct position at, void *ret_bytes, size_t size)
{
    char path[PATH_MAX];
    return file_read_at(segment_path(wal, at, path), at.lsn % wal->segment_bytes, ret_bytes, size) ==
           (long)size;
}

bool wal_has_page(const struct wal *wal, struct position at)
{
    uint64_t address = 0;
    return wal_read(wal, (struct position){at.timeline, at.lsn + PAGE_ADDRESS_OFFSET}, &address,
                    sizeof address) &&
           address == at.lsn;
}

bool wal_has_segment(const struct wal *wal, struct position start)
{
    return wal_has_page(wal, start) &&
           wal_read(wal, (struct position){start.timeline, start.lsn + wal->segment_bytes - 1}, &(char){0},
                    1);
}

/* --- Records */

/* Unless pg_waldump is told where to look, it reads any segment first, and gives up if that one is still empty.
 * The record may end in the next segment. */
static bool dump_record(struct job *job, const struct wal *wal, struct position at,
                        struct program *ret_program)
{
    char first[PATH_MAX], next[PATH_MAX], lsn[LSN_TEXT_SIZE];
    (void)segment_path(wal, (struct position){at.timeline, at.lsn + wal->segment_bytes}, next);
    *ret_program = (struct program){.arguments = ARGUMENTS(TEXT("%s/pg_waldump", job->bin), "--start",
                                                           lsn_format(at.lsn, lsn, sizeof lsn), "--limit",
                                                           "1", segment_path(wal, at, first),
                                                           path_exists(next) ? next : NULL),
                                    .has_no_deadline = true};
    int status = program_run(job, ret_program);
    ret_program->arguments = NULL;
    if (status > 1) { /* It never read the WAL, which must not pass for "no record". */
        job_try_later(job, PROBLEM(.code = "wal_unreadable",
                                   .message = TEXT("pg_waldump failed with status %d: %s", status,
                                                   last_lines(ret_program->output, 1))));
    }
    return status == 0;
}

bool wal_has_record(struct job *job, const struct wal *wal, struct position at)
{
    struct program program;
    return dump_record(job, wal, at, &program);
}

/* pg_waldump names the last record that it has read, and reports a file that it cannot read in other words. */
uint64_t wal_find_end(struct job *job, const struct wal *wal, struct position from)
{
    char first[PATH_MAX], last[SEGMENT_NAME_SIZE], text[LSN_TEXT_SIZE];
    struct position at = from;
    uint32_t length = 0;
    struct program program = {
        .arguments = ARGUMENTS(TEXT("%s/pg_waldump", job->bin), "--quiet", "--start",
                               lsn_format(from.lsn, text, sizeof text), segment_path(wal, from, first),
                               TEXT("%s/pg_wal/%s", wal->directory, wal_newest_segment(wal, last))),
        .has_no_deadline = true};
    if (program_run(job, &program) != 1 || !lsn_after(program.output, "error in WAL record at ", &at.lsn) ||
        at.lsn < from.lsn || strstr(program.output, "out of memory") != NULL ||
        !wal_read(wal, at, &length, sizeof length)) {
        return 0;
    }
    uint64_t left = ((uint64_t)length + RECORD_ALIGNMENT - 1) / RECORD_ALIGNMENT * RECORD_ALIGNMENT;
    for (uint64_t room; left > (room = wal->page_bytes - at.lsn % wal->page_bytes); left -= room) {
        at.lsn += room;
        at.lsn += at.lsn % wal->segment_bytes == 0 ? SEGMENT_HEADER_BYTES : PAGE_HEADER_BYTES;
    }
    return at.lsn + left;
}

uint64_t wal_find_redo(struct job *job, const struct wal *wal, struct position at)
{
    struct program program;
    uint64_t lsn = 0;
    if (!path_exists(segment_path(wal, at, (char[PATH_MAX]){0}))) {
        at.timeline = wal_newest_timeline_at(wal, at.lsn); /* A later one begins in that segment. */
    }
    return dump_record(job, wal, at, &program) && lsn_after(program.output, " redo ", &lsn) ? lsn : 0;
}

/* The minimum recovery point lags behind records that change no page. pg_basebackup has mostly streamed those too. */
bool wal_reaches(struct job *job, const struct wal *wal, struct position end)
{
    const struct position from = wal->consistent_at;
    char first[PATH_MAX], last[PATH_MAX], from_text[LSN_TEXT_SIZE], end_text[LSN_TEXT_SIZE];
    if (from.timeline != end.timeline || from.lsn >= end.lsn) {
        return from.timeline == end.timeline;
    }
    struct program program = {
        .arguments = ARGUMENTS(TEXT("%s/pg_waldump", job->bin), "--quiet", "--start",
                               lsn_format(from.lsn, from_text, sizeof from_text), "--end",
                               lsn_format(end.lsn, end_text, sizeof end_text), segment_path(wal, from, first),
                               segment_path(wal, (struct position){end.timeline, end.lsn - 1}, last)),
        .has_no_deadline = true};
    return program_run(job, &program) == 0;
}

/* The 64-bit transaction ID that was next at the checkpoint in backup_label; 0 if its WAL is missing. */
static uint64_t find_next_xid(struct job *job, const struct wal *wal)
{
    struct backup_label label;
    struct program program;
    char path[PATH_MAX], *end;
    if (!backup_label_read(wal->directory, &label)) {
        return 0;
    }
    uint32_t newest = wal_newest_timeline_at(wal, label.checkpoint_lsn);
    for (struct position at = {label.start.timeline, label.checkpoint_lsn}; at.timeline <= newest;
         at.timeline++) {
        const char *record = path_exists(segment_path(wal, at, path)) && dump_record(job, wal, at, &program)
                                 ? strstr(program.output, "CHECKPOINT_")
                                 : NULL;
        const char *xid = record == NULL ? NULL : strstr(record, "; xid ");
        if (xid != NULL) {
            uint64_t epoch = strtoull(xid + strlen("; xid "), &end, 10);
            return *end == ':' ? epoch << 32 | strtoull(end + 1, NULL, 10) : 0;
        }
    }
    return 0;
}

/* Recovery has to remove the state files of transactions that began after its starting checkpoint, and recreates
 * them from the WAL. PostgreSQL 17 and 18 try to remove them under a wrong name, then skip the PREPARE record
 * because the file exists, and so forget the transaction. Older versions have shorter names. */
bool wal_remove_future_prepared(struct job *job, const struct wal *wal)
{
    struct names names;
    uint64_t next = 0;
    bool is_done = true;
    (void)directory_list(TEXT("%s/pg_twophase", wal->directory), &names);
    for (size_t i = 0; is_done && i < names.n; i++) {
        if (strlen(names.list[i]) == 16) {
            next = next != 0 ? next : find_next_xid(job, wal);
            is_done = next != 0 && (strtoull(names.list[i], NULL, 16) < next ||
                                    unlink(TEXT("%s/pg_twophase/%s", wal->directory, names.list[i])) == 0);
        }
    }
    names_release(&names);
    return is_done;
}

/* --- Text files */

bool backup_label_parse(const char *text, struct backup_label *ret_label)
{
    *ret_label =
        (struct backup_label){.is_exclusive = strstr(text, "\nBACKUP METHOD: pg_start_backup\n") != NULL};
    ret_label->start.timeline = (uint32_t)strtoul(TEXT("%.8s", text_after(text, " (file ")), NULL, 16);
    return ret_label->start.timeline != 0 && lsn_after(text, "START WAL LOCATION: ", &ret_label->start.lsn) &&
           lsn_after(text, "CHECKPOINT LOCATION: ", &ret_label->checkpoint_lsn);
}

bool backup_label_read(const char *directory, struct backup_label *ret_label)
{
    char text[1024];
    return backup_label_parse(file_head(TEXT("%s/backup_label", directory), text, sizeof text), ret_label);
}

bool backup_label_is_of_primary(const char *directory)
{
    struct backup_label label;
    return backup_label_read(directory, &label) && label.is_exclusive &&
           !path_exists(TEXT("%s/standby.signal", directory));
}

uint64_t history_find_end(const char *history, uint32_t timeline)
{
    uint64_t end = 0, lsn;
    for (const char *line = history; *line != '\0'; line += strspn(line, "\n")) {
        char *rest;
        int length = (int)strcspn(line, "\n");
        if (strtoul(TEXT("%.*s", length, line), &rest, 10) == timeline && *rest == '\t' &&
            lsn_after(rest, "\t", &lsn)) {
            end = lsn;
        }
        line += length;
    }
    return end;
}

bool history_contains(const char *history, struct position now, struct position position)
{
    uint64_t end = position.timeline == now.timeline ? now.lsn : history_find_end(history, position.timeline);
    return end != 0 && position.lsn <= end;
}
