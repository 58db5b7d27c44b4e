#include "setup/postgres/retention.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

enum { STEP_MB = 64, GB = 1024, KEEP_MOST_MB = 2 * GB };

static long round_down(long mb)
{
    return mb < STEP_MB ? STEP_MB : mb - mb % (mb < 4L * GB ? STEP_MB : GB);
}

/* The two limits overlap, so half of the room stays for the data. A slot retains WAL only while its standby or consumer
 * is behind, but wal_keep_size always does, and every rewind and crash recovery pays for that. */
struct retention retention_choose(const struct wal_disk *disk)
{
    long keep_mb = round_down(disk->room_mb / 8), slot_mb = round_down(disk->room_mb / 2);
    return (struct retention){.keep_mb = keep_mb < KEEP_MOST_MB ? keep_mb : KEEP_MOST_MB,
                              .slot_mb = disk->retained_mb > slot_mb / 2 ? -1 : slot_mb};
}

static long ask_number(struct session *session, const char *sql)
{
    return strtol(session_run(session, "%s", sql), NULL, 10);
}

struct wal_disk retention_measure(const struct setup *setup, struct session *session)
{
    const char *path = text_printf("%s/pg_wal/", setup->host.data_dir);
    struct statvfs disk = {0};
    act_as(&setup->postgres);
    int failure = statvfs(path, &disk) == 0 ? 0 : errno;
    act_as(&root_account);
    if (failure != 0 && session->code == ERR_OK) {
        session->code = error_set(session->err, ERR_IO, "could not find the free space of %s: %s", path,
                                  strerror(failure));
    }
    return (struct wal_disk){
        .room_mb = (long)(disk.f_bavail * disk.f_frsize >> 20) - session_number(session, "max_wal_size") +
                   ask_number(session, "SELECT sum(size)::bigint >> 20 FROM pg_ls_waldir()"),
        .retained_mb = ask_number(
            session,
            "SELECT max(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()"
            " ELSE pg_current_wal_lsn() END - restart_lsn)::bigint >> 20 FROM pg_replication_slots")};
}

const char *retention_format(long mb)
{
    return mb % GB == 0 ? text_printf("%ldGB", mb / GB) : text_printf("%ldMB", mb);
}
