/* What is wrong, as data. Programs act on the code and the subject. The other parts are for people, in the style of
 * PostgreSQL's messages, and may be reworded. */
#ifndef BASE_PROBLEM_H
#define BASE_PROBLEM_H

#include <stddef.h>

#include "base/text.h"

/* It borrows its texts. A part that is missing is NULL or "". */
struct problem {
    const char *code; /* Stable, and listed in docs/reference/problems.md: "standby_down". */
    const char
        *subject; /* The name of the node, controller, frontend, hook or slot that the code is about. */
    const char *message; /* "standby pg3 is down" */
    const char *detail;  /* The facts, in sentences. */
    const char *hint;    /* What to do. */
};

#define PROBLEM(...) ((struct problem){__VA_ARGS__})

/* A copy that outlives those texts. All zeroes is no problem. */
struct kept_problem {
    char code[40], subject[64], message[PHRASE_SIZE], detail[PHRASE_SIZE], hint[PHRASE_SIZE];
};

/* @problem may borrow from @kept. */
void problem_keep(struct kept_problem *kept, struct problem problem);
struct problem problem_borrow(const struct kept_problem *kept);

/* "MESSAGE DETAIL: … HINT: …", for a released field that holds a single text. Nothing takes that apart again. */
char *problem_join(struct problem problem, char *ret_text, size_t size);

#endif
