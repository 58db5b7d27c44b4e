/* `backup now`, `backup prove` and `backup list`. */
#include <string.h>

#include "base/clock.h"
#include "base/problem_json.h"
#include "cli/backup/internal.h"
#include "cli/operation.h"

enum { NEWS_EVERY_MS = 5000, SURVEY_MS = 30000 };

const char *tell_news(struct news *news, const json_t *task)
{
    const char *phase = PHRASE("%s: %s", text_of(task, "node"), text_of(task, "phase"));
    const char *line = number_of(task, "percent") > 0
                           ? PHRASE("%s, %lld%%", phase, (long long)number_of(task, "percent"))
                           : phase;
    if (*text_of(task, "phase") == '\0' || strcmp(line, news->told) == 0 ||
        (strcmp(phase, news->phase) == 0 && clock_now_ms() - news->told_ms < NEWS_EVERY_MS)) {
        return NULL;
    }
    news->told_ms = clock_now_ms();
    (void)text_format(news->phase, sizeof news->phase, "%s", phase);
    return text_format(news->told, sizeof news->told, "%s", line);
}

struct watch {
    struct following following;
    const char *task;
    int64_t after; /* Only a task with a higher id began after the request. */
    struct news news;
    json_t *backups;
};

static int look(struct following *following, json_t *cluster)
{
    struct watch *watch = (struct watch *)following;
    json_t *backups = json_object_get(cluster, "backups");
    const json_t *last = json_object_get(json_object_get(backups, "last"), watch->task),
                 *own = find_by(json_object_get(backups, "tasks"), "task", watch->task),
                 *running = own != NULL ? own : json_object_get(backups, "running");
    const bool is_survey = strcmp(watch->task, "survey") == 0;
    if (*text_of(cluster, "leader") == '\0') {
        return UNHEARD;
    }
    if (!json_is_object(backups)) {
        return complain_of(EXIT_FAILED,
                           PROBLEM(.code = "backups_not_set_up", .message = "the backups were turned off"));
    }
    if (number_of(last, "id") > watch->after || (is_survey && following_has_stalled(following, SURVEY_MS))) {
        const json_t *problem = json_object_get(last, "problem");
        watch->backups = json_incref(backups);
        if (*text_of(last, "remark") != '\0' && !json_is_object(problem)) {
            say_problem(
                stderr, "warning",
                PROBLEM(.message = "no standby could take the backup, so the primary did",
                        .detail = text_of(last, "remark"),
                        .hint =
                            "That is expected until a new primary has completed a checkpoint. Otherwise check that the standbys reach its port 7435, and have the same version of pgBackRest."));
        }
        if (*text_of(last, "warning") != '\0') {
            say_problem(stderr, "warning",
                        PROBLEM(.message = PHRASE("pgBackRest: %s", text_of(last, "warning"))));
        }
        JSON_EACH (it, strcmp(watch->task, "backup") == 0 ? json_object_get(cluster, "problems") : NULL) {
            if (strcmp(text_of(it, "reason_code"), "backup_bad_page") == 0 ||
                strcmp(text_of(it, "reason_code"), "backup_not_expired") == 0) {
                say_problem(stderr, "warning", problem_decode(it));
            }
        }
        return json_is_object(problem) && !is_survey ? complain_of(EXIT_FAILED, problem_decode(problem))
                                                     : EXIT_DONE;
    }
    const char *line = strcmp(text_of(running, "task"), watch->task) == 0 && !is_survey
                           ? tell_news(&watch->news, running)
                           : NULL;
    if (line != NULL) {
        following_progress(following, line);
    } else if (!is_survey) {
        following_wait(following, !json_is_object(running) || *text_of(backups, "waits_for") != '\0'
                                      ? text_of(backups, "waits_for")
                                  : strcmp(text_of(running, "task"), watch->task) == 0
                                      ? ""
                                      : PHRASE("an earlier task is running on %s", text_of(running, "node")));
    }
    return GOES_ON;
}

static int follow_task(struct cli *cli, const char *task, const json_t *answer, json_t **ret_backups)
{
    struct watch watch = {.following = {.cli = cli,
                                        .cluster = cli->arguments[0],
                                        .look = look,
                                        .unheard = "the next one continues"},
                          .task = task,
                          .after = number_of(answer, "after")};
    const int exit_code = follow_operation(&watch.following);
    *ret_backups = watch.backups;
    return exit_code;
}

int run_task(struct cli *cli, const char *task, json_t **ret_backups)
{
    json_t *answer = NULL;
    *ret_backups = NULL;
    int exit_code = ask(cli, &answer, "", "/v1/clusters/%s/backups/run?task=%s%s", cli->arguments[0], task,
                        cli->options[OPTION_FULL] != NULL ? "&full=true" : "");
    exit_code = exit_code == EXIT_DONE ? follow_task(cli, task, answer, ret_backups) : exit_code;
    json_decref(answer);
    return exit_code;
}

static int run_and_tell(struct cli *cli, const char *task, const char *outcome)
{
    json_t *backups;
    const int exit_code = run_task(cli, task, &backups);
    if (exit_code == EXIT_DONE && !print_answer(cli, backups)) {
        say("%s %s\n", text_of(json_object_get(json_object_get(backups, "last"), task), "node"), outcome);
        show_backups(backups);
    }
    json_decref(backups);
    return exit_code;
}

int run_backup_now(struct cli *cli)
{
    return run_and_tell(cli, "backup", "has taken a backup");
}

int run_backup_prove(struct cli *cli)
{
    return run_and_tell(cli, "proof",
                        "has restored the newest backup, replayed the archive, and read all data");
}

/* --- list */

static void add_size(struct table *table, int64_t bytes)
{
    const bool is_large = bytes >= INT64_C(1) << 30;
    table_add(table, "%.1f %s", (double)bytes / (is_large ? 1 << 30 : 1 << 20), is_large ? "GB" : "MB");
}

static void show_list(const json_t *backups, const json_t *list)
{
    struct table *table = table_new("BACKUP TYPE FINISHED TIMELINE SIZE STORED REMARK");
    const json_t *survey = json_object_get(json_object_get(backups, "last"), "survey"),
                 *failure = json_object_get(survey, "problem");
    say("repository: %s, stanza %s, %skeeps %s\n", text_of(backups, "location"), text_of(backups, "stanza"),
        is_set(backups, "encrypted") ? "encrypted, " : "", text_of(backups, "retention"));
    if (*text_of(backups, "branch") != '\0') {
        say("branch: %s\n", text_of(backups, "branch"));
    }
    if (*text_of(survey, "time") != '\0' && !json_is_object(failure)) {
        say("last read: %s\n", SHOWN_TIME(text_of(survey, "time")));
    }
    show_backups(backups);
    if (*text_of(backups, "gap") != '\0') {
        say("the archive lacks %s, so earlier backups reach only up to there\n", text_of(backups, "gap"));
    }
    JSON_EACH (backup, list) {
        table_add_members(table, backup, "label type");
        table_add(table, "%s", SHOWN_TIME(text_of(backup, "finished")));
        table_add_members(table, backup, "timeline");
        add_size(table, number_of(backup, "size_bytes"));
        add_size(table, number_of(backup, "stored_bytes"));
        table_add(table, "%s",
                  is_set(backup, "usable")          ? ""
                  : is_set(backup, "has_bad_pages") ? "has a bad page"
                  : is_set(backup, "is_earlier")    ? "of an earlier release or history"
                  : is_set(backup, "is_damaged")    ? "is damaged"
                                                    : "does not reach the present");
    }
    table_print(table, "\n");
    (void)fflush(stdout);
    if (json_is_object(failure)) {
        say_problem(stderr, "warning", problem_decode(failure));
    }
}

int run_backup_list(struct cli *cli)
{
    json_t *cluster = NULL, *list = NULL;
    struct reply reply = {0};
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    json_t *backups = json_incref(json_object_get(cluster, "backups"));
    if (exit_code == EXIT_DONE && !json_is_object(backups)) {
        const json_t *lost =
            find_by(json_object_get(cluster, "problems"), "reason_code", "backups_not_set_up");
        exit_code = complain_of(EXIT_REFUSED, lost != NULL
                                                  ? problem_decode(lost)
                                                  : PROBLEM(.code = "backups_not_set_up",
                                                            .message = "the cluster has no backup repository",
                                                            .hint = "Run \"pgregent backup setup --repo\"."));
    }
    const json_t *running = json_object_get(backups, "running");
    if (exit_code == EXIT_DONE && *text_of(cluster, "leader") != '\0' &&
        (json_object_get(backups, "tasks") != NULL || !json_is_object(running) ||
         strcmp(text_of(running, "task"), "survey") == 0)) {
        client_call(cli, PHRASE("/v1/clusters/%s/backups/run?task=survey", cli->arguments[0]), "", &reply);
    }
    if (reply.json != NULL && reply.exit_code == EXIT_DONE) {
        json_decref(backups);
        exit_code = follow_task(cli, "survey", reply.json, &backups);
    }
    exit_code = exit_code == EXIT_DONE ? ask(cli, &list, NULL, "/v1/clusters/%s/backups", cli->arguments[0])
                                       : exit_code;
    if (exit_code == EXIT_DONE && json_object_set(backups, "list", list) == 0 &&
        !print_answer(cli, backups)) {
        show_list(backups, list);
    }
    reply_release(&reply);
    json_decref(list);
    json_decref(backups);
    json_decref(cluster);
    return exit_code;
}
