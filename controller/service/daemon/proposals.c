#include "controller/service/daemon/proposals.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "controller/core/schema.h"

enum { PROPOSE_AGAIN_MS = 20, WITHHELD_LOG_MS = 60000 };

/* An entry, or a batch of them, on its way through the log. */
struct proposal {
    struct raftlog_submit submit;
    struct proposals *proposals;
    char cluster[NAME_SIZE];
    uint64_t command_id;
    int err; /* For one that could not even be submitted. */
    uv_timer_t later;
};

static void on_proposed(struct raftlog_submit *submit, int err)
{
    struct proposal *proposal = submit->data;
    struct core *core = clusters_find(proposal->proposals->clusters, proposal->cluster);
    if (core != NULL) {
        clusters_feed(proposal->proposals->clusters, core,
                      &(struct event){.kind = EVENT_DONE, .id = proposal->command_id, .code = err});
    }
    free(proposal);
}

static void on_later_closed(uv_handle_t *handle)
{
    struct proposal *proposal = handle->data;
    on_proposed(&proposal->submit, proposal->err);
}

static void on_later(uv_timer_t *timer)
{
    uv_close((uv_handle_t *)timer, on_later_closed);
}

/* The last line of defence for older followers: whatever the core decides, no entry exceeds the group's format. */
static bool fits_format(struct proposals *proposals, const struct entry *entry)
{
    const char *name;
    unsigned needed = fields_format(&entry_schema, entry, &name);
    if (needed == 1 || needed <= proposals->clusters->format) {
        return true;
    }
    if (proposals->withheld_ms == 0 || clock_now_ms() - proposals->withheld_ms >= WITHHELD_LOG_MS) {
        proposals->withheld_ms = clock_now_ms();
        log_error("entry.withheld",
                  "cluster=%s kind=%s msg=\"cannot record a decision: %s needs format %u, which not all "
                  "controllers support; finish upgrading them\"",
                  entry->cluster, entry_names[entry->kind], name, needed);
    }
    return false;
}

static int submit_entries(struct proposal *proposal, const struct core *core, const struct commands *commands)
{
    char *texts[1 + FURTHER_ENTRIES_MAX];
    struct raftlog_command contents[1 + FURTHER_ENTRIES_MAX];
    struct entry entry;
    const unsigned n = 1 + commands->n_further;
    const int64_t time_ms = clock_wall_ms();
    bool fits = true;
    for (unsigned i = 0; i < n; i++) {
        commands_entry(commands, i, &entry);
        entry.time_ms = time_ms;
        texts[i] = fields_to_text(&entry_schema, &entry);
        if (texts[i] == NULL) {
            abort(); /* Out of memory: another controller goes on. */
        }
        contents[i] = (struct raftlog_command){.bytes = texts[i], .length = strlen(texts[i])};
        log_debug("entry.proposed", "cluster=%s kind=%s epoch=%u row=%u", core->cluster,
                  entry_names[entry.kind], core->record.epoch, entry.row);
        fits = fits && fits_format(proposal->proposals, &entry);
    }
    struct raftlog *raftlog = proposal->proposals->membership->raftlog;
    int rv = fits ? raftlog_submit_all(raftlog, &proposal->submit, contents, n, on_proposed) : ERR_REFUSED;
    for (unsigned i = 0; i < n; i++) {
        free(texts[i]);
    }
    return rv;
}

void proposals_submit(struct proposals *proposals, const struct core *core, const struct command *command,
                      const struct commands *commands)
{
    struct proposal *proposal = calloc(1, sizeof *proposal);
    if (proposal == NULL) {
        abort(); /* Out of memory: another controller goes on. */
    }
    proposal->proposals = proposals;
    proposal->command_id = command->id;
    proposal->submit.data = proposal;
    (void)snprintf(proposal->cluster, sizeof proposal->cluster, "%s", core->cluster);
    proposal->err = submit_entries(proposal, core, commands);
    if (proposal->err != ERR_OK) {
        /* The core must not be called while it is being obeyed; and while leadership is handed over it would
         * propose the same again at once, a thousand times a second. */
        (void)uv_timer_init(proposals->loop, &proposal->later);
        proposal->later.data = proposal;
        (void)uv_timer_start(&proposal->later, on_later, PROPOSE_AGAIN_MS, 0);
    }
}
