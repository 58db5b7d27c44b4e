/* A copy of the configuration with other declared settings, for the node's own PostgreSQL to judge. The server need not
 * run, and reads none of it. A worker has one at a time. */
#ifndef AGENT_STAGING_H
#define AGENT_STAGING_H

#include "agent/declared.h"
#include "agent/worker/program.h"

struct staging {
    const struct declared_paths *paths;
    struct declared_paths
        copies;               /* Each beside its original, since it may name other files relative to that. */
    char directory[PATH_MAX]; /* Stands in for the data directory. */
    char config_option[PATH_MAX], data_option[PATH_MAX];
    const char *options[5]; /* For server_show_with(). */
    int lock;
};

/* @altered has changes to postgresql.auto.conf, as for local_alter(). */
void staging_open(struct job *job, const struct declared_paths *paths, const json_t *settings,
                  json_t *altered, struct staging *ret_staging);
void staging_close(struct staging *staging);

/* True, with PostgreSQL's words, if the server would not start or not load the rules. Errors in pg_ident.conf keep
 * no server from starting, and count only with @needs_ident. It uses the copy up, so it comes last. */
bool staging_find_fault(struct job *job, const struct staging *staging, const json_t *settings,
                        bool needs_ident, char ret_fault[PHRASE_SIZE]);

#endif
