#include <stdio.h>

#include "controller/core/internal.h"
#include "tests/sim/moves.h"

/* Prints what was reached, or else what was not, and counts it. */
static unsigned print(const char *what, const char *name, uint64_t count, bool reached)
{
    if ((count > 0) != reached) {
        return 0;
    }
    (void)(reached ? printf(" %s-%s:%llu", what, name, (unsigned long long)count)
                   : printf(" %s-%s", what, name));
    return 1;
}

static unsigned print_all(const struct marks *marks, bool reached)
{
    unsigned n = 0;
    for (unsigned table = 0; table < TABLES; table++) {
        for (const struct row *row = core_tables[table]; row->decide != NULL; row++) {
            char number[12];
            (void)snprintf(number, sizeof number, "%u", row->number);
            n += print("row", number, marks->rows[row->number], reached);
        }
    }
    for (unsigned move = 0; move_name(move) != NULL; move++) {
        n += print("move", move_name(move), marks->moves[move], reached);
    }
    for (unsigned kind = REQUEST_NONE + 1; kind < REQUEST_RESTART;
         kind++) { /* The rest is for reconcilers. */
        n += print("refused", request_names[kind], marks->refusals[kind], reached);
    }
    for (unsigned kind = COMMAND_PROPOSE + 1; kind < COMMAND_REPLY; kind++) {
        n += print("failed", command_names[kind], marks->failures[kind], reached);
    }
    n += print("routes", "checked", marks->routes_checked, reached);
    n += print("log", "batched", marks->batched, reached);
    n += print("checkpoint", "skipped", marks->skipped_checkpoints, reached);
    n += print("restored primary", "replaced", marks->restored_primaries_replaced, reached);
    n += print("restored primary", "kept", marks->restored_primaries_kept, reached);
    n += print("replay", "skipped", marks->skipped_replays, reached);
    n += print("demote", "confirmed", marks->confirmed_demotes, reached);
    return n + print("log", "torn", marks->torn_logs, reached);
}

unsigned marks_print(const struct marks *marks)
{
    (void)printf("reached:");
    (void)print_all(marks, true);
    (void)printf("\nnever reached:");
    unsigned missing = print_all(marks, false);
    (void)printf("%s\n", missing == 0 ? " none" : "");
    return missing;
}
