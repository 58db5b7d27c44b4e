#include "agent/server/proof.h"

#include <string.h>

#include "base/names.h"

bool has_system_error(const char *text)
{
    static const char *const errors[] = {
        ": No space",           ": Input/output",  ": Cannot allocate",   ": Read-only",
        ": Too many",           ": Disk quota",    ": Permission denied", ": Stale file",
        ": Transport endpoint", ": Operation not", "out of memory",       NULL,
    };
    return contains_any(text, errors);
}

bool proves_rewind_impossible(const char *pg_rewind_output)
{
    static const char *const proofs[] = {
        "target server needs to use either data checksums",
        "could not find common ancestor",
        /* The node's WAL since the last common checkpoint is gone or damaged. */
        "could not find previous WAL record",
        "could not read WAL record",
        "is not a valid end point",
        "record type is not recognized",
        ".history\" for reading: No such file",
        "in history file",
        NULL,
    };
    /* What cannot be fetched from the primary says nothing about the node. */
    return contains_any(pg_rewind_output, proofs) && !has_system_error(pg_rewind_output) &&
           strstr(pg_rewind_output, "could not fetch") == NULL;
}

bool proves_recovery_impossible(const char *server_log)
{
    static const char *const proofs[] = {
        "invalid data in file", /* backup_label, tablespace_map */
        "backup_label contains data inconsistent",
        "control file contains invalid",
        "could not locate required checkpoint record",
        "could not locate a valid checkpoint record",
        "could not find redo location",
        "invalid redo",
        "invalid next transaction ID",
        "requested timeline",
        "unexpected timeline ID",
        "in history file",
        "WAL ends before",
        "WAL was generated with",
        "WAL contains references to invalid pages",
        "WAL redo at",
        "could not access status of transaction",
        "two-phase state",
        "replication checkpoint has wrong",
        "replication slot file",
        NULL,
    };
    return strstr(server_log, "startup process failure") != NULL && contains_any(server_log, proofs) &&
           !has_system_error(server_log);
}
