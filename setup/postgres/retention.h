/* How much WAL a server may retain for standbys and slots without filling its disk. */
#ifndef SETUP_POSTGRES_RETENTION_H
#define SETUP_POSTGRES_RETENTION_H

#include "setup/postgres/server.h"

struct wal_disk {
    long room_mb;     /* What pg_wal could grow to, less max_wal_size. */
    long retained_mb; /* By the slot that is furthest behind. */
};

struct retention {
    long keep_mb; /* wal_keep_size */
    long slot_mb; /* max_slot_wal_keep_size; -1: a limit that fits would endanger a slot. */
};

struct retention retention_choose(const struct wal_disk *disk);
/* Of the running server of @session. */
struct wal_disk retention_measure(const struct setup *setup, struct session *session);
/* As postgresql.conf has it. */
const char *retention_format(long mb);

#endif
