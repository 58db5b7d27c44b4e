/* Reads the catalog of a repository. */
#ifndef BACKUP_SURVEY_H
#define BACKUP_SURVEY_H

#include <inttypes.h>

#include "agent/repository/catalog.h"
#include "agent/repository/store.h"
#include "cluster/promotion.h"

struct survey {
    struct repository repository;
    struct catalog catalog;
    json_t *info; /* pgBackRest's, of the whole stanza. */
    json_t *top;  /* pgBackRest's listing of the archive, without the contents of its directories. */
    /* What the leader knows of it (cluster/repository.h). NULL: the cluster archives elsewhere. */
    const json_t *own;
    size_t n_promotions;
    struct promotion *promotions; /* Oldest first. */
    uint32_t present;             /* The timeline that the cluster has, or had last. */
    uint32_t timeline;            /* Whose history the catalog follows. */
    char *history;                /* The text of its history file. */
    uint64_t final_lsn; /* Where a restore has ended that timeline; 0: none has, or that is not known. */
    json_t *damaged; /* The leader's damaged segments, except those that survey_verify() has found sound. */
    uint64_t patience_ms; /* How long to wait for a repository that stops answering. */
    uint32_t graft;       /* The timelines of the history before this one are another branch's. Or 0. */

    /* Of an era that the cluster has left (eras.h). */
    bool is_past;
    int64_t until_ms;         /* When it went on in another branch, or 0. */
    char sequel[PHRASE_SIZE]; /* What came next, as a sentence. May be empty. */
};

/* Opens the job's repository, and reads the backups. A missing stanza is no error. */
void survey_open(struct job *job, struct survey *ret_survey);

/* Its two steps, for any branch and release. @id 0 is the newest. The survey borrows @info. */
json_t *survey_read_info(struct job *job, const struct repository *repository);
void survey_open_release(const struct repository *repository, json_t *info, uint32_t id,
                         struct survey *ret_survey);
/* The id of the stanza's last release before @limit that has this system @identifier, or 0. */
uint32_t survey_find_release(const struct survey *survey, uint64_t identifier, uint32_t limit);

/* Finds the archive's timelines. Refuses if there is no stanza. The second also follows the present one. */
void survey_read_top(struct job *job, struct survey *survey);
void survey_read_archive(struct job *job, struct survey *survey);
void survey_follow(struct job *job, struct survey *survey, uint32_t timeline);

/* Lists the WAL from @from to @to of the history that it follows, and the end of that. */
void survey_list(struct job *job, struct survey *survey, uint64_t from, uint64_t to);

/* When the segment before @lsn was archived; 0 if it is missing. */
int64_t survey_find_time(struct job *job, struct survey *survey, uint64_t lsn);

/* After a failure of pgBackRest: true if the repository was away, and is back now. Fails the job if it stays away. */
bool survey_await_return(struct job *job, const struct survey *survey);

/* Put a file into the archive of the stanza's newest release, also during an embargo. The first returns pgBackRest's exit
 * code. The last makes one of that @name; with @text NULL, only its name and time mean anything. */
struct program;
int survey_try_to_push(struct job *job, const struct repository *repository, const char *path,
                       struct program *ret_program);
void survey_push(struct job *job, const struct repository *repository, const char *path);
void survey_put(struct job *job, const struct repository *repository, const char *name, const char *text);

/* --- origins.c */

/* Gives the catalog the sources of the history that it follows. */
void origins_follow(struct job *job, struct survey *survey);
/* Has a restore from another era begun that @timeline? */
bool origins_begin_timeline(const struct survey *survey, uint32_t timeline);

/* --- summary.c */

/* Makes a gap of each segment from @from on that is known to be damaged, or that another server has archived. */
void survey_verify(struct job *job, struct survey *survey, uint64_t from);
/* Why @backup is only restored if the operator names it, or NULL. */
const char *survey_find_flaw(const struct survey *survey, const struct backup *backup);

/* For the leader: {"backups": […], "from_ms": …, "until_ms": …, "gap": "FILE", "newest_timeline": …, "end_lsn": …,
 * "damaged": …, "earlier": […], "confirmed_ms": …}. The last is until_ms for only the WAL that the primary has reported as
 * archived. Each of "earlier" is a past era (eras.h), with "from_ms", "until_ms", "version", "location" and "backups".
 * Reads the repository anew. */
json_t *survey_summarize(struct job *job);

/* --- timelines.c */

#define HISTORY_FILE(timeline) TEXT("%08" PRIX32 ".history", (timeline))

/* Sets the promotions and the present timeline. */
void timelines_read(const struct job *job, struct survey *survey);
/* The last promotion of @timeline, or NULL. */
const struct promotion *timelines_find(const struct survey *survey, uint32_t timeline);
/* The same for a timeline of the history that the survey follows. */
const struct promotion *timelines_find_followed(const struct survey *survey, uint32_t timeline);
/* The text of its history file, which the caller frees. */
char *timelines_read_history(struct job *job, const struct survey *survey, uint32_t timeline);
/* The highest up to @limit of which the repository has any trace. */
uint32_t timelines_find_newest(const struct survey *survey, uint32_t limit);
/* Likewise, but not one that is recorded as another server's. */
uint32_t timelines_find_newest_own(const struct survey *survey, uint32_t limit);
/* The name of the file that records so. */
const char *timelines_name_foreign(uint32_t timeline, char ret_name[PROMOTION_NAME_SIZE]);

/* --- timeline_choice.c */

/* The timeline whose history has the cluster's data of @time_ms; or of the present, if that is 0. */
uint32_t timelines_choose(struct job *job, struct survey *survey, int64_t time_ms);

/* The action "announce" (announce.c). */
void timelines_announce(struct job *job);

#endif
