/* The hosts that pg_hba.conf admits one by one (cluster/admission.h). */
#include "base/clock.h"
#include "base/revoked.h"
#include "cluster/admission.h"
#include "cluster/reasons.h"
#include "controller/service/api/internal.h"

enum { FORMAT_NEEDED = 3 };

void view_admissions(struct exchange *exchange)
{
    const json_t *memo = read_memo(&exchange->api->source, exchange->cluster, ADMISSION_MEMO);
    answer_json(exchange, 200, json_pack("{s:o}", "hosts", admission_list(memo)));
}

static void on_saved(void *ctx, int code, struct problem answer)
{
    struct exchange *exchange = ctx;
    exchange->api->is_admitting = false;
    if (code != ERR_OK) {
        answer_problem(exchange, code, NULL, answer);
    } else if (exchange_has_cluster(exchange)) {
        view_admissions(exchange);
    }
}

static void admit(struct exchange *exchange, const char *address)
{
    const struct api_source *source = &exchange->api->source;
    json_t *memo = admission_add(read_memo(source, exchange->cluster, ADMISSION_MEMO), exchange->item,
                                 address, argument_is_true(exchange, "witness"), clock_wall_ms() / 1000);
    if (memo == NULL) {
        answer_problem(exchange, ERR_REFUSED, NULL,
                       PROBLEM(.code = "limit_reached",
                               .message = PHRASE("at most %d hosts can be admitted", ADMISSION_HOSTS_MAX),
                               .hint = "Remove those that are gone with \"pgregent node remove --force\"."));
        return;
    }
    exchange->api->is_admitting = true;
    source->save_memo(source->data, exchange->cluster, ADMISSION_MEMO, memo, on_saved, exchange);
}

void change_admission(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    struct raftlog_status raft;
    char address[HOST_SIZE];
    source->raft(source->data, &raft);
    if (!revoked_is_name(exchange->item)) {
        answer_error(exchange, ERR_INVALID, NULL, NULL, "expected a host's name of a-z, 0-9, _ and -");
    } else if (!admission_is_address(argument(exchange, "address", address, sizeof address))) {
        answer_error(exchange, ERR_INVALID, NULL, NULL, "address: expected one IP address");
    } else if (raft.group_format < FORMAT_NEEDED) {
        answer_problem(exchange, ERR_REFUSED, NULL,
                       PROBLEM(.code = "upgrade_incomplete",
                               .message = "a host cannot be admitted until all controllers are upgraded",
                               .hint = "Upgrade or start them, then check \"pgregent controller list\"."));
    } else if (exchange->api->is_admitting) { /* Its memo would be replaced by one without that host. */
        answer_problem(exchange, ERR_REFUSED, NULL,
                       PROBLEM(.code = REASON_REQUEST_RUNNING, .message = "another host is being admitted",
                               .hint = "Try again."));
    } else {
        admit(exchange, address);
    }
}
