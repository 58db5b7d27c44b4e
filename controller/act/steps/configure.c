#include "controller/act/steps/configure.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/mutant.h"
#include "base/pg_knock.h"
#include "controller/act/steps/checkpointer.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/notes.h"

/* How settings of a node are changed: one ALTER SYSTEM each (1 ms, and none where the file says so already),
 * one reload for all. A reload that was asked for proves nothing, so two things are seen afterwards.
 *
 * The postmaster forks a process for a new connection. pg_reload_conf() has sent SIGHUP when it returns, and the
 * postmaster deals with that before it accepts a later connection: up to PostgreSQL 15 in the handler, which runs
 * before select() returns, and from 16 on in ServerLoop(), ahead of each accept. It reads the files and signals all its
 * children in one go. So every process has the new settings by now, or a signal to read them. A login would add nothing
 * to that but most of its cost, so the first byte from that process will do.
 *
 * And the claimed session, which reads the same files on that signal before its next statement, shows the values.
 *
 * Only one thing does not show there: commits wait from when the checkpointer has read a list, and it may be busy. After an
 * empty one this takes a proof, also on a standby, which might be promoted next (R2, R13). Until that is done the
 * list has a space in front of it, which means nothing to PostgreSQL. So whoever finds a list without one may rely on it,
 * however the last command ended. */

void want(struct action *action, enum setting setting, const char *value)
{
    struct setting_value *it = &action->notes->settings[setting];
    int length = snprintf(it->wanted, sizeof it->wanted, "%s", value);
    assert((size_t)length < sizeof it->wanted);
    it->is_wanted = true;
    it->is_reset = false;
}

void want_reset(struct action *action, enum setting setting)
{
    struct setting_value *it = &action->notes->settings[setting];
    it->is_wanted = it->is_reset = it->is_ours;
}

void want_back(struct action *action, enum setting setting, const char *ours)
{
    struct setting_value *it = &action->notes->settings[setting];
    it->is_wanted = it->is_reset = it->is_ours && strcmp(it->value, ours) == 0;
}

/* There is no such file: a session that loads it ends. */
const char fence_library[] = "pgregent_fenced";

void want_logins(struct action *action)
{
    want_back(action, SETTING_SESSION_PRELOAD_LIBRARIES, fence_library);
}

void want_unfenced(struct action *action)
{
    want_logins(action);
    want_back(action, SETTING_DEFAULT_TRANSACTION_READ_ONLY, "on");
}

void want_parked(struct action *action, enum parking parking)
{
    char conninfo[CONNINFO_SIZE];
    want(action, SETTING_PRIMARY_CONNINFO,
         conninfo_park(&action->record, NULL, action->notes->settings[SETTING_PRIMARY_CONNINFO].value,
                       parking, conninfo, sizeof conninfo));
}

void want_detached(struct action *action)
{
    want_parked(action, PARK_DETACHED);
}

static bool is_in_files(const struct setting_value *it)
{
    if (!it->is_wanted) {
        return true;
    }
    /* Where no file names it, an empty setting is empty. */
    return it->is_reset ? !it->is_ours
                        : (it->is_set || it->wanted[0] == '\0') && strcmp(it->value, it->wanted) == 0;
}

bool settings_need_writing(const struct action *action)
{
    bool differ = false;
    for (unsigned i = 0; i < SETTING_NR; i++) {
        differ |= !is_in_files(&action->notes->settings[i]);
    }
    return differ;
}

void settings_show_changes(const struct action *action, FILE *out)
{
    for (unsigned i = 0; i < SETTING_NR; i++) {
        const struct setting_value *it = &action->notes->settings[i];
        char quote = i == SETTING_PRIMARY_CONNINFO ? '"' : '\'', shown[CONNINFO_SIZE];
        if (is_in_files(it)) {
            continue;
        }
        (void)fprintf(out, "%s", setting_names[i]);
        if (it->is_set) {
            (void)fprintf(out, " from %c%.700s%c", quote,
                          i == SETTING_PRIMARY_CONNINFO ? conninfo_show(it->value, shown, sizeof shown)
                                                        : it->value,
                          quote);
        }
        if (it->is_reset) {
            (void)fprintf(out, " to what postgresql.conf says\n");
        } else {
            (void)fprintf(out, " to %c%.700s%c\n", quote,
                          i == SETTING_PRIMARY_CONNINFO ? conninfo_hide(it->wanted, shown, sizeof shown)
                                                        : it->wanted,
                          quote);
        }
    }
}

/* The lowest is written first. A command may end between any two statements, and anybody's reload puts in force what it has
 * written. Others take the list, which tells of a fence, and the name in primary_conninfo for the whole change: these come
 * after the rest. And a name is never there without the stamp (R8) and the slot (R9) that it was given with. */
static unsigned turn_of(const struct action *action, enum setting setting)
{
    enum { GIVEN, ANY, LIST, NAME, TAKEN_AWAY };
    const struct setting_value *it = &action->notes->settings[setting];
    if (setting == SETTING_STAMP || setting == SETTING_PRIMARY_SLOT_NAME) {
        return it->is_reset || it->wanted[0] == '\0' ? TAKEN_AWAY : GIVEN;
    }
    return setting == SETTING_PRIMARY_CONNINFO            ? NAME
           : setting == SETTING_SYNCHRONOUS_STANDBY_NAMES ? LIST
                                                          : ANY;
}

/* The next ALTER SYSTEM, of which none may share a transaction; false: the files are right. */
static bool write_next(struct action *action, int next)
{
    unsigned i = SETTING_NR;
    for (unsigned other = 0; other < SETTING_NR; other++) {
        if (!is_in_files(&action->notes->settings[other]) &&
            (i == SETTING_NR || turn_of(action, other) < turn_of(action, i))) {
            i = other;
        }
    }
    if (i == SETTING_NR) {
        return false;
    }
    struct setting_value *it = &action->notes->settings[i];
    struct pg_session *session = action->server->session;
    if (it->is_reset) {
        action_ask(action, session, next, "ALTER SYSTEM RESET %s", setting_names[i]);
        it->is_ours = false;
        return true;
    }
    char literal[2 * CONNINFO_SIZE + 4];
    bool fits = pg_literal_format(it->wanted, literal, sizeof literal);
    assert(fits);
    action_ask(action, session, next, "ALTER SYSTEM SET %s = %s", setting_names[i], literal);
    (void)memcpy(it->value, it->wanted, sizeof it->value);
    it->is_set = it->is_ours = true;
    return true;
}

/* Whether the session goes by the files as we left them. Some settings may differ for our own role. */
static bool is_in_force(const struct action *action)
{
    for (unsigned i = 0; i < SETTING_NR; i++) {
        const struct setting_value *it = &action->notes->settings[i];
        bool is_by_role = i == SETTING_STAMP || i == SETTING_DEFAULT_TRANSACTION_READ_ONLY ||
                          i == SETTING_SESSION_PRELOAD_LIBRARIES;
        if (it->is_wanted && !it->is_reset && !is_by_role &&
            strcmp(action_text(action, 0, (int)i + 1), it->wanted) != 0) {
            return false;
        }
    }
    return action_true(action, 0, 0);
}

/* The checkpointer may still go by the empty list that was there before. */
static bool is_unread(const char *list)
{
    return list[0] == '\0' || list[0] == ' ';
}

void run_write(struct action *action, int step)
{
    enum { START, WRITE, RELOADED };
    const struct setting_value *list = &action->notes->settings[SETTING_SYNCHRONOUS_STANDBY_NAMES];
    char stamp[STAMP_SIZE];
    switch (step) {
    case START:
        if (!action->notes->settings[SETTING_STAMP].is_wanted && action->command.kind != COMMAND_RELEASE) {
            want(action, SETTING_STAMP, action_stamp(action, stamp, sizeof stamp));
        }
        if (list->is_wanted && !list->is_reset && !is_unread(list->wanted) &&
            (is_unread(list->value) || action->command.was_empty) && !action->notes->is_list_read) {
            if (list->value[0] != ' ') {
                errand_close(&action->server->errand); /* It was asked about an earlier list. */
            }
            char text[CONNINFO_SIZE + 1];
            (void)snprintf(text, sizeof text, " %s", list->wanted);
            want(action, SETTING_SYNCHRONOUS_STANDBY_NAMES, text);
        }
        action_go(action, WRITE);
        return;
    case WRITE:
        if (!write_next(action, WRITE)) {
            action_ask(action, action->server->session, RELOADED,
                       "SELECT extract(epoch FROM clock_timestamp()), pg_reload_conf()");
        }
        return;
    case RELOADED:
        (void)snprintf(action->notes->reloaded, sizeof action->notes->reloaded, "%s",
                       action_text(action, 0, 0));
        action_return(action);
        return;
    default: return;
    }
}

static void on_knocked(void *data, const struct error *err)
{
    action_arrived(data, err);
}

/* The postmaster has forked a process since this began. Where a knock fails, a login shows the same, or says why not. */
static void run_await_fork(struct action *action, int step)
{
    enum { START, LOG_IN, DONE, KNOCK_MS = 500 };
    const struct pg_session *session = action->server->session;
    switch (step) {
    case START:
        if (session != NULL &&
            pg_knock(action->executor->options.loop, session, KNOCK_MS, on_knocked, action) == ERR_OK) {
            action_rescue(action, LOG_IN);
            action_expect(action, DONE);
        } else {
            action_go(action, LOG_IN);
        }
        return;
    case LOG_IN: action_open(action, action->spec, DONE); return;
    case DONE: action_return(action); return;
    default: return;
    }
}

void run_configure(struct action *action, int step)
{
    enum { START, FORK, ASK, SEEN, READ };
    const struct setting_value *list = &action->notes->settings[SETTING_SYNCHRONOUS_STANDBY_NAMES];
    switch (step) {
    case START: action_call(action, run_write, FORK); return;
    case FORK: action_call(action, run_await_fork, ASK); return;
    case ASK:
#define X(name, text) ", current_setting('" text "')"
        action_ask(action, action->server->session, SEEN,
                   "SELECT extract(epoch FROM pg_conf_load_time()) >= %s" SETTING_MAP(X),
                   action->notes->reloaded);
#undef X
        return;
    case SEEN:
        if (!is_in_force(action)) {
            action_wait(action, POLL_MS, ASK, "its new settings are not in force after a reload");
            return;
        }
        for (unsigned i = 0; i < SETTING_NR; i++) {
            action->notes->settings[i].is_wanted = false;
        }
        /* A failover needs the proof only of its candidate, whose INSTALL finds the space. */
        if (!list->is_ours || list->value[0] != ' ' || action->command.kind == COMMAND_FREEZE ||
            action->command.kind == COMMAND_FORWARD) {
            action_return(action);
        } else if (MUTANT("r2-show-believed")) {
            action_go(action, READ);
        } else {
            action_call(action, run_prove_list_read, READ);
        }
        return;
    case READ:
        action->notes->is_list_read = true;
        want(action, SETTING_SYNCHRONOUS_STANDBY_NAMES, list->value + 1);
        action_call(action, run_write, FORK);
        return;
    default: return;
    }
}
