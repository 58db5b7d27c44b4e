/* Runs another program from a worker, without a shell, and waits for it. */
#ifndef AGENT_PROGRAM_H
#define AGENT_PROGRAM_H

#include "agent/worker/job.h"

enum { PROGRAM_STOPPED = -1 };

struct program {
    const char *const *arguments; /* The first is the program; without a slash it is looked up in PATH. */
    const char *password;         /* For PGPASSWORD, since every user can read a command line. May be NULL. */
    bool starts_server;           /* Its children are meant to outlive the worker. */
    bool is_apart;                /* It runs beside the holder of the lock, which must not end it. */
    int output_fd;                /* Unless 0, standard output goes there. */
    bool has_no_deadline;         /* Otherwise the job fails at its deadline. */
    void *data;
    /* Optional. True: the line was used, and is left out of @output. */
    bool (*on_line)(struct job *job, void *data, const char *line);
    /* Optional; asked many times a second. True kills the program. */
    bool (*should_stop)(struct job *job, void *data);

    char output[8192]; /* The end of standard output and error, without the last line break. */
};

/* The exit code, 128 + a signal's number, 127 if it cannot be executed, or PROGRAM_STOPPED. */
int program_run(struct job *job, struct program *program);

/* Kills the programs that a worker has left behind, with their children: pg_basebackup has one that streams WAL
 * for ever. Only for the holder of the lock. */
void program_end_leftovers(struct job *job);
/* The same for the processes that have "NAME=VALUE" in their environment. */
void program_end_marked(struct job *job, const char *marker);

/* What follows the first @label in a program's output or a file of /proc; 0 if there is none. */
uint64_t number_after(const char *text, const char *label);

/* Reads "  1024/4096 kB (25%)…", as pg_basebackup and pg_rewind print it. */
bool progress_parse(const char *line, uint64_t *ret_bytes, uint64_t *ret_total_bytes);

#endif
