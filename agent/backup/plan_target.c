/* Reads the operator's text for the target of a restore. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "agent/backup/plan.h"
#include "agent/worker/local.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/timestamp.h"

/* Whether the value is the same under another setting shows whether the text leaves anything open. */
#define READ_TIME_SQL(zone, order)                                                                           \
    "SET LOCAL TimeZone = '" zone "'; SET LOCAL DateStyle = 'ISO, " order "';"                               \
    "SELECT set_config('pgregent." order "_" zone                                                            \
    "', to_char($t$%1$s$t$::text::timestamptz AT TIME ZONE 'UTC',"                                           \
    " 'YYYY-MM-DD HH24:MI:SS.US+00'), true);"

static _Noreturn void refuse_target(struct job *job, const char *message, const char *detail)
{
    job_refuse(job, PROBLEM(.code = "target_invalid", .message = message, .detail = detail,
                            .hint = "Give a time with its zone, such as '2027-01-31 14:05:00+01', an LSN, "
                                    "name:RESTORE_POINT or latest. A backup's label goes to --backup."));
}

static void refuse_if_doubtful(struct job *job, const char *text, enum timestamp_result result)
{
    if (timestamp_explain(result) != NULL) {
        job_refuse(job, PROBLEM(.code = "target_invalid",
                                .message = PHRASE("the time \"%s\" %s", text, timestamp_explain(result)),
                                .hint = TIMESTAMP_HINT));
    }
}

/* PostgreSQL guesses what a zone means. So each word of @text that may be one is read again, after the date and time that
 * PostgreSQL has found. Leaves @us alone if there is no such word. */
static void read_zone(struct job *job, const char *text, const char *shown, int64_t *us)
{
    static const char others[] = " jan feb mar apr may jun jul aug sep oct nov dec am pm t j ";
    for (const char *at = text; *at != '\0';) {
        char start[4] = "";
        size_t letters = 0;
        for (; isalpha((unsigned char)at[letters]); letters++) {
            text_append(start, sizeof start, "%c", tolower((unsigned char)at[letters]));
        }
        if (letters == 0 || strstr(others, PHRASE(" %s ", start)) != NULL) {
            at += letters + (letters == 0);
            continue;
        }
        int64_t found;
        const int length = (int)strcspn(at, " ,)");
        const enum timestamp_result result = timestamp_read(PHRASE("%s %.*s", shown, length, at), &found);
        refuse_if_doubtful(job, text, result);
        *us = result == TIMESTAMP_OK ? found : *us;
        at += length;
    }
}

/* For the less usual forms, such as the output of date(1). A time must mean the same in both orders of day and month,
 * and in two zones: UTC, and the POSIX zone XXX5, which needs no zone file. */
static int64_t ask_server(struct job *job, const char *text)
{
    int64_t us;
    struct error err = {.message = "it has a dollar sign"};
    PGresult *result =
        strchr(text, '$') != NULL
            ? NULL
            : local_try(
                  job,
                  TEXT(
                      READ_TIME_SQL("UTC", "MDY") READ_TIME_SQL("UTC", "DMY") READ_TIME_SQL(
                          "XXX5",
                          "MDY") "SELECT current_setting('pgregent.MDY_UTC'), current_setting('pgregent.DMY_UTC'),"
                                 " current_setting('pgregent.MDY_XXX5'), $t$%1$s$t$::text::timestamp",
                      text),
                  &err);
    if (result == NULL || timestamp_read(PQgetvalue(result, 0, 0), &us) != TIMESTAMP_OK) {
        refuse_target(job, PHRASE("\"%s\" is not a time to restore to", text),
                      result == NULL ? err.message : NULL);
    }
    if (strcmp(PQgetvalue(result, 0, 0), PQgetvalue(result, 0, 2)) != 0) {
        refuse_if_doubtful(job, text, TIMESTAMP_NO_ZONE);
    }
    if (strcmp(PQgetvalue(result, 0, 0), PQgetvalue(result, 0, 1)) != 0) {
        refuse_target(job, PHRASE("the date in \"%s\" depends on DateStyle", text), NULL);
    }
    read_zone(job, text, PQgetvalue(result, 0, 3), &us);
    PQclear(result);
    return us;
}

static void read_time(struct job *job, const char *text, struct plan *plan)
{
    char utc[CLOCK_TEXT_SIZE];
    int64_t us = 0;
    const enum timestamp_result result = timestamp_read(text, &us);
    refuse_if_doubtful(job, text, result);
    us = result == TIMESTAMP_OK ? us : ask_server(job, text);
    plan->time_ms = us / 1000;
    (void)clock_format(plan->time_ms, utc, sizeof utc);
    (void)text_format(plan->value, sizeof plan->value, "%.10s %.8s.%06d+00", utc, utc + 11,
                      (int)(us % 1000000));
}

void plan_read_target(struct job *job, struct plan *plan)
{
    const char *given = json_text_at(job->arguments, "to");
    char *text = TEXT("%s", given + strspn(given, " \t"));
    const bool is_name =
        strncasecmp(text, NAME_PREFIX, strlen(NAME_PREFIX)) == 0; /* It may end in a blank. */
    for (size_t end = strlen(text); !is_name && end > 0 && isspace((unsigned char)text[end - 1]); end--) {
        text[end - 1] = '\0';
    }
    if (strlen(text) >= sizeof plan->value || strpbrk(text, "\r\n") != NULL ||
        strcasecmp(text, NAME_PREFIX) == 0) {
        refuse_target(job, "that is not a target to restore to", NULL);
    }
    plan->kind = strcasecmp(text, "latest") == 0 ? TARGET_LATEST
                 : is_name                       ? TARGET_NAME
                 : lsn_parse(text, &plan->lsn)   ? TARGET_LSN
                                                 : TARGET_TIME;
    (void)text_format(plan->value, sizeof plan->value, "%s",
                      plan->kind == TARGET_LATEST ? "latest" : text + (is_name ? strlen(NAME_PREFIX) : 0));
    if (plan->kind == TARGET_TIME) {
        read_time(job, text, plan);
    }
}
