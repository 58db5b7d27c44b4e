/* What the routines of one action find out and pass on: action->notes. */
#ifndef STEPS_NOTES_H
#define STEPS_NOTES_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/stamp.h"
#include "controller/act/steps/agent.h"
#include "controller/act/steps/archiver.h"
#include "controller/act/steps/backlog.h"
#include "controller/act/steps/checkpointer.h"
#include "controller/act/steps/settings.h"
#include "controller/act/steps/slot_view.h"
#include "controller/act/steps/unblock.h"

/* What delayed.c has found out about its standby. */
struct delayed {
    bool is_attached;   /* It streams from its upstream. */
    bool is_idle;       /* It has replayed all that it holds. */
    bool is_loaded;     /* The primary_conninfo in its files is in force. */
    bool needs_archive; /* Its upstream has removed the WAL that it needs next. */
    char why[128];      /* How it diverged. */
};

/* What the agent of a standby that lacks WAL has said: see catch_up.h. */
struct archive_offer {
    bool has_own_command;        /* The standby is on its primary's timeline, and has a restore_command. */
    char command[CONNINFO_SIZE]; /* The reader; "": there is no archive. */
    bool lacks_wal;              /* The reader has not found what the standby needs next. */
    char error[TEXT_SIZE];       /* Why it cannot read. */
};

struct notes {
    struct setting_value settings[SETTING_NR];
    struct stamp stamp;   /* As found. See action_place(). */
    bool is_standby;      /* For run_identify(). */
    bool is_known;        /* The timeline that it was frozen on. */
    bool is_spent;        /* Its WAL receiver waits, and only a restart ends it. */
    uint64_t patience_ms; /* Until a freeze next hurries replay. */
    struct standstill standstill;
    struct backlog backlog;
    uint64_t partial_end;   /* The segment boundary where its WAL ends within a record; 0: it does not. */
    bool is_list_read;      /* By the checkpointer: see configure.c. */
    uint64_t started_us;    /* When the node's postmaster was started, by its own clock. */
    char reloaded[32];      /* The node's clock when it was last told to reload, in seconds. */
    uint64_t checkpoint_ms; /* How long the last checkpoint before a switchover took. */
    bool is_archiver_held;
    struct list_proof list_proof;
    struct checkpoint checkpoint;
    struct agent_question agent;
    uint64_t marker;
    bool has_pointed;         /* A FOLLOW has given its standby the upstream; for PROVE, any of them. */
    uint32_t timeline;        /* The source's; its ancestors are in record.timelines then. */
    uint64_t end;             /* Of what the source had on disk when it was asked for its timelines. */
    bool was_admitted;        /* For REJOIN: a FOLLOW has ended the node's former walsenders meanwhile. */
    bool is_spread;           /* For REJOIN: the checkpoint of a clone. */
    bool has_superuser_login; /* See run_examine_login(). */
    struct delayed delayed;
    struct archive_offer archive;
    bool syncs_slots;               /* sync_replication_slots is on, so primary_conninfo needs a dbname. */
    char slot[SLOT_NAME_SIZE];      /* See run_admit(). */
    char slot_list[SLOT_LIST_SIZE]; /* See run_hold_consumers(). */

    const struct node_spec *clone_source;   /* For REJOIN: see clone_source.h. NULL: none. */
    struct frontend_check *frontend_checks; /* Owned. See run_frontends(). */
};

#endif
