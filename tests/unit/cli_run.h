/* Runs the real `pgregent` against the API of an api_world. */
#ifndef TESTS_CLI_RUN_H
#define TESTS_CLI_RUN_H

#include "api_world.h"

enum { EXIT_DONE, EXIT_FAILED, EXIT_USAGE, EXIT_REFUSED, EXIT_UNKNOWN, EXIT_ANY /* Of these. */ };

struct captured {
    uv_pipe_t pipe;
    char text[32768];
    size_t length;
};

struct run {
    uv_process_t process;
    uv_pipe_t in;
    struct captured out, err;
    unsigned n_open; /* Streams and the process. */
    int64_t exit_code;
    bool is_done;
};

extern struct run run; /* The last one. */

/* Runs `pgregent` with @arguments, split at spaces, and checks its exit code. @who names the certificate. */
void pgregent_as(struct world *world, const char *who, const char *input, int exit_code,
                 const char *arguments);
void pgregent(struct world *world, int exit_code, const char *arguments);

/* The same with the descriptor @input as its standard input. */
void pgregent_reading(struct world *world, int input, int exit_code, const char *arguments);

/* The same on a terminal, where @input is typed. All output is in run.out. @variable may be NULL. */
void pgregent_on_terminal(struct world *world, const char *variable, const char *input, int exit_code,
                          const char *arguments);

void expect_text(const char *stream, const char *expected);

#endif
