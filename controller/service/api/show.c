/* Values that several answers contain. */
#include "base/clock.h"
#include "controller/service/api/internal.h"

json_t *show_text(const char *text, size_t size)
{
    return *text == '\0' ? json_null() : fields_encode_text(text, size);
}

json_t *show_lsn(uint64_t lsn)
{
    char text[LSN_TEXT_SIZE];
    return lsn == 0 ? json_null() : json_string(lsn_format(lsn, text, sizeof text));
}

json_t *show_time(int64_t wall_ms)
{
    char text[CLOCK_TEXT_SIZE];
    return wall_ms == 0 ? json_null() : json_string(clock_format(wall_ms, text, sizeof text));
}

const char *hook_state(const struct hook_result *hook)
{
    return hook->done ? "done" : hook->final ? "failed" : "retrying";
}

json_t *show_last_recovery(const struct record *record)
{
    const struct recovery *recovery = &record->recovery;
    return recovery->id == 0 ? json_null()
                             : json_pack("{s:I, s:s, s:s, s:b}", "id", (json_int_t)recovery->id, "kind",
                                         recovery_kind_names[recovery->kind], "step",
                                         step_names[recovery->step], "restart", recovery->restarts);
}
