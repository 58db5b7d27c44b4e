/* What controllers and agents share about a standby that catches up from the WAL archive (agent/server/wal_archive.h). */
#ifndef CLUSTER_ARCHIVE_READER_H
#define CLUSTER_ARCHIVE_READER_H

#define AGENT_READ_ARCHIVE "read_archive" /* The verb. Release 0.4.0 refuses it. */

/* In the reader's restore_command, before the timeline. */
#define ARCHIVE_READER_OPTION " --read-archive "

/* Reason codes. */
#define REASON_CATCHING_UP        "catching_up"
#define REASON_ARCHIVE_UNREADABLE "archive_unreadable"

#endif
