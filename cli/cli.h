/* pgregent, the command line. Each command is a function that gets what was typed, asks the API and says what
 * came of it. */
#ifndef CLI_CLI_H
#define CLI_CLI_H

#include <jansson.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/json_each.h"
#include "base/problem.h"
#include "cli/backup_options.h"
#include "cli/setup_options.h"
#include "cluster/verdicts.h"

/* Scripts depend on these. */
enum exit_code {
    EXIT_DONE = 0,
    EXIT_FAILED = 1, /* State as reported. */
    EXIT_USAGE = 2,
    EXIT_REFUSED = 3, /* Unsafe, or a precondition is missing; nothing was changed. */
    EXIT_UNKNOWN = 4, /* No answer from a leader: look at `status`. */
};

/* name, its value or "", what --help says */
#define OPTION_MAP(X)                                                                                        \
    X(ENDPOINTS, "endpoints", "HOST:PORT,...", "controllers to ask, in this order")                          \
    X(CA, "ca", "FILE", "CA certificate of the controllers")                                                 \
    X(CERT, "cert", "FILE", "your client certificate")                                                       \
    X(KEY, "key", "FILE", "private key of your certificate")                                                 \
    X(OUTPUT, "output", "text|json", "output format; default: text")                                         \
    X(TIMEOUT, "timeout", "TIME", "time limit for each answer; default: 10s, or 100s for a change")          \
    X(JSON, "json", "", "the same as --output json")                                                         \
    X(HELP, "help", "", "show this help")                                                                    \
    X(VERSION, "version", "", "show the version")                                                            \
    X(WATCH, "watch", "", "refresh every second")                                                            \
    X(FILE, "file", "FILE", "the cluster specification, or - for standard input (short: -f)")                \
    X(DRY_RUN, "dry-run", "", "report what would happen, and change nothing")                                \
    X(FORCE, "force", "", "apply even if the cluster could never fail over, or rules lock clients out")      \
    X(TAKE_OVER, "take-over", "GROUP",                                                                       \
      "take the servers over from another group, whose controllers are gone")                                \
    X(RELEASE, "release", "", "first restore plain replication settings on the servers")                     \
    X(TO, "to", "NODE", "the new primary; default: the best standby")                                        \
    X(DEADLINE, "deadline", "TIME", "roll back if the switchover takes longer than this")                    \
    X(SKIP_HOOK, "skip-hook", "NAME",                                                                        \
      "leave out this hook or frontend, such as a pooler that is down; repeatable")                          \
    X(ACCEPT_DATA_LOSS, "accept-data-loss", "", "fail over even if acknowledged commits may be lost")        \
    X(REASON, "reason", "TEXT", "why the cluster is paused; required, one line of at most 255 bytes")        \
    X(FOR, "for", "TIME", "resume automatically after this time")                                            \
    X(UNDO, "undo", "", "with drain: let the node be synchronous and be promoted again")                     \
    X(PEER, "peer", "HOST:PORT", "with add: the controller's Raft address")                                  \
    X(API, "api", "HOST:PORT", "with add: the controller's HTTPS address")                                   \
    X(CONTROLLERS, "controllers", "NAME=ADDRESS,...", "controllers to create certificates for")              \
    X(GROUP, "group", "ID", "create a new CA for this existing group")                                       \
    X(AGENTS, "agents", "CLUSTER/NODE,...", "nodes whose agents need certificates")                          \
    X(VERBOSE, "verbose", "", "also list the checks that passed (short: -v)")                                \
    X(WAIT, "wait", "", "wait until the servers have caught up with the change")                             \
    X(YES, "yes", "", "do not ask for confirmation (short: -y)")                                             \
    X(AT, "at", "TIME", "schedule it: 02:30, \"2027-01-31 02:30\", 2027-01-31T02:30+01:00 or +2h")           \
    X(CANCEL, "cancel", "", "cancel the scheduled switchover")                                               \
    X(NODE, "node", "NODE", "only this node")                                                                \
    X(ON, "on", "primary|standbys", "with --hba: only on the servers that have this role at the time")       \
    X(PENDING, "pending", "", "only the nodes with a setting that waits for a restart")                      \
    X(RESTART, "restart", "", "restart the servers that need it, one at a time")                             \
    X(HBA, "hba", "RULE", "a line of pg_hba.conf")                                                           \
    X(IDENT, "ident", "RULE", "a line of pg_ident.conf")                                                     \
    X(FOLLOW, "follow", "", "print events as they happen, until interrupted")                                \
    X(PORT, "port", "PORT", "the port to listen on; default: a free one")                                    \
    X(LISTEN, "listen", "ADDRESS", "the IPv4 address to listen on, or 0.0.0.0 for all; default: 127.0.0.1")  \
    X(URL, "url", "URL", "where the browser finds the page: http://127.0.0.1:PORT, or https://PROXY")        \
    X(NO_BROWSER, "no-browser", "", "only print the address")                                                \
    X(ACCEPT_LOSS, "accept-loss", "",                                                                        \
      "go on without the logical slots and subscriptions that would be lost")                                \
    X(REVERT, "revert", "", "return to the old release, and discard all commits since the upgrade")          \
    X(FINISH, "finish", "", "delete the old data, and upgrade the standby that was kept")                    \
    BACKUP_OPTION_MAP(X)                                                                                     \
    SETUP_OPTION_MAP(X)
#define X(name, text, value, help) OPTION_##name,
enum option_id { OPTION_MAP(X) OPTION_NR };
#undef X
#define GLOBAL_OPTIONS (OPTION_VERSION + 1) /* The first ones are known to every command. */

enum { ENDPOINTS_MAX = 9, ARGUMENTS_MAX = 130 };

enum output { OUTPUT_TEXT, OUTPUT_JSON, OUTPUT_NONE /* For a part of a command whose output is JSON. */ };

struct cli {
    const char *options[OPTION_NR]; /* NULL: not given; "" for those without a value. */
    const char *arguments[ARGUMENTS_MAX];
    unsigned n_arguments;
    char only_cluster[64];   /* One of them, if it was left out. */
    char skipped_hooks[256]; /* Every --skip-hook, separated by commas. */
    /* From the options, the environment and ~/.config/pgregent.yaml, in this order. */
    unsigned n_endpoints;
    char endpoints[ENDPOINTS_MAX][80];
    char ca[192], cert[192], key[192];
    enum output output;
    bool is_declined;      /* Its input is a no. It may show its plan, but client_call() sends no change. */
    uint64_t timeout_ms;   /* For one answer; 0: as long as it may take. */
    void *curl;            /* client.c */
    bool learns_endpoints; /* They are from a file, which lacks the controllers that joined later. */
    unsigned endpoint;     /* The one that answered last. */
    /* Optional. Called every few seconds while an answer is awaited. True: the wait for it begins anew. */
    bool (*is_worked_on)(void *data);
    void *worked_on_data;
    const atomic_bool *is_cancelled; /* Another thread can end the calls with it; NULL: none does. */
};

/* settings.c: EXIT_DONE, or EXIT_USAGE after a message. */
int settings_load(struct cli *cli);

/* --- client.c: the API */

struct reply {
    int exit_code;
    int status;         /* HTTP; 0: no controller answered. */
    bool may_be_done;   /* A change was sent, and no answer came. */
    json_t *json;       /* Owned; NULL unless the answer was JSON. */
    char message[1152]; /* What went wrong: "10.0.0.11:7432: connection refused" */
    /* The other parts of that problem; each may be empty. */
    char reason_code[40], subject[64], detail[PHRASE_SIZE], hint[PHRASE_SIZE];
};

/* Borrows from @reply. */
struct problem reply_problem(const struct reply *reply);
/* Is this an error of the API, from release 0.1.0 or 0.2.0? */
bool lacks_reason_code(const json_t *refusal);

/* Ask the controllers in turn until one answers. @body NULL: GET, else POST. What may have been done is not
 * asked for again elsewhere. */
void client_call(struct cli *cli, const char *target, const char *body, struct reply *ret_reply);

/* Gets the next piece of a stream. false: close it. */
typedef bool (*stream_cb)(void *data, const char *bytes, size_t length);
/* Like a GET, but passes on the body as it comes. EXIT_DONE: a controller began to send it, and it has ended or
 * gone silent; the next call then starts with another controller. */
void client_stream(struct cli *cli, const char *target, stream_cb cb, void *data, struct reply *ret_reply);

/* Call it before the first thread starts. Each thread needs its own struct cli. */
void client_prepare_threads(void);
void client_close(struct cli *cli);
void reply_release(struct reply *reply);

/* Add "?name=value" or "&name=value" to @target; nothing where @value is NULL. */
void target_add(char *target, size_t size, const char *name, const char *value);
/* The same in milliseconds, which every release reads. */
void target_add_duration(char *target, size_t size, const char *name, const char *value);

/* The same call for commands that do nothing else about an error than tell it. @target is a format. */
int ask(struct cli *cli, json_t **ret_json, const char *body, const char *target, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for the status of @cluster, or of all if that is NULL, with old measurements repeated. */
int ask_afresh(struct cli *cli, const char *cluster, json_t **ret_json);

/* The file of --file, which may be standard input and can be read only once. The caller frees @ret_text. */
int read_specification(const struct cli *cli, char **ret_text);

/* POST it to @target. */
int ask_about_specification(struct cli *cli, json_t **ret_json, const char *text, const char *target);

/* "pgregent: " and the message on standard error, or the error as JSON. Returns its exit code. */
int tell_error(const struct cli *cli, const struct reply *reply);

/* --- output.c: text for people, with control characters escaped. Colours appear only on a terminal. */

enum color { COLOR_NONE, COLOR_BOLD, COLOR_GREEN, COLOR_YELLOW, COLOR_RED };

void say(const char *format, ...) __attribute__((format(printf, 1, 2)));
void say_in(FILE *out, enum color color, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Escapes only on a terminal: a file or a variable must get the same bytes. */
void say_exactly(const char *text);
/* Ends the current line with @text, and indents further lines. */
void say_lines(FILE *out, const char *text);
/* An indented line with the label of a hint. */
void say_hint(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Ends the current line with the message. The detail and the hint follow, each under its label. */
void say_parts(FILE *out, struct problem problem);
/* The same for a line that is itself indented to @column. */
void say_parts_at(FILE *out, int column, struct problem problem);
/* "warning: " and the parts. */
void say_problem(FILE *out, const char *level, struct problem problem);
/* "pgregent: " and the parts on standard error. Returns @code. */
int complain_of(enum exit_code code, struct problem problem);
/* The same with only a message. */
int complain(enum exit_code code, const char *format, ...) __attribute__((format(printf, 2, 3)));

void put_escaped(FILE *out, const char *text, bool keeps_lines);
void color_begin(FILE *out, enum color color);
void color_end(FILE *out, enum color color);
enum color level_color(const char *level);

void print_json(const json_t *json);
void print_json_as(const json_t *json, size_t flags);
/* With --output json the answer is the output; true: that has been done. */
bool print_answer(const struct cli *cli, const json_t *answer);
/* After a command has failed: its last complaint is the answer, unless it has printed another. Wrong usage is none. */
void print_complaint(const struct cli *cli);

/* --- table.c */

struct table;
struct table *table_new(const char *headings); /* "NODE ROLE LAG" */
/* The next cell, from left to right; the row ends after the last column. Empty text is shown as "-". */
void table_add(struct table *table, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The next cells, from the members @names of @object: "name epoch took_ms". A number named *_ms gets that unit. */
void table_add_members(struct table *table, const json_t *object, const char *names);
void table_color(struct table *table, enum color color); /* Of the last cell. */
/* Prints @before and the table, unless it has no rows; frees it. */
void table_print(struct table *table, const char *before);
/* All of that, for a table that has only members of the objects in @rows. */
void table_show(const char *before, const json_t *rows, const char *headings, const char *names);

/* Members of answers: "", 0 or false where there is none. */
const char *text_of(const json_t *object, const char *name);
int64_t number_of(const json_t *object, const char *name);
bool is_set(const json_t *object, const char *name);
/* The first object in @array whose member @name is @text; NULL: none. */
const json_t *find_by(const json_t *array, const char *name, const char *text);

/* --- confirm.c. The questions return EXIT_DONE, or EXIT_REFUSED after a message. */

/* Is standard input a pipe, a socket or a file that begins with the line "n" or "no"? Nothing is taken from it. */
bool input_says_no(void);
#define DECLINED                                                                                             \
    PROBLEM(.code = "not_confirmed", .message = "not confirmed; nothing was changed",                        \
            .detail = "Standard input begins with the answer no.")

/* Standard input is a terminal, and --yes was not given. */
bool is_interactive(const struct cli *cli);
/* If interactive, says what is about to happen and asks. A script goes on, unless it is declined. */
int confirm(const struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same for a step that deletes data or discards commits. Without a terminal only --yes lets it go on. */
int confirm_loss(const struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Asks even without a terminal. */
int ask_to_continue(void);
/* The same question, where a no is not an error. */
bool agrees_to_continue(void);

/* --- wait.c. The waits return an exit code, after a message unless it is EXIT_DONE. */

/* GOAL_SETTLED is GOAL_IDLE without the repairs that wait for a lost host. */
enum goal { GOAL_IDLE, GOAL_SETTLED, GOAL_STREAMING, GOAL_DRAINED, GOAL_FENCED };

/* @node is NULL for the first two, which are about the whole cluster. */
int wait_for_cluster(struct cli *cli, const char *cluster, const char *node, enum goal goal);
int wait_for_hook(struct cli *cli, const char *cluster, const char *name, const char *event);
/* Is @node stopped as the way back from a major upgrade? */
bool is_kept(const json_t *cluster, const json_t *node);
/* Unless --wait was given, says how to follow what has just started. */
void suggest_wait(const struct cli *cli, const char *cluster);

/* --- answers.c: pieces that several commands show */

/* The member "problem" of @object. An earlier release has only the joined text in the member @name. */
struct problem problem_beside(const json_t *object, const char *name);
/* A line with @label and the member @name, unless that is empty. */
void show_member(const json_t *object, const char *name, const char *label);
/* The warning with which the leader has accepted a change, if any. */
void show_remark(const json_t *answer);
struct shown_verdict {
    enum answer state;
    enum color color;
    char reason[4 * PHRASE_SIZE];
};
/* One of the "verdicts" of @cluster, also if its controller is too old to send them. */
struct shown_verdict read_verdict(const json_t *cluster, const char *subject);
/* @is_brief: without the detail and the hint of what stands in the way. */
void show_readiness(const json_t *cluster, bool is_brief);
void show_problem(FILE *out, const json_t *problem);
/* The problems that the dry run of a switchover has found. */
void show_impact(FILE *out, const json_t *dry_run);
/* "pg3: clone: copying, 1.2 GB of 4.0 GB (30%), 50.0 MB/s, 56 s left", if @node reports any. */
void show_progress(FILE *out, const json_t *node);
void say_size(FILE *out, const char *before, int64_t bytes);
/* backups.c: "2027-01-31 02:30:00 UTC" for a time of the API, and the line of `status` about @backups, if it is an object. */
#define SHOWN_TIME(text) PHRASE("%.10s %.8s UTC", (text), strlen(text) > 11 ? (text) + 11 : "")
void show_backups(const json_t *backups);
/* lost_slots.c, from the status of a @cluster. With a NULL @node, those of all standbys. */
void name_slots_of_standbys(const json_t *cluster, const char *node);
void name_slots_of_primary(const json_t *cluster, bool with_physical);
/* discarded.c. @omits_empty: say nothing of a node that had no commits beyond the fork. */
void show_discarded_writes(const json_t *recovery, bool omits_empty);
bool is_rewinding(const json_t *node);
bool controller_is_up(const json_t *controller);
bool primary_is_up(const json_t *cluster);

/* The prerequisites that are not met, with their fixes, and a summary; with --verbose, all of them. */
void show_findings(const struct cli *cli, const json_t *answer);
bool has_errors(const json_t *findings);

/* --- schedule.c */

/* The value of --at, which must lie after @now_ms. EXIT_DONE, or EXIT_USAGE after a message. */
int read_time(const char *text, int64_t now_ms, int64_t *ret_ms);
/* @target asks for the same switchover now. */
int schedule_switchover(struct cli *cli, const char *target);
/* --cancel. @command: "switchover" or "restart". */
int cancel_planned_work(struct cli *cli, const char *command);

/* --- Commands */

int run_status(struct cli *cli);
int run_history(struct cli *cli);
int run_events(struct cli *cli);
int run_explain(struct cli *cli);
int run_hooks(struct cli *cli);
int run_spec(struct cli *cli);
int run_check(struct cli *cli);
int run_apply(struct cli *cli);
int run_forget(struct cli *cli);
int run_switchover(struct cli *cli);
int run_failover(struct cli *cli);
int run_restart(struct cli *cli);
int run_stop(struct cli *cli);
int run_start(struct cli *cli);
int run_pause(struct cli *cli);
int run_resume(struct cli *cli);
int run_node(struct cli *cli);
int release_discarded_data(struct cli *cli, const char *cluster, const char *node);
int run_controller(struct cli *cli);
int run_tls(struct cli *cli);
int run_ui(struct cli *cli);
int run_upgrade(struct cli *cli);
int run_rotate_passwords(struct cli *cli);
int run_archive_acknowledge(struct cli *cli);

#endif
