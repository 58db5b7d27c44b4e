/* What a repository holds, and what can be restored from that. Pure: survey.c gets the texts from pgBackRest. */
#ifndef AGENT_CATALOG_H
#define AGENT_CATALOG_H

#include <jansson.h>

#include "base/position.h"
#include "cluster/branch.h"

enum { LABEL_SIZE = 40, WAL_FILE_SIZE = 25, ARCHIVE_ID_SIZE = 24, SOURCES_MAX = 8 };

struct backup {
    char label[LABEL_SIZE], type[8];
    int64_t started_ms, finished_ms;
    uint64_t size_bytes, stored_bytes;
    struct position first; /* The start of the first segment that it needs. */
    struct position end;   /* Where it is consistent, or else the end of that segment. */
    bool has_bad_pages;    /* pgBackRest has copied a page whose checksum is wrong. */
    size_t source;         /* As catalog_find_source() counts. */
};

struct segment {
    struct position start;
    int64_t archived_ms; /* By the file's time, which a copy of the repository changes. */
};

/* pgBackRest has one for each 4 GB of a timeline. An archive may have thousands, so one that is not listed counts as
 * complete. */
struct directory {
    struct position start;
    enum { DIRECTORY_SEEN, DIRECTORY_WANTED, DIRECTORY_LISTED } state;
};

/* Another branch, which has the earlier part of a history (cluster/branch.h). */
struct source {
    char before
        [WAL_FILE_SIZE]; /* It has the files whose names sort before this one, unless the next source does. */
    char branch[BRANCH_NAME_SIZE];
    char archive_id[ARCHIVE_ID_SIZE]; /* "": it is gone. */
};

/* One release of the cluster in one branch. All zeroes is a repository without the stanza. */
struct catalog {
    uint64_t system_identifier;
    unsigned version;                 /* Of PostgreSQL. */
    uint32_t id;                      /* pgBackRest's, which grows with each change of the release. */
    uint32_t newest_id;               /* In the stanza. Only that one can be written to. */
    char archive_id[ARCHIVE_ID_SIZE]; /* "18-1": the directory of its WAL. */
    uint64_t segment_bytes;
    size_t n_backups, n_directories, n_segments, n_forks;
    struct backup *backups;        /* Oldest first. */
    struct directory *directories; /* Sorted. */
    struct segment *segments;      /* Of the listed directories, sorted. */
    struct position *forks;        /* One history: where each of its timelines begins, oldest first. */
    uint64_t known_end;            /* Its WAL is known to reach so far, whatever the archive has. */
    size_t n_sources;
    struct source sources[SOURCES_MAX]; /* Of that history, newest first. */
    struct position
        mixed; /* From here on, the WAL of this timeline is of two histories, and is left out. Or zeroes. */
};

/* From `pgbackrest info --output=json`. False: that reports an error, or is something else. */
bool catalog_read_info(const json_t *info, struct catalog *ret_catalog);
/* The same for the release with that @id instead of the newest. If there is none, the system identifier is 0. */
bool catalog_read_release(const json_t *info, uint32_t id, struct catalog *ret_catalog);
/* Adds a source with the backups of @other, which is NULL if that branch is gone. The second forgets all sources. */
void catalog_add_source(struct catalog *catalog, const struct origin *origin, const struct catalog *other);
void catalog_drop_sources(struct catalog *catalog);
/* Where the history has the file @name. 0: in the catalog's own archive. Otherwise 1 + the index of a source. */
size_t catalog_find_source(const struct catalog *catalog, const char *name);
/* Can that archive have any of the history's files in the directory @name? */
bool catalog_source_has_directory(const struct catalog *catalog, size_t source, const char *name);
/* From `pgbackrest repo-ls --output=json`: of the archive, and of any of its directories. The second adds to them. */
void catalog_read_directories(struct catalog *catalog, json_t *listing);
void catalog_add_segments(struct catalog *catalog, json_t *listing);
/* Chooses the history that the functions below go by: that of @timeline, whose history file has @text. */
void catalog_read_history(struct catalog *catalog, uint32_t timeline, const char *text);
void catalog_release(struct catalog *catalog);

/* The last line of a history file: the parent timeline, and where it ends. All zeroes: there is none. */
struct position history_find_parent(const char *text);

/* The start of the segment in a file's @name. False: it is no segment. */
bool catalog_parse_segment(const struct catalog *catalog, const char *name, struct position *ret_start);
/* The file that recovery reads at @lsn. */
char *catalog_name_segment(const struct catalog *catalog, uint64_t lsn, char ret_name[WAL_FILE_SIZE]);

/* Marks the directories with the WAL from @from to @to as wanted. */
void catalog_want(struct catalog *catalog, uint64_t from, uint64_t to);
/* NULL: it is missing, or its directory is not listed. */
const struct segment *catalog_find_segment(const struct catalog *catalog, uint64_t lsn);
/* The segment at @lsn cannot be used, so it is a gap from now on. Its directory must be listed. */
void catalog_shun(struct catalog *catalog, uint64_t lsn);

bool catalog_is_in_history(const struct catalog *catalog, const struct backup *backup);
/* The end of the last segment that is archived or known; 0: there is none. */
uint64_t catalog_find_end(const struct catalog *catalog);
/* The start of the first segment from @lsn on that the archive lacks. It is the end, unless there is a gap. */
uint64_t catalog_find_missing(const struct catalog *catalog, uint64_t lsn);
/* Can @backup be replayed to the end of the archive? */
bool catalog_is_usable(const struct catalog *catalog, const struct backup *backup);

#endif
