/* Planned work: rolling restarts and scheduled switchovers. */
#include <stdio.h>
#include <string.h>

#include "base/timestamp.h"
#include "controller/service/api/internal.h"

static void on_restart_answered(void *ctx, int code, struct problem answer)
{
    if (code == ERR_OK) {
        answer_text(ctx, 200, answer.message); /* The reconciler answers in JSON. */
    } else {
        answer_problem(ctx, code, NULL, answer);
    }
}

void change_restart(struct exchange *exchange)
{
    struct request request = {.kind = REQUEST_RESTART,
                              .cancels = exchange->route->what == MAINTENANCE_CANCEL,
                              .pending_only = argument_is_true(exchange, "pending"),
                              .flag = argument_is_true(exchange, "dry_run")};
    (void)argument(exchange, "node", request.node, sizeof request.node);
    (void)argument(exchange, "plan", request.text, sizeof request.text);
    exchange_request(exchange, &request, on_restart_answered);
}

static void on_scheduled(void *ctx, int code, struct problem answer)
{
    if (code == ERR_OK) {
        answer_json(ctx, 200,
                    json_pack("{s:o, s:n, s:o}", "message",
                              fields_encode_text(answer.message, strlen(answer.message) + 1), "recovery",
                              "warning", api_show_warning(answer)));
    } else {
        answer_problem(ctx, code, NULL, answer);
    }
}

void schedule_switchover(struct exchange *exchange, const struct request *switchover, const char *at)
{
    struct request request = {.kind = REQUEST_SCHEDULE, .schedule.deadline_ms = switchover->duration_ms};
    /* A time of zero would cancel. */
    if (!timestamp_parse(at, &request.schedule.at_ms) || request.schedule.at_ms <= 0) {
        answer_error(exchange, ERR_INVALID, NULL, "In a query string, write + as %2B.",
                     "at: expected a time with a zone, such as 2026-01-31T03:00:00Z, not \"%s\"", at);
    } else if (switchover->flag) {
        answer_error(exchange, ERR_INVALID, NULL, NULL, "at cannot be combined with dry_run");
    } else {
        (void)memcpy(request.schedule.node, switchover->node, NAME_SIZE);
        (void)memcpy(request.schedule.skip_hooks, switchover->skip_hooks, TEXT_SIZE);
        exchange_request(exchange, &request, on_scheduled);
    }
}

void change_cancel_switchover(struct exchange *exchange)
{
    struct request request = {.kind = REQUEST_SCHEDULE};
    exchange_request(exchange, &request, on_scheduled);
}
