/* Ids make a wiped disk harmless. Founders are numbered by their place in the list; everybody else draws a
 * number when it starts for the first time, and is added to the group under that. So whoever lost its record
 * comes back as a stranger, and the votes of the one it was cannot be given twice. */
#include "raftlog/bootstrap.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/address.h"

#define FIRST_DRAWN_ID (1u << 16)

/* The entry that makes this the group. */
static void put_group(struct history *history, const struct group *group, uint64_t term)
{
    size_t length;
    unsigned char *bytes = group_encode(group, &length);
    struct history_entry entry = {
        .term = term, .type = HISTORY_MEMBERS, .length = (uint32_t)length, .bytes = bytes};
    bool readable = history_put(history, history_last(history) + 1, &entry);
    assert(readable);
    free(bytes);
}

/* The same first entry on every founder. */
static int found(const struct raftlog_options *options, struct vote *vote, struct history *history,
                 struct error *err)
{
    struct group group = {0};
    char host[sizeof group.members[0].member.peer];
    uint16_t port;
    if (options->n_members == 0 || options->n_members > RAFTLOG_MEMBERS_MAX) {
        return error_set(err, ERR_INVALID, "a group has 1 to %d controllers", RAFTLOG_MEMBERS_MAX);
    }
    for (; group.n < options->n_members; group.n++) {
        struct group_member *m = &group.members[group.n];
        *m = (struct group_member){.member = options->members[group.n], .voter = true};
        m->member.id = group.n + 1;
        if (!address_parse(m->member.peer, host, sizeof host, &port)) {
            return error_set(err, ERR_INVALID, "%s: \"%s\": expected host:port", m->member.name,
                             m->member.peer);
        }
        if (strcmp(m->member.name, options->self.name) == 0) {
            vote->id = m->member.id;
        }
    }
    if (vote->id == 0) {
        return error_set(err, ERR_INVALID, "%s is not in the list of controllers", options->self.name);
    }
    vote->term = 1;
    put_group(history, &group, vote->term);
    return ERR_OK;
}

/* Whatever this one has counts as committed, and nobody else is asked. In a new term: the old one may have
 * had a leader. */
static void recover(const struct raftlog_options *options, struct vote *vote, struct history *history)
{
    /* It may have moved since. */
    struct group group = {.n = 1, .members = {{.member = options->self, .voter = true}}};
    group.members[0].member.id = vote->id;
    vote->term++;
    vote->vote = vote->id;
    put_group(history, &group, vote->term);
    if (options->first_command != NULL) {
        struct history_entry entry = {.term = vote->term,
                                      .type = HISTORY_COMMAND,
                                      .length = (uint32_t)strlen(options->first_command),
                                      .bytes = (unsigned char *)options->first_command};
        (void)history_put(history, history_last(history) + 1, &entry);
    }
}

static int draw_id(struct vote *vote, struct error *err)
{
    while (vote->id < FIRST_DRAWN_ID) {
        if (getrandom(&vote->id, sizeof vote->id, 0) != sizeof vote->id) {
            return error_set(err, ERR_IO, "generating a controller id: %s", strerror(errno));
        }
    }
    return ERR_OK;
}

int bootstrap_open(const struct raftlog_options *options, struct store **ret_store, struct vote *ret_vote,
                   struct history *ret_history, struct error *err)
{
    const char *name = options->self.name;
    int rv = store_open(options->directory, ret_store, ret_vote, ret_history, err);
    if (rv == ERR_DAMAGED) {
        char what[sizeof err->message];
        (void)snprintf(what, sizeof what, "%s", err == NULL ? "" : err->message);
        return error_set(
            err, rv,
            "%.200s. This data_dir cannot be used. Remove the controller from the group (pgregent "
            "controller remove %s), empty the directory, start it without --bootstrap, and add it again "
            "(pgregent controller add %s)",
            what, name, name);
    }
    if (rv != ERR_OK) {
        return rv;
    }
    /* Nobody has heard of it: no term, so no vote and no entry either. */
    bool blank = ret_vote->term == 0;
    bool create = true;
    if (options->bootstrap && !blank) {
        rv = error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "already_initialized",
                    .message = PHRASE("%s is already initialized: start pgregentd without --bootstrap",
                                      options->directory)));
    } else if (options->bootstrap) {
        ret_vote->id = 0;
        rv = found(options, ret_vote, ret_history, err);
    } else if (options->recover && blank) {
        rv = error_set(err, ERR_REFUSED,
                       "%s: there is no record to recover; run --recover on a controller that was a member",
                       options->directory);
    } else if (options->recover) {
        recover(options, ret_vote, ret_history);
    } else if (ret_vote->id == 0) {
        rv = draw_id(ret_vote, err);
    } else {
        create = false;
    }
    if (rv == ERR_OK && create) {
        rv = store_create(*ret_store, ret_vote, ret_history, err);
    }
    if (rv != ERR_OK) {
        history_release(ret_history);
        store_close(*ret_store, NULL);
    }
    return rv;
}
