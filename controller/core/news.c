#include <stdarg.h>
#include <stdio.h>

#include "controller/core/internal.h"

/* What a person should hear of, for the `notify` hooks: what is noted in the record, and whatever waits in vain. */

enum {
    /* Nothing that ends well by itself is waited for so long. */
    VAIN_MS = 10000,
};

void news_tell(struct core *core, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(core->news_text, sizeof core->news_text, format, args);
    va_end(args);
    core->news++;
}

void news_of_waiting(struct core *core)
{
    const struct record *record = &core->record;
    /* A pause is known, unless the primary fails meanwhile. */
    bool is_known = record->paused && !view_is_dead(core, record->primary);
    uint32_t row = !core_is_waiting(core) || is_known ? 0 : core->reason_row;
    if (row != core->waiting_row) {
        core->waiting_row = row;
        core->waiting_since_ms = core->now_ms;
        core->waiting_is_told = false;
    } else if (row != 0 && !core->waiting_is_told && core->now_ms - core->waiting_since_ms >= VAIN_MS) {
        core->waiting_is_told = true;
        news_tell(core, "%s", core->reason);
    }
}

/* Several changes may come in one run of the hooks: they read the present state. */
bool news_notify(struct core *core, struct commands *out)
{
    if (core->news != 0) {
        (void)task_hooks(core, out, HOOK_NOTIFY, core->news);
    }
    return false;
}
