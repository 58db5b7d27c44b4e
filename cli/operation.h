/* Follows an operation that the leader carries out, by asking for its state until it is over. Interrupting the command
 * stops nothing, and after a change of leader the next one answers. */
#ifndef CLI_OPERATION_H
#define CLI_OPERATION_H

#include "cli/cli.h"

enum {
    GOES_ON = -1,
    UNHEARD = -2, /* No leader has told of the operation. After 30 s of that, the command ends. */
};

struct following {
    struct cli *cli;
    const char *cluster;
    const char *path; /* What follows /v1/clusters/NAME; NULL: nothing. */
    /* Returns an exit code, GOES_ON or UNHEARD. @answer is NULL if no controller has given one. */
    int (*look)(struct following *following, json_t *answer);
    const char *unheard; /* Ends the complaint "no leader answers; "; NULL: the last error is told instead. */
    bool outlasts_errors; /* They count as silence. */
    unsigned poll_ms;     /* 0: the default. */

    uint64_t progress_ms, told_ms; /* The last progress; that or the last wait that was told. */
    char reason[PHRASE_SIZE];      /* Of that wait. */
};

/* Returns an exit code. Put @following first in a struct of your own, to have that in look(). */
int follow_operation(struct following *following);

/* Notes progress, and in text prints @line, which may be NULL. */
void following_progress(struct following *following, const char *line);
/* In text, prints @reason once, if nothing has been told for a while. */
void following_wait(struct following *following, const char *reason);
bool following_has_stalled(const struct following *following, uint64_t patience_ms);

/* Is a server of @cluster, an answer of the API, starting or replaying its backlog? @positions is 0 at first, and kept
 * between the calls. */
bool cluster_makes_progress(const json_t *cluster, uint64_t *positions);

#endif
