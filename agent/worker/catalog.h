/* What a repository holds, and what can be restored from that. Pure: survey.c gets the texts from pgBackRest. */
#ifndef AGENT_CATALOG_H
#define AGENT_CATALOG_H

#include <jansson.h>

#include "base/position.h"

enum { LABEL_SIZE = 40, WAL_FILE_SIZE = 25 };

struct backup {
    char label[LABEL_SIZE], type[8];
    int64_t started_ms, finished_ms;
    uint64_t size_bytes, stored_bytes;
    struct position first; /* The start of the first segment that it needs. */
    struct position end;   /* Where it is consistent, or else the end of that segment. */
    bool has_bad_pages;    /* pgBackRest has copied a page whose checksum is wrong. */
};

/* All zeroes is a repository without the stanza. */
struct catalog {
    uint64_t system_identifier;
    unsigned version;    /* Of PostgreSQL. */
    char archive_id[24]; /* "18-1": the directory of its WAL. */
    uint64_t segment_bytes;
    size_t n_backups, n_segments, n_forks;
    struct backup *backups;    /* Oldest first. */
    struct position *segments; /* Their starts, sorted. */
    struct position *forks;    /* One history: where each of its timelines begins, oldest first. */
};

/* From `pgbackrest info --output=json`. False: that reports an error, or is something else. */
bool catalog_read_info(const json_t *info, struct catalog *ret_catalog);
/* From a listing of the archive, with a path on each line. */
void catalog_read_segments(struct catalog *catalog, const char *listing);
/* Chooses the history that the functions below go by: that of @timeline, whose history file has @text. */
void catalog_read_history(struct catalog *catalog, uint32_t timeline, const char *text);
void catalog_release(struct catalog *catalog);

/* Did the timeline with this history file begin at a recovery target, and not at the end of the WAL? */
bool history_is_of_restore(const char *text);

/* The start of the segment in a file's @name. False: it is no segment. */
bool catalog_parse_segment(const struct catalog *catalog, const char *name, struct position *ret_start);
/* The file that recovery reads at @lsn. */
char *catalog_name_segment(const struct catalog *catalog, uint64_t lsn, char ret_name[WAL_FILE_SIZE]);

bool catalog_is_in_history(const struct catalog *catalog, const struct backup *backup);
/* The end of the last archived segment; 0: there is none. */
uint64_t catalog_find_end(const struct catalog *catalog);
/* The start of the first segment from @lsn on that the archive lacks. It is the end, unless there is a gap. */
uint64_t catalog_find_missing(const struct catalog *catalog, uint64_t lsn);
/* Can @backup be replayed to the end of the archive? */
bool catalog_is_usable(const struct catalog *catalog, const struct backup *backup);

#endif
