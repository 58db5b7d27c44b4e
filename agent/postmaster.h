/* What postmaster.pid, postmaster.opts and /proc say about the server in a data directory. */
#ifndef AGENT_POSTMASTER_H
#define AGENT_POSTMASTER_H

#include <sys/types.h>

#include "agent/config.h"
#include "agent/files.h"

/* The file may be left over from a server that was killed. Missing lines are 0 or empty. */
struct postmaster {
    pid_t pid;
    uint64_t started_s;
    uint32_t port;
    char socket_dir[PATH_SIZE_MAX];
    char address[HOST_SIZE]; /* The first of listen_addresses. */
    char status[16];         /* "starting", "ready", "standby" or "stopping" */
};

void postmaster_parse(const char *text, struct postmaster *ret_postmaster);

/* Reads the file, and returns whether that process runs in @data. */
bool postmaster_read(const char *data, struct postmaster *ret_postmaster);

/* Has pg_upgrade started it? Its shutdown would wait for a session of the agent. */
#define TEMPORARY_PORT "50432"
bool postmaster_is_temporary(const struct postmaster *postmaster);

/* Where it can be reached from this host, preferably its Unix socket. A temporary one cannot. */
const char *postmaster_host(const struct postmaster *postmaster, const char *data, char ret_host[PATH_MAX]);

bool process_is_postgres(pid_t pid);
bool process_runs_in(pid_t pid, const char *data); /* As part of a server: an operator's shell is not. */

/* @parent points to a pid_t, as processes_find() needs it. */
bool process_is_child(pid_t pid, const void *parent);

enum { PROCESSES_MAX = 4096 }; /* A server may have more, so a search for certain ones has to filter. */

struct processes {
    size_t n;
    pid_t pids[PROCESSES_MAX];
};

size_t processes_find(bool (*matches)(pid_t pid, const void *data), const void *data, struct processes *ret);

/* Includes the orphans of a postmaster that was killed. */
size_t processes_of_server(const char *data, struct processes *ret);

/* With the options that follow it, this one is left out when the server is started again. */
#define DIAGNOSIS_OPTION "pgregent.asks=why"

/* Adds the options in the text of a postmaster.opts, except -D. */
void options_parse(const char *text, struct names *options);

/* @words ends with NULL, or is NULL. */
void options_add(struct names *options, const char *const *words);

/* Adds the options that the server was last started with, by whomever, with the configured file and @data. */
void options_add_last(const struct agent_config *config, const char *data, struct names *options);

/* The value of config_file among @options, or NULL. */
const char *options_config_file(const struct names *options);

#endif
