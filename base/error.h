/* Errors: one code for the program to act on, one message for a person to read. */
#ifndef BASE_ERROR_H
#define BASE_ERROR_H

#include <stdarg.h>

#include "base/problem.h"

/* name, text. Foreign codes (errno, uv, SQLSTATE, OpenSSL) are mapped to these where they enter. */
#define ERROR_MAP(X)                                                                                         \
    X(OK, "success")                                                                                         \
    X(NOMEM, "out of memory")                                                                                \
    X(CANCELED, "operation canceled")                                                                        \
    X(TIMEOUT, "deadline passed")                                                                            \
    X(UNREACHABLE, "could not reach the peer")                                                               \
    X(REJECTED, "rejected by the peer")                                                                      \
    X(INVALID, "invalid input")                                                                              \
    X(IO, "input/output error")                                                                              \
    X(DAMAGED, "data on disk is damaged")                                                                    \
    X(NOT_LEADER, "not the leader")                                                                          \
    X(UNKNOWN, "outcome unknown")                                                                            \
    X(REFUSED, "refused: unsafe or a precondition is missing")                                               \
    X(NOT_FOUND, "not found")                                                                                \
    X(DEPOSED, "a newer leader was elected")                                                                 \
    X(NOT_LISTENING, "nobody listens at the address")                                                        \
    X(CLOSED, "connection closed by the peer")

#define X(name, text) ERR_##name,
enum error_code { ERROR_MAP(X) ERR_NR };
#undef X

/* Owned by the caller, untouched on success. */
struct error {
    int code;          /* enum error_code */
    char sqlstate[6];  /* As PostgreSQL sent it; empty where there is none. */
    char message[512]; /* "probing pg2: connecting to 10.0.1.2:5432: connection refused" */
    /* The other parts of a problem. Only error_report() fills them. */
    char reason_code[40], subject[64], detail[PHRASE_SIZE], hint[PHRASE_SIZE];
};

const char *error_name(int code);
const char *error_text(int code);

/* Write @code and a message; @err may be NULL. Returns @code, so that callers can `return error_set(…)`. */
int error_set(struct error *err, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* The same with all parts: `return error_report(err, ERR_REFUSED, PROBLEM(.code = …, .message = …, .hint = …))`.
 * @problem may borrow from @err. */
int error_report(struct error *err, int code, struct problem problem);
/* Borrows from @err. */
struct problem error_problem(const struct error *err);

/* Put what was being done in front of the message: "probing pg2: " + "connection
 * refused". Returns err->code. */
int error_wrap(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
