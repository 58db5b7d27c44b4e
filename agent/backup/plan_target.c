/* Reads the operator's text for the target of a restore. */
#include <string.h>

#include "agent/backup/plan.h"
#include "agent/worker/local.h"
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
                                    "name:RESTORE_POINT or latest."));
}

/* The node's server reads it. If that is down, the usual forms still work. */
static void read_time(struct job *job, const char *text, struct plan *plan)
{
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
                                 " current_setting('pgregent.MDY_XXX5')",
                      text),
                  &err);
    if (result != NULL && strcmp(PQgetvalue(result, 0, 0), PQgetvalue(result, 0, 2)) != 0) {
        refuse_target(job, PHRASE("the time \"%s\" has no time zone", text), NULL);
    }
    if (result != NULL && strcmp(PQgetvalue(result, 0, 0), PQgetvalue(result, 0, 1)) != 0) {
        refuse_target(job, PHRASE("the date in \"%s\" depends on DateStyle", text), NULL);
    }
    (void)text_format(plan->value, sizeof plan->value, "%s",
                      result != NULL ? PQgetvalue(result, 0, 0) : text);
    if (!timestamp_parse(plan->value, &plan->time_ms)) {
        refuse_target(job, PHRASE("\"%s\" is not a time to restore to", text),
                      result == NULL ? err.message : NULL);
    }
    PQclear(result);
}

void plan_read_target(struct job *job, struct plan *plan)
{
    const char *text = json_text_at(job->arguments, "to");
    if (strlen(text) >= sizeof plan->value || strpbrk(text, "\r\n") != NULL ||
        strcmp(text, NAME_PREFIX) == 0) {
        refuse_target(job, "that is not a target to restore to", NULL);
    }
    plan->kind = strcmp(text, "latest") == 0      ? TARGET_LATEST
                 : starts_with(text, NAME_PREFIX) ? TARGET_NAME
                 : lsn_parse(text, &plan->lsn)    ? TARGET_LSN
                                                  : TARGET_TIME;
    (void)text_format(plan->value, sizeof plan->value, "%s",
                      text + (plan->kind == TARGET_NAME ? strlen(NAME_PREFIX) : 0));
    if (plan->kind == TARGET_TIME) {
        read_time(job, text, plan);
    }
}
