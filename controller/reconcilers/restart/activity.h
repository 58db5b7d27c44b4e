/* The work on a server that its stop, promotion or freeze would interrupt. */
#ifndef RESTART_ACTIVITY_H
#define RESTART_ACTIVITY_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/spec.h"

enum activity_kind {
    ACTIVITY_BASE_BACKUP,
    ACTIVITY_BACKUP, /* Of the files, between pg_backup_start() and pg_backup_stop(). */
    ACTIVITY_DUMP,
    ACTIVITY_TRANSACTION, /* Open for longer than switchover.pause_deadline. */
    ACTIVITY_PREPARED,
    ACTIVITY_NR
};

struct activity {
    unsigned count;
    uint64_t age_s;         /* Of the oldest, */
    char oldest[TEXT_SIZE]; /* and what identifies it: "pid 7, role ann, application pg_dump" */
};

struct action;

/* Asks over action->look. Step @next calls activities_read(). */
void activities_ask(struct action *action, int next);
void activities_read(const struct action *action, struct activity ret_activities[ACTIVITY_NR]);

bool activities_include_backup(const struct activity activities[ACTIVITY_NR]);

#endif
