/* Looks into the WAL of the history that a survey follows. Its directories must be listed, or be complete. */
#ifndef BACKUP_SEEK_H
#define BACKUP_SEEK_H

#include "agent/backup/survey.h"
#include "agent/backup/wal_scan.h"

/* The segment with @lsn, until the next call. NULL: the repository answers, but cannot give it. */
unsigned char *seek_fetch(struct job *job, struct survey *survey, uint64_t lsn);

/* All are 0 if there is none. */
struct seek {
    uint64_t last;     /* The last record that is wanted. */
    uint64_t next;     /* The first one with a time after the target. */
    uint64_t damage;   /* The segment that has ended the search. */
    int64_t last_us;   /* The time of @last. */
    bool has_given_up; /* Too much WAL in a row has no time in it. */
};

/* Between the LSNs @from and @to: the last commit or other record with a time up to @time_us, before any later time. */
struct seek seek_time(struct job *job, struct survey *survey, uint64_t from, uint64_t to, int64_t time_us);
/* The last whole record. */
struct seek seek_end(struct job *job, struct survey *survey, uint64_t from, uint64_t to);
/* The last one with a time. */
struct seek seek_last_time(struct job *job, struct survey *survey, uint64_t from, uint64_t to);
/* The first damaged segment, or 0. */
uint64_t seek_damage(struct job *job, struct survey *survey, uint64_t from, uint64_t to);
/* False: no record begins at @lsn. */
bool seek_record(struct job *job, struct survey *survey, uint64_t lsn, struct wal_record *ret_record);

/* Gives the pg_control in @directory another system identifier. */
void control_set_identifier(struct job *job, const char *directory, uint64_t identifier);

#endif
