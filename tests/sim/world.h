/* A simulated world around the decision core: three controllers, two to five PostgreSQL servers, the network
 * between them, a pooler and its clients. In some worlds the hosts are in three sites.
 *
 * The cores are the object code that ships, and in some worlds so is Raft.
 * All else is a model that knows the measured traps of PostgreSQL
 * (docs/internals/verification.md): synchronous_standby_names in three copies, acknowledgements under way, a freeze
 * that a paused replay ignores, a diverged standby that acknowledges what it does not hold, promotions to one
 * timeline number, leaders that act late. Whatever happens is one of the moves in moves.c; between two
 * moves nothing changes. There is no randomness in here: the same choices give the same world. */
#ifndef SIM_WORLD_H
#define SIM_WORLD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "cluster/held_slots.h"
#include "controller/core/core.h"
#include "health/detector.h"
#include "tests/sim/raft_disk.h"

enum {
    CONTROLLERS = 3,
    SERVERS_MAX = 5,
    HOSTS = CONTROLLERS + SERVERS_MAX,
    SITES = CONTROLLERS, /* Each has one. */
    NOBODY = 255,
    NOWHERE = 254,  /* An upstream that does not exist. */
    WAL_MAX = 1536, /* Pieces of log; a full server takes no more writes. */
    PARTS_MAX = 32, /* Timelines in one history. */
    SENDERS = 8,
    WAITERS = 16,
    LISTS_MAX = 192,  /* Values of synchronous_standby_names in one schedule. */
    RUNS_MAX = 96,    /* Commands being carried out, by all controllers. */
    LOG_MAX = 1536,   /* Entries that are proposed. */
    LETTERS_MAX = 32, /* Under way from one Raft engine to another. */
    LIST_TEXT = 96,
    ROWS_MAX = 1000,
    MOVES_MAX = 104,
    SLOW_REPLAY_MS = 200,
    STREAM_TIMEOUT_MS = 59000,
};

#define SYSTEM_IDENTIFIER 7300000000000000001ULL
#define HOST_OF(server)   (CONTROLLERS + (unsigned)(server))

/* --- Options: what a seed draws first. They stand in a schedule's file. */

/* A standby goes together with one controller; the primary as soon as `status` says that it could be replaced. */
enum gone { GONE_NOBODY, GONE_STANDBY, GONE_PRIMARY };

/* How a server is lost for good. Its host runs on where nobody reaches it, or stands still; its storage hangs, or its postmaster. */
enum fate { FATE_CRASHED, FATE_ISOLATED, FATE_FROZEN, FATE_HUNG, FATE_DEAF, FATE_NR };

enum sequel {
    SEQUEL_NONE,
    SEQUEL_SWITCHOVER,
    SEQUEL_LOSS,  /* Of the primary. */
    SEQUEL_SITE,  /* Together with the leader, and with a standby if `status` says that one can be spared.
                   * In a world with sites: of the primary's site, and then of another. */
    SEQUEL_ALONE, /* All standbys are lost. */
    SEQUEL_BLIND, /* The primary is lost, and the leader reaches no server. */
    SEQUEL_NR
};

enum { HOLD_BY_POLICY = 1, HOLD_FOR_ROOM };

struct options {
    uint32_t servers;
    uint32_t acks;
    uint32_t first;     /* method: first */
    uint32_t block;     /* on_shortage: block */
    uint32_t manual;    /* failover.mode: manual */
    uint32_t patient;   /* A long cool-down. */
    uint32_t never;     /* promote: never; one bit for each server. */
    uint32_t prefer;    /* promote: prefer, and a priority. */
    uint32_t aside;     /* sync: false */
    uint32_t cascade;   /* With both of these: replicate_from the server before it. */
    uint32_t moved;     /* Under another address. */
    uint32_t sites;     /* Whole sites fail (sites.c). */
    uint32_t west;      /* One bit for each server there. Those in neither of these two are in east. */
    uint32_t north;     /* Without a server it is a witness's. */
    uint32_t other;     /* durability.site: other */
    uint32_t stop_hook; /* A host can be stopped and started by hooks. */
    uint32_t dirty;     /* With stop_hook: a switchover skips the checkpoints where it may. */
    uint32_t fence;     /* No failover without the `fence` hook. */
    uint32_t agents;    /* They start what has crashed, and announce stops (agents.c). */
    uint32_t routes;    /* Time passes evenly, and the agents decide which ports admit clients (hosts.h). */
    uint32_t held;      /* A primary's start holds the slots, and at last all hosts are restored (held.c). */
    uint32_t hold;      /* Why agents hold a node that has discarded commits; 0: they do not. */
    uint32_t engines;   /* Raft is the code that ships (engine.c), and not its model (raft.c). */
    uint32_t format;    /* Of the group. From 3 on, entries are proposed in batches. */
    uint32_t restores;  /* The whole cluster is restored from a backup (pitr.c). It has format 4 then. */
    uint32_t rush;      /* Faults begin before the cluster is adopted. */
    uint32_t settle;    /* At the end all faults heal, and L1 – L5 are asked for. */
    uint32_t gone;      /* Who stays away for ever then (L2): enum gone. */
    uint32_t fate;      /* And how: enum fate. */
    uint32_t sequel;    /* What comes once all is well again: enum sequel. */
    uint32_t backlog;   /* In that sequel, standbys have much to replay. */
    uint32_t anew;      /* At last the cluster is let go, specified again, and its primary moved. */
    /* People replace a server's files: 1 restore, 2 rebuild, 4 initdb, 8 also the primary's; 16: apply --force. */
    uint32_t hands;
};

/* --- PostgreSQL. */

/* The log is an array of pieces. A record has one or more; its last piece carries RECORD_END. */
typedef uint16_t piece;
enum { RECORD_END = 0x8000 };

/* Which timeline each part of a log was written on: part i goes from begin to the begin of part i + 1. */
struct timeline_history {
    unsigned n;
    struct part {
        uint32_t timeline;
        unsigned begin;
    } parts[PARTS_MAX];
};

/* An application_name: "pg2_e7", by the epoch in it. */
struct label {
    uint8_t server; /* NOWHERE: a name for cascading, which is in no list. */
    uint32_t epoch;
    char text[24];
};

/* The lists that are there from the start. */
enum { LIST_EMPTY, LIST_BY_HAND, LIST_NONE, LIST_FENCED, LISTS_FIRST };

/* A value of synchronous_standby_names. Lists are kept apart and referred to by number, since there are many
 * copies. */
struct list {
    enum method method;
    uint32_t acks; /* 0: an empty list */
    unsigned n;
    struct label names[SERVERS_MAX];
    char text[LIST_TEXT];
};

/* What is written in postgresql.auto.conf. */
struct settings_file {
    uint16_t list;
    bool unread;      /* The one before was empty, and the checkpointer may still go by that. */
    uint8_t upstream; /* primary_conninfo; NOBODY: '' */
    struct label name;
    uint32_t stamp_epoch; /* 0: "none" */
    uint64_t stamp_rule;
    bool read_only; /* No client writes: halted. */
    bool closed;    /* No new client sessions: fenced. */
    bool impatient; /* wal_receiver_timeout = 1ms: the second lever of a freeze. */
    bool has_slot;  /* primary_slot_name */
    char stamp[48];
};

struct walsender {   /* A walsender, as the server it runs on sees it. */
    uint32_t pid;    /* 0: a free place */
    uint8_t standby; /* NOBODY: somebody else, who uses its name. */
    bool has_slot;
    struct label name;
    uint16_t list;     /* Its own copy of synchronous_standby_names. */
    unsigned priority; /* By that copy; 0: not listed. */
    unsigned flush;    /* As reported; 0: nothing yet. */
    unsigned reply;    /* A report on the wire; 0: none. */
    uint64_t replied_ms;
};

struct waiter { /* A commit that waits for its standbys. */
    unsigned end;
};

struct files { /* A data directory, as far as it matters. */
    piece wal[WAL_MAX];
    unsigned len;     /* Written. A standby may end within a record. */
    unsigned flushed; /* What a cut of the power leaves; only this is streamed. */
    struct timeline_history history;
    uint32_t newest_timeline; /* The highest number it has heard of, */
    unsigned newest_begin;    /* and where that begins. */
    uint64_t identifier;
    uint32_t era;                 /* The restore of the cluster that they descend from; 0: none. */
    uint32_t checkpoint_timeline; /* In pg_control: behind after a promotion, and what pg_rewind goes by. */
    bool standby_file;            /* standby.signal */
    bool unchecked;               /* Somebody made it a standby, without a rewind, and nobody looked since. */
    bool old_copy;                /* Of a primary, and somebody started it as one. */
    struct settings_file file;    /* postgresql.auto.conf */
    bool put_back;                /* By people, and nobody has changed where it leads since. */
};

enum storage {
    STORAGE_GOOD,
    STORAGE_SLOW,    /* Most of the time nothing is written. */
    STORAGE_HUNG,    /* Reads answer, nothing is written. */
    STORAGE_FULL,    /* Likewise, and whoever writes is told so. */
    STORAGE_FAILING, /* The server ends, and does not start. */
    STORAGE_NR
};

/* What controller/fitness or the probe says of a standby. It need not be true: no proof may rest on it. */
enum impairment { IMPAIRMENT_NONE, IMPAIRMENT_SLOW, IMPAIRMENT_STUCK, IMPAIRMENT_UNFIT, IMPAIRMENT_NO_DATA };

struct server {
    bool up;
    bool paused;      /* The whole host. */
    bool deaf;        /* The postmaster is stopped: nobody gets in, and no signal gets anywhere. */
    bool cannot_fork; /* With @deaf: logins fail at once. */
    bool crowded;     /* All connections are taken, except for replication. */
    bool held;        /* A promotion comes to no end. */
    bool stopped;     /* By a hook: nobody but a hook starts it. */
    bool is_stopping; /* Its host has announced a stop, and has not booted since. */
    enum storage storage;
    enum impairment impairment;
    uint32_t life; /* The postmaster's pid. */
    struct files disk;
    uint32_t replaced; /* When it was last given other files, as pids are counted. */
    bool in_recovery;
    bool promoting;
    bool replay_paused;
    unsigned replayed;
    bool
        replays_slowly; /* One record in SLOW_REPLAY_MS. With a backlog, both ends of its stream outlast a silence. */
    uint64_t replayed_ms;        /* When it did so last. */
    bool has_received;           /* Since its start, so it shows how far. */
    struct settings_file loaded; /* postgresql.auto.conf as new sessions see it. */
    uint16_t list;               /* The checkpointer's copy: do commits wait at all? */
    uint8_t upstream;            /* The startup process's copies. */
    struct label name;
    bool has_slot;
    uint8_t slots, used_slots;          /* One bit for each standby; a slot admits one walsender at a time. */
    uint8_t cascade_slots;              /* Likewise, for those that it serves as a standby. */
    enum slot_state holds[SERVERS_MAX]; /* With the option `held`, every standby has a slot in that sense. */
    uint32_t receiver;                  /* pid of the walsender at @upstream that it streams from; 0: none. */
    uint8_t receives_from;
    uint32_t asked; /* The timeline that the receiver was asked for. */
    bool waits;     /* It is at the end of that, and keeps its connection until it is asked for the next. */
    uint64_t heard_ms; /* Last message from there. */
    unsigned released; /* Commits up to here wait no more; in shared memory, never goes back. */
    struct walsender senders[SENDERS];
    unsigned n_waiters;
    struct waiter waiters[WAITERS];
    uint32_t session;      /* The claimed session; 0: none. */
    uint64_t release_term; /* Of the leader that took its stamp away last. */
    uint32_t fenced;  /* When a controller shut its clients out, as pids are counted; 0: they may come in. */
    bool given_up;    /* What it acknowledges may be lost: by an operator (R14), an impostor or a backup. */
    bool was_demoted; /* By hand, at some time. */
    bool was_foreign; /* It had the data of another cluster. */
    bool was_left_free;  /* It was replaced under acks: 0, which stops nobody from acknowledging. */
    uint32_t host_epoch; /* The last one that a hook on its host has served. */
    uint32_t demoted_epoch, demoted_life; /* The agent's receipt for a `demote` that delivered the WAL. */
    struct files clone;                   /* Written beside it, while the server still runs. */
    piece frozen; /* The last one that it held where the record has it frozen; 0: not known. */
    bool is_quarantined;
    struct files suspect; /* What it had when it last got there: anybody may have backed that up. */
    struct files backup;  /* An old copy of its own. */
};

/* --- Controllers. */

struct probe { /* What one controller knows of one server. */
    struct detector detector;
    const struct settings *settings;
    bool is_lossy;
    uint32_t life;        /* Of the postmaster behind its kept session; 0: it has none. */
    uint64_t answered_ms; /* 0: it never has. */
    uint32_t epoch;       /* In the standby's name then. */
    struct observation observation;
    uint64_t reported_ms; /* When that was sent to the other controllers, */
    unsigned held;        /* and one bit for each that it has not reached yet. */
};

struct hearing { /* What a controller was last told of a standby. */
    uint64_t at_ms;
    uint64_t heard_ms; /* When that had heard from the primary; 0: it did not stream. */
    uint32_t epoch;    /* In the name under which it did. */
    bool is_unnamed;   /* In one of the answers of that time it had no name of ours. */
};

struct controller {
    struct core core;
    bool up;
    bool paused;
    uint64_t paused_ms; /* Since when. */
    uint64_t woken_ms;  /* When it went on after a stall. */
    unsigned starts;
    unsigned applied;               /* Entries of the log. */
    uint64_t proposal;              /* Its command's id; 0: none. */
    uint32_t successor;             /* Whom its core wants to lead: a Raft id; 0: nobody. */
    bool is_refused;                /* Its engine did not take that one. */
    uint32_t sessions[SERVERS_MAX]; /* Claimed; 0: none. */
    struct probe probes[SERVERS_MAX];
    struct hearing hearing[SERVERS_MAX];
    enum verdict verdicts[CONTROLLERS][SERVERS_MAX]; /* As it was last told by each. */
    char reason[TEXT_SIZE];                          /* Last one traced. */
};

/* A command that a controller carries out. A statement it has sent may be executed long after it was given
 * up. */
struct run {
    bool used;
    bool orphan;     /* Nobody waits for it any more; one statement is still under way. */
    bool sent;       /* A statement is under way while its controller cannot go on. */
    bool is_late;    /* An orphan at a delegate, which goes on for as long as its session lives. */
    bool held;       /* That one does not arrive within a stride. */
    int code;        /* Not ERR_OK: it was ended so, and that is to be reported. */
    uint32_t number; /* In order of arrival. */
    uint8_t controller;
    uint8_t server; /* NOBODY: about none. */
    uint32_t session;
    uint64_t term;
    uint64_t began_ms;
    unsigned step;
    uint64_t turn; /* Its last one; 0: it had none. */
    unsigned polls;
    unsigned replayed; /* FREEZE: at its first look. */
    unsigned marker;   /* PROVE: end of the marker. */
    bool reloaded;     /* And the checkpoint is to come that a first list needs. */
    bool admitted;     /* A rewind: a FOLLOW has ended the node's former walsenders meanwhile. */
    uint64_t stamp;    /* The number of the rule in it: as found, or by which it gets its place. */
    struct command command;
    const struct record *record; /* As it was when the command was given, up to its history. */
};

struct log_entry {
    struct entry entry;
    uint64_t command_id; /* The proposer's. */
    bool is_last;        /* Of the entries of that command. */
    uint8_t proposer;
    unsigned starts; /* The proposer's, then. */
};

/* The replicated log, as one leader after the other has it: what is behind @committed may still be lost. */
struct raft {
    uint8_t leader; /* NOBODY: none yet. */
    uint64_t term;
    unsigned committed;
    unsigned n;
    unsigned stored[CONTROLLERS]; /* Committed entries on each disk. */
    const struct log_entry *log[LOG_MAX];
    const struct log_entry *late; /* One that was cut off by an election; NULL: none. */
    uint64_t effective_id;        /* Of the last entry that took effect. */
    unsigned n_proposed;
    struct log_entry proposed[LOG_MAX];
};

struct link { /* A connection keeps its letters in order. */
    unsigned first, n;
    struct buffer letters[LETTERS_MAX];
};

struct engine {
    struct world *world;
    struct consensus *consensus; /* NULL: its controller is down, or this world has no engines. */
    struct raft_disk disk;
    struct link links[CONTROLLERS]; /* To the others. */
};

/* What has happened, and how often: a search that never came to one of these has shown little. */
struct marks {
    uint64_t rows[ROWS_MAX];            /* Decisions, by number. */
    uint64_t refusals[REQUEST_KIND_NR]; /* Requests that were refused. */
    uint64_t failures[COMMAND_KIND_NR]; /* Commands that failed, and had to be given again. */
    uint64_t moves[MOVES_MAX];
    uint64_t routes_checked;      /* By clients, of a primary that had worked for long enough. */
    uint64_t batched;             /* Entries that were proposed together with the one before. */
    uint64_t torn_logs;           /* That a controller started with. */
    uint64_t confirmed_demotes;   /* To a leader that found the primary down. */
    uint64_t skipped_replays;     /* By a standby that was frozen. */
    uint64_t skipped_checkpoints; /* By a primary that was halted. */
    uint64_t restored_primaries_replaced, restored_primaries_kept;
};

/* --- Clients. */

struct pooler {
    uint8_t server;
    uint32_t epoch;
    uint32_t moved_epoch; /* The last one in which clients were sent on. */
    bool paused;
};

/* Every commit that a client was told to be durable, by its place in the log: there can be only one such log.
 */
struct ledger {
    uint32_t era; /* Of the files that were last promoted or adopted. */
    unsigned n;
    piece wal[WAL_MAX];
    uint32_t timeline;
};

/* A restore of the whole cluster, until it is in the record. */
struct restore {
    enum { RESTORE_NONE, RESTORE_PAUSING, RESTORE_SWAPPED, RESTORE_CANCELLED } phase;
    uint8_t server;
    uint32_t epoch; /* In which that got the copy. */
    struct files copy;
};

struct world {
    struct options options;
    struct options wanted; /* As operators see it by now. */
    uint64_t now_ms;
    struct server servers[SERVERS_MAX];
    struct controller controllers[CONTROLLERS];
    struct raft raft;
    struct engine engines[CONTROLLERS];
    struct record truth; /* All committed entries, applied. */
    unsigned runs_end;   /* All behind are free. */
    struct run runs[RUNS_MAX];
    struct record run_records[RUNS_MAX]; /* For those whose controller's has changed since. */
    unsigned n_lists;
    struct list lists[LISTS_MAX];
    /* From here to @verbose everything is zero in a fresh world, so that no schedule learns of the one before. */
    uint16_t cut[HOSTS];   /* Bit j of cut[i]: nothing gets from i to j. Controllers come first. */
    uint16_t lossy[HOSTS]; /* Likewise: that link works only half of the time, in both directions. */
    struct pooler pooler;
    uint32_t broken; /* Hooks that fail: one bit for each event. That of `switch` is the pooler's for all. */
    struct ledger ledger;
    uint32_t served[HOOK_EVENT_NR]; /* The last epoch for which hooks of this event ended well. */
    nodeset gone;                   /* Servers that do not come back. */
    nodeset cloned_before_healing;  /* And not streaming by then. */
    bool is_healed;                 /* No more faults: not even a ping is late. */
    uint32_t timeline_by_hand;      /* The last one that people have put a settled primary on. */
    bool was_free;                  /* The policy was acks: 0 once. */
    bool was_deceived;              /* Somebody acknowledged what no standby holds. */
    bool was_converted;             /* The record, as in an upgrade. */
    bool was_converted_unsettled;   /* That was between a freeze and the end of its recovery. */
    uint64_t
        settled_rule_number; /* With which the settled primary was chosen: format 1 has that on record. */
    uint64_t lenient_rule_number; /* The last one given out while the policy allowed local standbys. */
    struct restore restore;
    bool were_hosts_restored;
    uint32_t era;       /* Of the files that the record stands for, */
    uint32_t era_epoch; /* and since when. */
    bool lacks_copy;    /* A restore that is not in the record has replaced a server's files. */
    nodeset distrusted; /* By the last survey, for their stamps. */
    nodeset cloned;     /* By hooks, since somebody last cleared this. */
    piece last_piece;
    uint32_t last_pid;
    uint64_t last_request;
    uint64_t turns; /* That commands have had. */
    unsigned moves;
    unsigned accidents;  /* Moves that were faults, repairs or requests. */
    unsigned progress;   /* Statements that did not just look again. */
    char headline[96];   /* Of the move being made, until it is traced. */
    char violation[256]; /* Empty: all is well. */
    unsigned events;     /* Moves, and what the cores were told. */
    bool verbose;
    struct marks marks; /* Over all schedules. */
};

/* A fresh world: pg1 is the primary of an ordinary cluster that nobody takes care of yet. */
void world_init(struct world *world, const struct options *options);

static inline bool world_is_gone(const struct world *world, unsigned at)
{
    return at < SERVERS_MAX && (world->gone & NODE_BIT(at)) != 0;
}

static inline bool world_cascades(const struct options *options, unsigned at)
{
    return at > 0 && at < SERVERS_MAX && (options->cascade >> at & 1) != 0;
}

/* --- sites.c */
extern const char *const site_names[SITES];
unsigned site_of(const struct options *options, unsigned host);
nodeset site_servers(const struct options *options, unsigned site);
/* How many servers are outside the largest site. */
unsigned site_fewest_remote(const struct options *options);
/* The servers for which commits on @primary are not to wait, by the policy on record: those of its site, or none. */
nodeset site_shunned(const struct world *world, unsigned primary);
/* The link between two sites is cut. The third still reaches both. */
bool site_part(struct world *world, unsigned site, unsigned other);
bool site_cut_off(struct world *world, unsigned site);
/* Its power is cut as well. */
bool site_lose(struct world *world, unsigned site);
bool site_mend(struct world *world, unsigned site);
void site_check_entry(struct world *world, const struct entry *entry);
void site_check_commit(struct world *world, unsigned at, unsigned end);

/* Would enough be left without any @count servers for commits to go on? */
static inline bool world_can_lose(const struct world *world, unsigned count)
{
    const struct options *options = &world->options;
    const unsigned standbys = options->other != 0 ? site_fewest_remote(options) : options->servers - 1;
    return options->block != 0 && options->acks > 0 ? standbys >= count + options->acks
                                                    : options->servers > count;
}

/* "pg2 does this": a line of --verbose. */
#define trace(world, ...) ((world)->verbose ? trace_line((world), __VA_ARGS__) : (void)0)
void trace_headline(struct world *world);
void trace_line(struct world *world, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* What each server is, beside what the record has of it. */
void trace_state(struct world *world);

static inline uint64_t lsn_of(unsigned len)
{
    return 0x3000000 + 0x100 * (uint64_t)len;
}

static inline unsigned len_of(uint64_t lsn)
{
    return (unsigned)((lsn - lsn_of(0)) / 0x100);
}

/* Functions that make a move return false, and change nothing, where it cannot happen now. */

/* --- postgres.c */
/* Does its disk take anything at this moment? */
bool postgres_can_store(const struct world *world, const struct server *server);
bool postgres_can_start(const struct server *server);
bool postgres_start(struct world *world, unsigned at);
bool postgres_stop(struct world *world, unsigned at);
/* False: nobody hears it. */
bool postgres_reload(struct server *server);
bool postgres_cut_power(struct world *world, unsigned at);
bool postgres_commit(struct world *world, unsigned at, unsigned pieces);
/* A transaction that is never committed writes something. */
bool postgres_scribble(struct world *world, unsigned at, unsigned pieces);
/* The client that has waited longest cancels, or its session is ended. */
bool postgres_cancel(struct world *world, unsigned at);
/* A record that waits for nobody. */
bool postgres_mark(struct world *world, unsigned at, unsigned *ret_end);
/* The first walsender with this name, as pg_stat_replication shows it; NULL: none. */
const struct walsender *postgres_find_sender(const struct server *server, uint32_t standby, uint32_t epoch,
                                             bool has_slot);
/* End who has its name or its slot, so that one can come. */
void postgres_admit(struct server *server, unsigned standby, uint32_t epoch);
/* End its walsenders of that name. */
void postgres_dismiss(struct server *server, unsigned standby, uint32_t epoch);
/* Somebody else streams under the name of a standby, or reports once more. */
bool postgres_pose(struct world *world, unsigned at, unsigned standby);
bool postgres_expel(struct server *server);
bool postgres_is_deceived(const struct world *world, const struct server *server);
bool postgres_connect(struct world *world, unsigned at);
/* Does it get WAL from there? */
bool postgres_receives(const struct server *server, unsigned upstream);
bool postgres_stream(struct world *world, unsigned at, unsigned pieces);
bool postgres_reply(struct world *world, unsigned at, unsigned standby);
/* It hears from its upstream, although that has no WAL to send. */
void postgres_ping(struct world *world, unsigned at);
bool postgres_lose_upstream(struct world *world, unsigned at);
bool postgres_lose_standby(struct world *world, unsigned at, unsigned which);
bool postgres_reread_upstream(struct world *world, unsigned at);
bool postgres_reread_flag(struct world *world, unsigned at);
/* It ends after the checkpointer has read the configuration. */
bool postgres_checkpoint(struct world *world, unsigned at);
bool postgres_reread_list(struct world *world, unsigned at, unsigned standby);
/* How long its replay would take. */
uint64_t postgres_backlog_ms(const struct server *server);
/* Standbys that reach it reply every second, and more often than anybody looks. */
void postgres_hear_standbys(struct world *world, unsigned at);
bool postgres_replay(struct world *world, unsigned at);
/* End of the last whole record within @len pieces. */
unsigned postgres_whole(const struct files *files, unsigned len);
uint32_t postgres_timeline(const struct server *server);
struct position postgres_position(const struct server *server);
/* Does the history that @upstream knows lead on from where @standby is? It goes by numbers, not by contents:
 * two promotions to one number pass (R10). Up to *ret_end they are the same; UINT32_MAX: it is the same
 * timeline. */
bool postgres_leads_on(const struct server *upstream, const struct files *standby, unsigned *ret_end);

/* Does it wait for ever for a timeline of which it has only heard, and which is not the one that @upstream is on? That one may
 * even have the same number (R10). */
bool postgres_waits_for_another(const struct server *upstream, const struct server *standby);

/* --- files.c */
/* It is stopped, and gets these in the place of its own, with their configuration. */
void files_swap(struct world *world, unsigned at, const struct files *files);
/* An empty cluster. */
void files_init(struct server *server, unsigned at, uint64_t identifier, piece first);
/* pg_basebackup, and then to put it in the place of what was there. */
void files_clone(struct world *world, unsigned at, unsigned from);
void files_replace(struct world *world, unsigned at);
/* It is stopped. ERR_REFUSED: it needs a clone. ERR_REJECTED: later, after a checkpoint of @from. */
int files_rewind(struct world *world, unsigned at, unsigned from);
/* Would they hold a record that @source has not, after a rewind that ends well? That undoes only what was written since their
 * histories part. */
bool files_stay_diverged(const struct files *files, const struct server *source);
bool files_back_up(struct world *world, unsigned at);
/* Do they hold a record that @from has not? */
bool files_have_diverged(const struct files *files, const struct files *from);
/* The cluster is forgotten: so are the backups that no later adoption could tell from good ones. */
void files_discard_backups(struct world *world);
bool files_restore(struct world *world, unsigned at);
bool files_rebuild(struct world *world, unsigned at, unsigned from);
/* As docs/reference/repair.md has it: pg_basebackup --write-recovery-conf. The configuration of @from comes with it. */
void files_clone_by_hand(struct world *world, unsigned at, unsigned from);
bool files_create(struct world *world, unsigned at);

/* --- faults.c */
bool fault_freeze_host(struct world *world, unsigned at);
bool fault_thaw_host(struct world *world, unsigned at);
bool fault_spoil_disk(struct world *world, unsigned at, unsigned storage);
bool fault_impair(struct world *world, unsigned at, unsigned number);
bool fault_unimpair(struct world *world, unsigned at);
bool fault_mend_disk(struct world *world, unsigned at);
bool fault_stop_postmaster(struct world *world, unsigned at);
bool fault_exhaust_processes(struct world *world, unsigned at);
bool fault_continue_postmaster(struct world *world, unsigned at);
bool fault_take_connections(struct world *world, unsigned at);
bool fault_free_connections(struct world *world, unsigned at);
bool fault_slow_replay(struct world *world, unsigned at);
bool fault_quicken_replay(struct world *world, unsigned at);
bool fault_pause_replay(struct world *world, unsigned at);
bool fault_resume_replay(struct world *world, unsigned at);
bool fault_hold_promotion(struct world *world, unsigned at);
bool fault_release_promotion(struct world *world, unsigned at);
bool fault_break_hook(struct world *world, unsigned event);
bool fault_mend_hook(struct world *world, unsigned event);
bool fault_cut(struct world *world, unsigned from, unsigned to);
/* The two hosts have nobody but each other. */
bool fault_split(struct world *world, unsigned a, unsigned b);
bool fault_isolate(struct world *world, unsigned host);
bool fault_spoil_link(struct world *world, unsigned a, unsigned b);
bool fault_spoil_network(struct world *world, unsigned host);
bool fault_connect_host(struct world *world, unsigned host);
/* Whatever is wrong with it. A server that a hook has stopped stays so. */
bool fault_mend_host(struct world *world, unsigned host);
/* For good: no hook reaches its host, and nobody starts it. */
void fault_lose(struct world *world, unsigned at, enum fate fate);

/* --- raft.c */
bool network_is_cut(const struct world *world, unsigned from, unsigned to);
bool network_is_lossy(const struct world *world, unsigned a, unsigned b);
bool network_open(const struct world *world, unsigned a, unsigned b);
void raft_propose(struct world *world, unsigned by, uint64_t command_id, const struct entry *entry,
                  bool is_last);
void raft_end_proposal(struct world *world, unsigned at, int code);
/* An engine has committed raft.proposed[@number]. */
void raft_commit_proposed(struct world *world, unsigned number);
/* The core of @at gets the next entry that is committed. */
void raft_apply_next(struct world *world, unsigned at);
/* It begins anew, with the record as it was after @applied entries. */
void raft_restore(struct world *world, unsigned at, unsigned applied);
/* May an entry of this kind yet be committed? */
bool raft_is_pending(const struct world *world, enum entry_kind kind);
/* Each controller takes a step with the log, whoever keeps that. False: there was none to take. */
bool raft_work(struct world *world);
/* The moves of the model: */
bool raft_commit(struct world *world);
bool raft_deliver_entry(struct world *world, unsigned at);
bool raft_elect(struct world *world, unsigned to, unsigned kept);
/* If it is gone. */
void raft_replace_leader(struct world *world);
bool raft_commit_late(struct world *world);
bool raft_convert(struct world *world);
bool raft_install(struct world *world, unsigned at);
bool raft_tell(struct world *world, unsigned at);

/* --- engine.c */
/* A new disk, if this world has engines. Releases what the last one left. */
void engine_init(struct world *world, unsigned at);
void engine_start(struct world *world, unsigned at);
/* What it had not synced is lost. */
void engine_stop(struct world *world, unsigned at);
/* raft.proposed[@number]. */
void engine_submit(struct world *world, unsigned at, uint32_t number);
void engine_tick(struct world *world, unsigned at);
/* The oldest @letters on a link, or as many as there are. */
bool engine_deliver(struct world *world, unsigned from, unsigned to, unsigned letters);
/* The connection breaks, and all that is on it is lost. */
bool engine_drop(struct world *world, unsigned from, unsigned to);
bool engine_sync(struct world *world, unsigned at);
/* Its power is cut within a write; @sectors as for raft_disk_cut_power(). */
bool engine_tear(struct world *world, unsigned at, unsigned sectors);
bool engine_hand_over(struct world *world, unsigned to);
bool engine_work(struct world *world);

/* --- probe.c: what a controller sees of the servers, and tells the others outside the log. */
void probe_start(struct world *world, unsigned at);
/* It did not run for a while, and knows that. */
void probe_forgive(struct world *world, unsigned at);
bool probe_node(struct world *world, unsigned at, unsigned node);
/* The last report about @node arrives, which a cut or a pause had held up. */
bool probe_report(struct world *world, unsigned from, unsigned to, unsigned node);

/* --- controller.c */
bool controller_is_alive(const struct controller *controller);
void controller_step(struct world *world, unsigned at, const struct event *event);
bool controllers_tick(struct world *world);
void controller_restore(struct world *world, unsigned at, const struct record *from);
bool controller_start(struct world *world, unsigned at);
bool controller_stop(struct world *world, unsigned at);
bool controller_pause(struct world *world, unsigned at);
bool controller_hold(struct world *world, unsigned at);
bool controller_resume(struct world *world, unsigned at);

/* --- executor.c */
void executor_take(struct world *world, unsigned by, const struct command *command);
/* The next statement of the command of this kind about @target: a server, or the event of hooks. */
bool executor_run(struct world *world, unsigned by, enum command_kind kind, unsigned target);
/* One that was sent before its controller was paused, cut off, deposed or dead. */
bool executor_take_back(struct world *world, unsigned by, enum command_kind kind, unsigned target);
bool executor_arrive(struct world *world, unsigned by, enum command_kind kind, unsigned target);
/* What is under way, at place @from or behind: a pick for the two above. False: nothing is. */
bool executor_find(const struct world *world, unsigned from, unsigned *ret_by, enum command_kind *ret_kind,
                   unsigned *ret_target);
/* That controller's record is about to change; its commands go on with what they know. */
void executor_keep_records(struct world *world, unsigned by);
void executor_let_go(struct world *world, unsigned by, bool for_good);
void executor_lose_sight(struct world *world, unsigned by, unsigned at);

/* --- steps/: has it the number of a timeline that began with another promotion (R10)? */
bool command_is_on_another_timeline(const struct record *record, const struct files *files, uint64_t stamp);
/* Or that of one whose promotion nobody recorded? */
bool command_is_on_unknown_timeline(const struct record *record, const struct files *files, uint64_t stamp);
/* Can a `rejoin` hook tell the first of these, by what it is told? */
bool command_is_refused_by_hook(const struct record *record, const struct files *files);
/* Does a hook replace its files? @run: NULL, or one that does not count. */
bool command_is_on_host(const struct world *world, unsigned at, const struct run *run);

/* --- marks.c */

/* Prints all of them, and then those that were never reached. Returns how many these are. */
unsigned marks_print(const struct marks *marks);

/* --- client.c */
bool client_commit(struct world *world, unsigned at, unsigned pieces);
void client_told(struct world *world, unsigned at, unsigned end);
/* @rule rests on what this walsender reported. Of an impostor that is worth nothing, and so are the commits that fewer of
 * its members hold than it demands. */
void client_doubt(struct world *world, const struct rule *rule, const struct walsender *sender);
/* Somebody put other files in the place of a server's. */
void client_lose(struct world *world, unsigned at);
bool client_hook(struct world *world, enum hook_event event, uint32_t epoch, unsigned primary,
                 bool *ret_final);

/* --- operator.c */
/* Is it in the specification? */
bool operator_has(const struct world *world, unsigned at);
/* From now on they want what they began with, and nothing that bars a failover. */
void operator_calm_down(struct world *world);
/* But nobody moves a host for fun: it stays where it was moved to last. */
void operator_see_addresses(struct world *world);
/* Does the record say what they want by now? */
bool operator_is_heard(const struct world *world);
/* Are controllers about to forget the cluster? */
bool operator_lets_go(const struct world *world);
/* APPLY: the specification without @node, or with it again. NOBODY: about no node. */
bool operator_ask(struct world *world, enum request_kind kind, unsigned node, bool flag);
/* Would a switchover begin? */
bool operator_try(struct world *world, unsigned node);
/* APPLY with another value of one setting. */
enum { WISHES = 10 }; /* The last is for worlds with sites. */
extern const char *const wish_names[WISHES];
bool operator_specify(struct world *world, unsigned wish, unsigned value);

/* The two requests of a restore: a pause without an end, and the one that puts @node on record (R17). */
bool operator_pause(struct world *world);
bool operator_restore(struct world *world, unsigned node);

/* --- pitr.c */
/* Server @at gets a copy of the primary as it was after @quarters of its WAL, beside its files. */
bool restore_begin(struct world *world, unsigned at, unsigned quarters);
/* The next step of the leader and the agent. */
bool restore_go_on(struct world *world);
bool restore_cancel(struct world *world);
/* Does a restore in progress keep operators from asking for this? */
bool restore_bars(const struct world *world, enum request_kind kind);
/* Does that server have a copy of which the record knows nothing yet? */
bool restore_is_unrecorded(const struct world *world, unsigned at);
/* Does a server or a backup still have a copy that was never promoted? */
bool restore_has_left_files(const struct world *world);
void restore_discard_namesakes(struct world *world);
void restore_check_entry(struct world *world, const struct entry *entry);
void restore_check_follow(struct world *world, const struct run *run);

/* --- agents.c */
/* The controller @by and the agent of @at tell each other what they know, and the agent acts on it. */
bool agent_talk(struct world *world, unsigned by, unsigned at);
bool agent_begin_stop(struct world *world, unsigned at);
/* The host boots, or the stop is called off. */
bool agent_end_stop(struct world *world, unsigned at);

/* --- held.c */
void held_start(const struct world *world, struct server *server);
bool held_has_any(const struct server *server);
bool held_keeps_out(const struct server *upstream, unsigned standby);
/* The agent of @at compares those standbys that are @answering, one bit for each. */
bool held_compare(struct world *world, unsigned at, unsigned answering);
void held_restore_hosts(struct world *world);

/* --- hosts.c */
void hosts_init(struct world *world);
/* All that works does so, for 0.8 s times the square of @turns. */
bool hosts_wait(struct world *world, unsigned turns);
bool host_stop_agent(struct world *world, unsigned at);
/* @how is even: its barrier too. */
bool host_stall_agent(struct world *world, unsigned at, unsigned how);
bool host_upgrade_agent(struct world *world, unsigned at);
bool host_delay_messages(struct world *world, unsigned at, unsigned turns);
bool host_mend_agent(struct world *world, unsigned at);
bool host_reboot(struct world *world, unsigned at);

/* --- calm.c */
enum {
    LOOK_EVERY = 8,    /* ticks; so often controllers probe, and operators see what is to be done. */
    CALM_LIMIT = 3000, /* ticks; a controller tries again no later than after 10 s. */
};
/* Time passes, and everybody does all there is to do. @tick: counts from 0. */
void calm_tick(struct world *world, unsigned tick);
/* The same while faults last, and without operators. */
void calm_tick_unattended(struct world *world);
/* Everybody gets on, as far as the faults that there are allow it, for the square of @turns steps at most. Where nobody has
 * anything to do, some time passes first. */
bool calm_go_on(struct world *world, unsigned turns);
/* For twice @turns steps, before each of which clients commit wherever they can. @lagging: a bit for each server that gets no WAL. */
bool calm_load(struct world *world, unsigned turns, unsigned lagging);
/* Until an entry of that @kind is committed. It gives up when time has passed @patience² times for want of anything to do. */
bool calm_reach(struct world *world, unsigned kind, unsigned patience);
void calm_settle(struct world *world);
void calm_heal(struct world *world);
/* Like calm_settle(), but nobody helps (L4). False: it did not get well. */
bool calm_expect_peace(struct world *world);
void calm_watch(struct world *world);
void calm_begin_anew(struct world *world);
/* Nobody can take charge of a cluster without a primary, or go on with one of which no server is left. */
bool calm_has_cluster(const struct world *world);

/* --- sequel.c */
/* GONE_PRIMARY: goes on until the leader promises a failover, and loses the primary then. */
void sequel_take_at_word(struct world *world);
/* Two moves of a cluster that is well again, the first as its options say. */
void sequel_play(struct world *world);

/* --- check.c: the invariants. The first violation stays. */
/* Does a server hold the acknowledged commits up to @len? */
bool check_holds(const struct server *server, const struct ledger *ledger, unsigned len);
void check_failed(struct world *world, const char *format, ...) __attribute__((format(printf, 2, 3)));
void check_world(struct world *world);
/* With acks: 0 what a server acknowledges may be lost, and a former primary goes on so when the policy changes. */
bool check_is_free(const struct world *world, unsigned at);
/* Somebody emptied its list, and some process of it still goes by that. */
bool check_is_by_hand(const struct server *server);
/* An operator has accepted a loss in the present recovery (R14). */
bool check_is_forced(const struct world *world);
/* A forced failover went on without revoking its right to acknowledge (R14). If it goes on itself in the end, that is over
 * when it is settled. */
bool check_is_unrevoked(const struct world *world, unsigned at);
void check_commit(struct world *world, unsigned at, unsigned end);
void check_entry(struct world *world, const struct entry *entry);
void check_proposal(struct world *world, unsigned by, const struct entry *entry);
void check_stamp(struct world *world, unsigned at, uint32_t epoch, uint64_t rule_number);
void check_follow(struct world *world, const struct run *run);

/* --- rules.c: what single rules forbid. */
void rules_check_command(struct world *world, unsigned by, const struct command *command);
void rules_check_clone(struct world *world, unsigned at);
/* Its node is about to get a stamp. */
void rules_check_stamp(struct world *world, const struct run *run);
/* Its node is about to fetch WAL. */
void rules_check_forward(struct world *world, const struct run *run);
void rules_check_proposal(struct world *world, unsigned by, const struct entry *entry);

#endif
