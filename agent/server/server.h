/* Stops, starts and fences the server, through its systemd unit or pg_ctl. */
#ifndef AGENT_SERVER_H
#define AGENT_SERVER_H

#include "agent/worker/program.h"

/* Shutdowns (shutdown.c). Both end every process of the server. A fast one becomes immediate if it makes no
 * progress within a share of its budget. An archiver that is in the middle of a file may finish it (archiver.h). */
void server_stop_fast(struct job *job, uint64_t budget_ms);
void server_stop_immediately(struct job *job);

/* A shutdown before a repair, which archives no further file. It is immediate if @budget_ms is 0. */
void server_stop_patiently(struct job *job, uint64_t budget_ms);

/* Only by signals, without telling systemd. */
void server_end_processes(struct job *job);

/* For a stopped server that is about to start as a standby: see archive_disown(). */
void server_disown_wal(struct job *job);

/* Keeps the stopped server from acknowledging a commit when it is started. */
void server_write_fence(struct job *job);

void verb_demote(struct job *job);
void verb_fence(struct job *job);

/* Looks for a moment. The result has "progress": the checkpointer has made some. */
void verb_watch_checkpoint(struct job *job);

/* Waits for a running `demote`. The result has "delivered": one of this epoch has sent all WAL to the standbys, and the
 * server has not started since. */
void verb_confirm_demote(struct job *job);

/* Startups (startup.c). They fail the job if the unit was stopped on purpose. */
enum start_outcome {
    START_READY,
    START_FAILED,        /* The cause may pass. */
    START_SET_TOO_LOW,   /* A standby's setting is below its primary's. No clone fixes that. */
    START_NOT_RECOVERED, /* Recovery fails, and nothing proves that its files are the cause. */
    START_UNRECOVERABLE, /* Recovery fails on its files. */
};

/* Waits until the server accepts connections. Otherwise @ret_reason has PostgreSQL's explanation. */
enum start_outcome server_start_once(struct job *job, struct kept_problem *ret_reason);

/* The server ended as soon as it was started. Starts it once more to hear why, wherever it logs and whatever its
 * lc_messages. */
enum start_outcome server_diagnose(struct job *job, struct kept_problem *ret_reason);

void server_start_without_waiting(struct job *job);

/* Startups that roll back the settings on trial if those fail (rollback.c). The second fails the job unless the server
 * accepts connections. */
enum start_outcome server_try_start(struct job *job, struct kept_problem *ret_reason);
void server_start(struct job *job);

/* Before the start of a standby (closed_port.c). The barrier keeps its port closed until the agent's next order, which
 * could come after the first clients. */
void server_close_port(const struct agent_config *config);

/* Runs `postgres FIRST… OPTIONS… LAST…` with the server's last options (show.c). Both lists end with NULL. */
int server_run_postgres(struct job *job, const char *const *first, const char *const *last,
                        struct program *ret_program);

/* What the configuration files say. NULL if they have an error, which is then in ret_program->output. */
const char *server_show(struct job *job, const char *name, struct program *ret_program);
/* The same with further options, which may be NULL. */
const char *server_show_with(struct job *job, const char *name, const char *const *options,
                             struct program *ret_program);

#endif
