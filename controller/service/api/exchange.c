/* What every handler needs of its exchange: the cluster, a request to the core, and the answer. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/timestamp.h"
#include "cluster/reasons.h"
#include "controller/service/api/internal.h"

const char no_leader_hint[] =
    "A majority of the controllers must be running. Run \"pgregent controller list\" to see which are down.";

/* --- Life. Answers of the source may come after the listener is gone: the last one turns out the light. */

void api_release(struct api *api)
{
    if (--api->n_open == 0) {
        feed_free(api->own_feed);
        free(api);
    }
}

uint64_t api_leaderless_ms(struct api *api)
{
    struct raftlog_status status;
    uint64_t now_ms = clock_now_ms();
    api->source.raft(api->source.data, &status);
    if (status.leader_id != 0) {
        api->leader_seen_ms = now_ms;
    }
    return now_ms - api->leader_seen_ms;
}

/* --- Answers. */

static void finish(struct exchange *exchange, int status, const char *body)
{
    exchange->done(exchange->ctx, status, body);
    api_release(exchange->api);
    json_decref(exchange->report);
    json_decref(exchange->body);
    json_decref(exchange->declaration);
    json_decref(exchange->settings_plan);
    free(exchange->spec);
    free(exchange);
}

void answer_text(struct exchange *exchange, int status, const char *text)
{
    finish(exchange, status, text);
}

void answer_json(struct exchange *exchange, int status, json_t *json)
{
    char *text = json == NULL ? NULL : json_dumps(json, JSON_COMPACT);
    json_decref(json);
    finish(exchange, text == NULL ? 500 : status, text == NULL ? "{\"code\":\"NOMEM\"}" : text);
    free(text);
}

static int http_status(int code)
{
    switch (code) {
    case ERR_OK: return 200;
    case ERR_INVALID: return 400;
    case ERR_REJECTED: return 403;
    case ERR_NOT_FOUND: return 404;
    case ERR_REFUSED: return 409;
    case ERR_NOT_LEADER:
    case ERR_UNREACHABLE: return 503;
    case ERR_TIMEOUT:
    case ERR_CANCELED:
    case ERR_DEPOSED:
    case ERR_UNKNOWN: return 504;
    default: return 500;
    }
}

void answer_problem(struct exchange *exchange, int code, const char *node, struct problem problem)
{
    answer_json(exchange, http_status(code), show_error(code, node, problem));
}

void answer_error(struct exchange *exchange, int code, const char *node, const char *hint, const char *format,
                  ...)
{
    char message[1024];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(message, sizeof message, format, args);
    va_end(args);
    answer_problem(exchange, code, node, PROBLEM(.subject = node, .message = message, .hint = hint));
}

void answer_reply(void *exchange, int code, struct problem answer)
{
    if (code == ERR_OK) {
        answer_text(exchange, 200, answer.message);
    } else {
        answer_problem(exchange, code, NULL, answer);
    }
}

bool take_time(struct exchange *exchange, int64_t *ret_ms)
{
    char at[NAME_SIZE];
    *ret_ms = 0;
    if (*argument(exchange, "at", at, sizeof at) == '\0' || (timestamp_parse(at, ret_ms) && *ret_ms > 0)) {
        return true;
    }
    answer_error(exchange, ERR_INVALID, NULL, "In a query string, write + as %2B.",
                 "at: expected a time with a zone, such as 2026-01-31T03:00:00Z, not \"%s\"", at);
    return false;
}

bool exchange_is_too_early(struct exchange *exchange, const char *of_what)
{
    const struct api_source *source = &exchange->api->source;
    struct raftlog_status status;
    source->raft(source->data, &status);
    if (!status.is_leader) {
        answer_problem(
            exchange, ERR_NOT_LEADER, NULL,
            PROBLEM(.code = REASON_NO_LEADER,
                    .message = PHRASE("there is no leader, and this controller does not know %s", of_what),
                    .hint = no_leader_hint));
    }
    return !status.is_leader;
}

const struct core *exchange_cluster(const struct exchange *exchange)
{
    return exchange->api->source.cluster(exchange->api->source.data, exchange->cluster);
}

bool exchange_has_cluster(struct exchange *exchange)
{
    const bool has = exchange_cluster(exchange) != NULL;
    if (!has && !exchange_is_too_early(exchange, exchange->cluster)) {
        answer_problem(exchange, ERR_NOT_FOUND, NULL,
                       PROBLEM(.code = "unknown_cluster",
                               .message = PHRASE("there is no cluster %s", exchange->cluster),
                               .hint = "Run \"pgregent status\" to list the clusters."));
    }
    return has;
}

void exchange_request(struct exchange *exchange, struct request *request, api_reply_cb done)
{
    (void)snprintf(request->cluster, sizeof request->cluster, "%s", exchange->cluster);
    (void)snprintf(request->operator_name, sizeof request->operator_name, "%s", exchange->call.caller);
    exchange->api->source.request(exchange->api->source.data, request, done, exchange);
}
