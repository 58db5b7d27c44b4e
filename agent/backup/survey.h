/* Reads the catalog of a repository. */
#ifndef BACKUP_SURVEY_H
#define BACKUP_SURVEY_H

#include "agent/worker/catalog.h"
#include "agent/worker/store.h"

struct survey {
    struct repository repository;
    struct catalog catalog;
    json_t *histories; /* pgBackRest's listing of the history files. */
    uint32_t timeline; /* Whose history the catalog follows. */
};

/* Opens the job's repository, and reads the backups. A missing stanza is no error. */
void survey_open(struct job *job, struct survey *ret_survey);

/* Also reads the archive, and follows the cluster's timeline, or else the newest. Refuses if there is no stanza. */
void survey_read_archive(struct job *job, struct survey *survey);
void survey_follow(struct job *job, struct survey *survey, uint32_t timeline);

/* A restore abandons the WAL after its target. So the timeline that held the cluster's data at @time_ms is the one that
 * the first later restore has replaced. */
uint32_t survey_find_timeline_at(struct job *job, const struct survey *survey, int64_t time_ms);
uint32_t survey_find_newest_timeline(const struct survey *survey);

/* When the segment before @lsn was archived; 0 if it is missing. */
int64_t survey_find_time(struct job *job, const struct survey *survey, uint64_t lsn);

/* For the leader: {"backups": […], "from_ms": …, "until_ms": …, "gap": "FILE", "newest_timeline": …}. Reads the
 * repository anew. */
json_t *survey_summarize(struct job *job);

#endif
