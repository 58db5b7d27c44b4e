/* Planned work: rolling restarts and scheduled switchovers. */
#include <string.h>

#include "controller/service/api/internal.h"

void change_restart(struct exchange *exchange)
{
    struct request request = {.kind = REQUEST_RESTART,
                              .cancels = exchange->route->what == MAINTENANCE_CANCEL,
                              .pending_only = argument_is_true(exchange, "pending"),
                              .flag = argument_is_true(exchange, "dry_run")};
    (void)argument(exchange, "node", request.node, sizeof request.node);
    (void)argument(exchange, "plan", request.text, sizeof request.text);
    exchange_request(exchange, &request, answer_reply);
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

void schedule_switchover(struct exchange *exchange, const struct request *switchover, int64_t at_ms)
{
    struct request request = {.kind = REQUEST_SCHEDULE,
                              .schedule = {.at_ms = at_ms, .deadline_ms = switchover->duration_ms}};
    if (switchover->flag) {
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
