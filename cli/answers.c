/* The parts of the API's answers that several commands read or show. */
#include <string.h>

#include "base/problem_json.h"
#include "cli/cli.h"

bool controller_is_up(const json_t *controller)
{
    return is_set(controller, json_object_get(controller, "up") != NULL ? "up" : "connected");
}

bool primary_is_up(const json_t *cluster)
{
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        if (strcmp(text_of(node, "role"), "primary") == 0 && strcmp(text_of(node, "health"), "up") == 0) {
            return true;
        }
    }
    return false;
}

struct problem problem_beside(const json_t *object, const char *name)
{
    const json_t *parts = json_object_get(object, "problem");
    return json_is_object(parts) ? problem_decode(parts) : PROBLEM("", "", text_of(object, name), "", "");
}

struct shown_verdict read_verdict(const json_t *cluster, const char *subject)
{
    static const enum color colors[] = {COLOR_GREEN, COLOR_YELLOW, COLOR_RED, COLOR_YELLOW};
    json_t *given = json_object_get(cluster, "verdicts");
    json_t *verdicts = given != NULL ? json_incref(given) : verdicts_judge(cluster);
    const json_t *verdict = json_object_get(verdicts, subject);
    struct shown_verdict it = {.state = ANSWER_YES};
    while (it.state < ANSWER_UNKNOWN && strcmp(text_of(verdict, "state"), verdict_states[it.state]) != 0) {
        it.state++;
    }
    it.color = colors[it.state];
    (void)text_format(it.reason, sizeof it.reason, "%s", text_of(verdict, "reason"));
    json_decref(verdicts);
    return it;
}

void show_readiness(const json_t *cluster, bool is_brief)
{
    const struct shown_verdict it = read_verdict(cluster, "failover");
    /* One colour for the whole phrase, so that it can be searched for. */
    if (it.state == ANSWER_YES) { /* "yes, unless …" */
        say_in(stdout, it.color, "can fail over now: %s", it.reason);
        say("\n");
        return;
    }
    const struct problem obstacle =
        problem_decode(json_object_get(json_object_get(cluster, "failover_ready"), "problem"));
    say_in(stdout, it.color, "can fail over now: %s", verdict_states[it.state]);
    say("%s", *it.reason == '\0' ? "" : ": ");
    say_parts(stdout, is_brief || strcmp(obstacle.message, it.reason) != 0 ? PROBLEM(.message = it.reason)
                                                                           : obstacle);
}

void show_problem(FILE *out, const json_t *problem)
{
    say_problem(out, text_of(problem, "level"), problem_decode(problem));
}

void show_impact(FILE *out, const json_t *dry_run)
{
    JSON_EACH (problem, json_object_get(dry_run, "problems")) {
        show_problem(out, problem);
    }
}

void show_member(const json_t *object, const char *name, const char *label)
{
    if (*text_of(object, name) != '\0') {
        say("%-15s ", label);
        say_lines(stdout, text_of(object, name));
    }
}

void show_remark(const json_t *answer)
{
    const json_t *warning = json_object_get(answer, "warning");
    if (json_is_object(warning)) {
        say_problem(stderr, "warning", problem_decode(warning));
    } else if (warning == NULL && json_object_get(answer, "recovery") != NULL) {
        /* Release 0.2.0 has its warning, if any, inside the message. */
        say_in(stderr, COLOR_NONE, "the leader answers: %s\n", text_of(answer, "message"));
    }
}

bool is_rewinding(const json_t *node)
{
    return strcmp(text_of(json_object_get(node, "progress"), "phase"), "rewinding") == 0;
}

void say_size(FILE *out, const char *before, int64_t bytes)
{
    static const char *const units[] = {"kB", "MB", "GB", "TB"};
    double amount = (double)bytes / 1024;
    size_t unit = 0;
    for (; amount >= 1024 && unit + 1 < sizeof units / sizeof units[0]; unit++) {
        amount /= 1024;
    }
    say_in(out, COLOR_NONE, "%s%.1f %s", before, amount, units[unit]);
}

void show_progress(FILE *out, const json_t *node)
{
    const json_t *progress = json_object_get(node, "progress");
    const char *phase = text_of(progress, "phase");
    const int64_t bytes = number_of(progress, "bytes"), total = number_of(progress, "total_bytes");
    const long long left_s = number_of(progress, "remaining_seconds");
    /* The agent's last report can be older than the controllers' probes. */
    if (!json_is_object(progress) ||
        (is_set(node, "streaming") && strcmp(text_of(node, "duty"), "none") == 0)) {
        return;
    }
    /* The agent calls every rejoin a rewind, also one that only starts the server. */
    const char *operation = text_of(progress, "operation");
    operation = strcmp(operation, "rewind") == 0 && !is_rewinding(node) ? "rejoin" : operation;
    say_in(out, COLOR_NONE, "%s: %s: %s", text_of(node, "name"), operation,
           strcmp(phase, "checkpoint") == 0 ? "waiting for a checkpoint on its source" : phase);
    if (bytes > 0) {
        say_size(out, ", ", bytes);
    }
    if (bytes > 0 && total >= bytes) {
        say_size(out, " of ", total);
        say_in(out, COLOR_NONE, " (%d%%)", (int)(100.0 * (double)bytes / (double)total));
    }
    if (number_of(progress, "bytes_per_second") > 0) {
        say_size(out, ", ", number_of(progress, "bytes_per_second"));
        say_in(out, COLOR_NONE, "/s");
    }
    if (left_s > 0) {
        say_in(out, COLOR_NONE, ", %lld %s left", left_s < 120 ? left_s : left_s / 60,
               left_s < 120 ? "s" : "min");
    }
    static const char *const reasons[][2] = {
        {"diverged", "it has diverged, and a rewind moves the least data"},
        {"backup_is_faster", "from a backup, which spares the primary"},
        {"clone_is_faster", "faster than replaying the WAL since the last backup"},
        {"no_room", "from a backup, because a second copy does not fit"},
        {"no_backup", "pgregent has no backups"},
        {"backup_unusable", "no backup suits this repair; the agent's log says why"}};
    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        if (strcmp(text_of(progress, "reason"), reasons[i][0]) == 0) {
            say_in(out, COLOR_NONE, " (%s)", reasons[i][1]);
        }
    }
    say_in(out, COLOR_NONE, "\n");
}
