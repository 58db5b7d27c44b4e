/* `events --follow`: reads server-sent events, and prints them. */
#ifndef CLI_FOLLOW_H
#define CLI_FOLLOW_H

#include "cli/cli.h"

enum { EVENT_ID_SIZE = 64, EVENT_LINE_SIZE = 8192 };

struct follower {
    const struct cli *cli;
    char last_id[EVENT_ID_SIZE]; /* Of the last whole event or heartbeat; empty: none yet. */
    bool shows_states;           /* Each connection brings the state of all clusters, which is seldom news. */
    bool is_lost;                /* The user was told that no controller answers. */
    /* The event that is being read. */
    char id[EVENT_ID_SIZE], data[EVENT_LINE_SIZE], line[EVENT_LINE_SIZE];
    size_t line_length;
    bool is_too_long;
};

/* A new connection: drops the event that the last one left unfinished. */
void follower_restart(struct follower *follower);
/* A stream_cb for a struct follower. false: standard output is closed. */
bool follower_read(void *data, const char *bytes, size_t length);

int follow_events(struct cli *cli);

#endif
