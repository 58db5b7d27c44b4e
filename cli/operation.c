#include "cli/operation.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/reasons.h"

enum {
    POLL_MS = 200,
    SILENCE_MAX_MS = 30000, /* A new leader takes a second. */
    PATIENCE_MS = 3000,
};

void following_progress(struct following *following, const char *line)
{
    following->progress_ms = following->told_ms = clock_now_ms();
    if (line != NULL && following->cli->output == OUTPUT_TEXT) {
        following->reason[0] = '\0';
        say("%s\n", line);
        (void)fflush(stdout);
    }
}

void following_wait(struct following *following, const char *reason)
{
    if (following->cli->output == OUTPUT_TEXT && *reason != '\0' &&
        strncmp(reason, following->reason, sizeof following->reason - 1) != 0 &&
        clock_now_ms() - following->told_ms > PATIENCE_MS) {
        following->told_ms = clock_now_ms();
        say("  waiting: %s\n", text_format(following->reason, sizeof following->reason, "%s", reason));
        (void)fflush(stdout);
    }
}

bool following_has_stalled(const struct following *following, uint64_t patience_ms)
{
    return clock_now_ms() - following->progress_ms > patience_ms;
}

bool cluster_makes_progress(const json_t *cluster, uint64_t *positions)
{
    const uint64_t before = *positions;
    *positions = 1;
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        if (!is_set(node, "streaming") && !is_set(node, "delayed") &&
            strcmp(text_of(node, "name"), text_of(cluster, "primary")) != 0) {
            *positions = text_hash(*positions, text_of(node, "replay_lsn"));
        }
    }
    return *positions != before ||
           find_by(json_object_get(cluster, "problems"), "reason_code", REASON_STANDBY_STARTING) != NULL;
}

int follow_operation(struct following *following)
{
    const char *target =
        PHRASE("/v1/clusters/%s%s", following->cluster, following->path == NULL ? "" : following->path);
    uint64_t heard_ms = following->progress_ms = following->told_ms = clock_now_ms();
    for (;;) {
        struct reply reply;
        client_call(following->cli, target, NULL, &reply);
        int verdict =
            reply.exit_code == EXIT_DONE || reply.exit_code == EXIT_UNKNOWN || following->outlasts_errors
                ? following->look(following, reply.exit_code == EXIT_DONE ? reply.json : NULL)
                : tell_error(following->cli, &reply);
        if (verdict != UNHEARD) {
            heard_ms = clock_now_ms();
        } else if (clock_now_ms() - heard_ms > SILENCE_MAX_MS) {
            verdict =
                following->unheard == NULL
                    ? tell_error(following->cli, &reply)
                    : complain_of(EXIT_UNKNOWN,
                                  PROBLEM(.code = REASON_NO_LEADER,
                                          .message = PHRASE("no leader answers; %s", following->unheard),
                                          .hint = PHRASE("Run \"pgregent status %s\".", following->cluster)));
        }
        reply_release(&reply);
        if (verdict >= 0) {
            return verdict;
        }
        (void)usleep((following->poll_ms == 0 ? POLL_MS : following->poll_ms) * 1000);
    }
}
