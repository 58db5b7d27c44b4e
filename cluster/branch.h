/* Branches of a backup repository.
 *
 * A cluster that returns from older files finds a future in its repository that it did not have: WAL under the names that
 * it is about to use, later timelines, and their backups. It leaves all that as it is, and goes on in a *branch*, a
 * complete pgBackRest repository in LOCATION/branch/STANZA/NAME. So each repository has one writer and one history, and
 * pgBackRest cannot base a backup on another history, fetch its WAL, or expire it. The first repository is the branch "".
 *
 * An *origin* says where a history has its earlier WAL and backups. Like a promotion (promotion.h), it is stored as the
 * name of a file in the archive. A branch has one from its start. It gets another, a *graft*, when the cluster is restored
 * from some other branch. In messages and state files, the text of its first origin stands for a branch, and "" for the
 * first repository. */
#ifndef CLUSTER_BRANCH_H
#define CLUSTER_BRANCH_H

#include <jansson.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#define ORIGIN_PREFIX "pgregent-origin-"
#define NO_SEGMENT    "000000000000000000000000" /* No name of a segment sorts before it. */

enum { BRANCH_NAME_SIZE = 32, ORIGIN_SIZE = 160, ORIGIN_SEGMENT_SIZE = sizeof NO_SEGMENT };

struct origin {
    int64_t from_ms; /* Since when the branch has the cluster's history. 0: this is a graft. */
    uint32_t nonce;  /* Two clusters may leave in the same second. */
    /* The files whose names sort before this one are in the source. A graft has the first possible name of its timeline,
     * and only counts for histories with that timeline. */
    char fork[ORIGIN_SEGMENT_SIZE];
    /* From this segment on, the source has WAL of both histories on that timeline. Or NO_SEGMENT. */
    char mixed[ORIGIN_SEGMENT_SIZE];
    uint32_t source_id; /* pgBackRest's number for a release of the cluster, in the stanza of the source. */
    char source[BRANCH_NAME_SIZE];
};

char *origin_format(const struct origin *origin, char ret_text[ORIGIN_SIZE]);
/* False: @text is none, and the result is all zeroes. */
bool origin_parse(const char *text, struct origin *ret_origin);

/* The name of the branch that @text stands for; "" for any other text. */
char *branch_name(const char *text, char ret_name[BRANCH_NAME_SIZE]);
bool branch_is_name(const char *name);
/* When that branch began; 0 for the first repository. */
int64_t branch_begin_ms(const char *text);

/* pgBackRest's repo1-path for the branch @name of the repository with that @definition (repository.h). */
char *branch_path(const json_t *definition, const char *name, char ret_path[PATH_MAX]);
/* The same below a @location, as an operator writes it. */
char *branch_locate(const char *location, const char *stanza, const char *name, char ret_location[PATH_MAX]);

#endif
