#include "agent/repair/supply.h"

#include <stdlib.h>

#include "agent/server/journal.h"
#include "agent/server/server.h"
#include "agent/server/wal_archive.h"
#include "base/clock.h"
#include "cluster/reasons.h"

enum { WATCH_EVERY_MS = 10000 };

struct lineage supply_lineage(const struct supply *supply)
{
    static struct lineage known; /* A worker serves one request. */
    if (known.timeline != supply->primary->position.timeline) {
        known = (struct lineage){supply->primary->position.timeline,
                                 primary_history(supply->job, supply->primary)};
    }
    return known;
}

uint64_t supply_segment_start(const struct supply *supply, uint64_t lsn)
{
    return lsn - lsn % supply->wal.segment_bytes;
}

static struct position locate(const struct supply *supply, uint64_t lsn)
{
    const uint64_t start = supply_segment_start(supply, lsn);
    return (struct position){
        lineage_timeline_before(supply_lineage(supply), start + supply->wal.segment_bytes), start};
}

char *supply_name(const struct supply *supply, uint64_t lsn, char ret_name[SEGMENT_NAME_SIZE])
{
    return wal_segment_name(&supply->wal, locate(supply, lsn), ret_name);
}

bool supply_node_has(const struct supply *supply, uint64_t lsn)
{
    return wal_has_segment(&supply->wal, locate(supply, lsn));
}

static char *ask(const struct supply *supply, const char *sql)
{
    char *answer = primary_ask(supply->job, supply->primary, sql);
    if (answer == NULL) {
        primary_fail(supply->job, supply->primary, "cannot read the WAL of",
                     "Check the login and grants of rewind.user.");
    }
    return answer;
}

bool supply_primary_has(const struct supply *supply, uint64_t lsn)
{
    char name[SEGMENT_NAME_SIZE];
    char *size =
        ask(supply, TEXT("SELECT size FROM pg_stat_file('pg_wal/%s', true)", supply_name(supply, lsn, name)));
    const bool has = *size != '\0';
    free(size);
    return has;
}

bool supply_fetch(const struct supply *supply, uint64_t lsn)
{
    char name[SEGMENT_NAME_SIZE];
    (void)supply_name(supply, lsn, name);
    return wal_archive_fetch(supply->job, name, TEXT("%s/pg_wal/%s", supply->wal.directory, name));
}

bool supply_fetch_spare(const struct supply *supply, uint64_t lsn)
{
    char name[SEGMENT_NAME_SIZE];
    if (!wal_archive_exists(supply->job)) {
        return false;
    }
    journal_make_directory(supply->job);
    return wal_archive_fetch(supply->job, supply_name(supply, lsn, name),
                             TEXT("%s/" SPARE_SEGMENT, supply->job->work));
}

uint64_t supply_find_held(const struct supply *supply)
{
    uint64_t lsn = 0;
    char *held =
        ask(supply, TEXT("SELECT coalesce(min(restart_lsn), pg_current_wal_lsn()) FROM pg_replication_slots"
                         " WHERE slot_name = 'pgregent_' || replace('%s', '-', '_')"
                         " AND wal_status IN ('reserved', 'extended')",
                         supply->job->node));
    (void)lsn_parse(held, &lsn);
    free(held);
    return lsn;
}

/* Only a proof counts. The node's last segment may be complete, and a restartpoint may remove the first meanwhile. */
bool supply_continues(struct job *job, struct primary *primary, const char *directory)
{
    struct supply supply = {.job = job, .primary = primary};
    struct backup_label label;
    char last[SEGMENT_NAME_SIZE], next[SEGMENT_NAME_SIZE];
    bool continues = false;
    for (unsigned look = 0; look < 2 && !continues && wal_open(job, directory, &supply.wal); look++) {
        const uint64_t bytes = supply.wal.segment_bytes;
        uint64_t lsn = backup_label_read(directory, &label) ? label.start.lsn : supply.wal.redo_lsn;
        while (supply_node_has(&supply, lsn + bytes)) {
            lsn += bytes;
        }
        char *kept = primary_ask(
            job, primary,
            TEXT("SELECT name FROM pg_ls_dir('pg_wal', false, false) AS name WHERE name IN ('%s', '%s')",
                 supply_name(&supply, lsn, last), supply_name(&supply, lsn + bytes, next)));
        continues = kept == NULL || *kept != '\0' || supply_fetch_spare(&supply, lsn + bytes);
        free(kept);
    }
    (void)tree_remove(TEXT("%s/" SPARE_SEGMENT, job->work));
    return continues;
}

bool supply_may_have_archive(struct job *job)
{
    struct program program;
    const char *command = server_show(job, "restore_command", &program);
    return command == NULL || *command != '\0';
}

static struct {
    struct primary *primary;
    uint64_t looked_ms;
} watch;

static void require_wal(struct job *job)
{
    if (clock_now_ms() - watch.looked_ms < WATCH_EVERY_MS) {
        return;
    }
    if (supply_may_have_archive(job)) { /* The reader of the archive reports for itself. */
        job->while_starting = NULL;
    } else if (!supply_continues(job, watch.primary, job->data)) {
        job_try_later(job, PROBLEM(.code = REASON_SERVER_DOES_NOT_START,
                                   .message = PHRASE("PostgreSQL needs WAL that %s has already removed",
                                                     watch.primary->name)));
    }
    watch.looked_ms = clock_now_ms();
}

void supply_watch_start(struct job *job, struct primary *primary)
{
    watch.primary = primary;
    watch.looked_ms = clock_now_ms();
    job->while_starting = require_wal;
}
