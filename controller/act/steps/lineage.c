#include "controller/act/steps/lineage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controller/act/steps/notes.h"

/* A server knows its timelines better than our record, which knows those that began while the cluster was
 * ours. */

unsigned history_parse(const char *text, uint32_t newest, struct timeline *ret_timelines, unsigned max)
{
    unsigned n = 0;
    for (const char *line = text; *line != '\0'; line += strcspn(line, "\n")) {
        line += strspn(line, "\n");
        struct timeline timeline = {.number = newest};
        char lsn[LSN_TEXT_SIZE];
        if (sscanf(line, "%" SCNu32 " %19s", &timeline.parent, lsn) != 2 ||
            !lsn_parse(lsn, &timeline.switch_lsn)) {
            continue; /* A comment, or the end. */
        }
        if (n == max) {
            n--;
            (void)memmove(ret_timelines, ret_timelines + 1, n * sizeof timeline);
        }
        if (n > 0) {
            ret_timelines[n - 1].number = timeline.parent;
        }
        ret_timelines[n++] = timeline;
    }
    return n;
}

void run_lineage(struct action *action, int step)
{
    enum { START, IDENTIFIED, READ, UNKNOWN };
    struct record *record = &action->record;
    switch (step) {
    case START: action_ask(action, action_source(action), IDENTIFIED, "IDENTIFY_SYSTEM"); return;
    case IDENTIFIED:
        action->notes->timeline = (uint32_t)strtoul(action_text(action, 0, 1), NULL, 10);
        action->notes->end = action_lsn(action, 0, 2);
        record->n_timelines = 0;
        if (action->notes->timeline > 1) {
            action_rescue(action, UNKNOWN);
            action_ask(action, action_source(action), READ, "TIMELINE_HISTORY %" PRIu32,
                       action->notes->timeline);
        } else {
            action_return(action);
        }
        return;
    case READ:
        record->n_timelines = history_parse(action_text(action, 0, 1), action->notes->timeline,
                                            record->timelines, TIMELINES_MAX);
        action_return(action);
        return;
    case UNKNOWN:
        /* undefined_file: after a restore from a backup it may be missing. */
        if (strcmp(action->error.sqlstate, "58P01") == 0) {
            action_return(action);
        } else {
            action_fail_again(action);
        }
        return;
    default: return;
    }
}
