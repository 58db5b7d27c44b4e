#include "agent/wal/fork.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* One timeline of a history. All zeroes is before the first. */
struct span {
    uint32_t timeline;
    uint64_t begin, end; /* The last one ends at UINT64_MAX. */
    size_t offset;       /* Of the next line. */
};

static bool next_span(struct lineage lineage, struct span *span)
{
    char number[12], lsn[LSN_TEXT_SIZE];
    if (span->end == UINT64_MAX) {
        return false;
    }
    span->begin = span->end;
    while (lineage.history[span->offset] != '\0') {
        const char *line = lineage.history + span->offset;
        size_t length = strcspn(line, "\n");
        span->offset += length + strspn(line + length, "\n");
        if (sscanf(line, "%10[0-9]\t%17[0-9A-F/]", number, lsn) == 2 && lsn_parse(lsn, &span->end)) {
            span->timeline = (uint32_t)strtoul(number, NULL, 10);
            return true;
        }
    }
    span->timeline = lineage.timeline;
    span->end = UINT64_MAX;
    return true;
}

/* A node without a history file is taken to share the beginning of its timeline. */
struct fork fork_find(struct lineage node, struct lineage primary, bool is_namesake)
{
    struct fork fork = {.at.timeline = node.timeline};
    for (struct span own = {0}; next_span(node, &own);) {
        struct span theirs = {0};
        while (next_span(primary, &theirs) && theirs.timeline != own.timeline) {
        }
        bool is_other_promotion = own.begin != theirs.begin || (is_namesake && own.timeline == node.timeline);
        if (theirs.timeline != own.timeline || (own.begin != 0 && is_other_promotion)) {
            break;
        }
        uint64_t end = own.end < theirs.end ? own.end : theirs.end;
        fork.at = (struct position){own.timeline, end == UINT64_MAX ? 0 : end};
        fork.next_timeline = next_span(primary, &theirs) ? theirs.timeline : 0;
        fork.has_own_timeline = own.timeline != node.timeline;
    }
    return fork;
}

/* The first segment of a timeline begins with a copy of its parent's WAL. */
uint32_t lineage_timeline_before(struct lineage lineage, uint64_t lsn)
{
    struct span span = {0};
    while (next_span(lineage, &span) && span.end < lsn) {
    }
    return span.timeline;
}
