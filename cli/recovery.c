#include "cli/recovery.h"

#include <string.h>

#include "cli/cli.h"
#include "cluster/nocancel.h"

/* A restart of the primary is recorded as a switchover that turns back, and a restore as a failover. */
const char *recovery_kind(const json_t *recovery)
{
    return is_set(recovery, "restart")   ? "restart"
           : is_set(recovery, "restore") ? "restore"
           : is_set(recovery, "upgrade") ? "upgrade"
                                         : text_of(recovery, "kind");
}

const char *recovery_step_meaning(const json_t *recovery, const char *step)
{
    static const struct {
        const char *step, *meaning, *in_place;
    } steps[] = {
        {"begun", "started", "return to the same primary started"},
        {"revoked", "standbys detached", "standbys detached"},
        {"chosen", "new primary chosen", "same primary kept"},
        {"promoting", "promotion requested", "primary being put back in service"},
        {"promoted", "new primary promoted", "primary runs"},
        {"committed", "writes accepted again", "writes accepted again"},
        {"closed", "finished", "finished"},
    };
    const bool is_in_place = is_set(recovery, "restart") || is_set(recovery, "rolled_back");
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        if (strcmp(steps[i].step, step) == 0) {
            return is_in_place ? steps[i].in_place : steps[i].meaning;
        }
    }
    return step;
}

static const json_t *find_resumption(const json_t *recovery)
{
    return find_by(json_object_get(recovery, "steps"), "step", "committed");
}

const char *recovery_outage(const json_t *recovery, char ret_text[PHRASE_SIZE])
{
    const json_t *resumed = find_resumption(recovery),
                 *stopped = json_object_get(recovery, "writes_stopped_ms");
    if (resumed == NULL) {
        return strcmp(text_of(recovery, "step"), "closed") == 0 ? "unknown" : "until now";
    }
    /* Without the member, the time in which the failure was detected is missing. */
    const bool is_bound = json_is_integer(stopped);
    const long long tenths =
        is_bound ? (json_integer_value(stopped) + 99) / 100 : number_of(resumed, "after_ms") / 100;
    return text_format(ret_text, PHRASE_SIZE, "at %s %lld.%lld s", is_bound ? "most" : "least", tenths / 10,
                       tenths % 10);
}

const char *recovery_loss(const json_t *recovery)
{
    if (is_set(recovery, "restore")) {
        return "all after the target";
    }
    if (is_set(recovery, "accept_loss")) {
        return "possibly some (forced)";
    }
    if (is_set(recovery, "asynchronous") || *text_of(recovery, "loss") != '\0') {
        return "possibly some (asynchronous)";
    }
    if (strcmp(text_of(recovery, "doubt"), "restored_primary") == 0) {
        return "possibly some (the old primary was restored, and served before that was noticed)";
    }
    if (*text_of(recovery, "doubt") != '\0') {
        return "possibly some (sessions without " NOCANCEL_NAME " could cancel their wait for a standby)";
    }
    return find_resumption(recovery) != NULL || is_set(recovery, "over") ? "none" : "none so far";
}
