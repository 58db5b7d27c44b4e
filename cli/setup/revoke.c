/* Revokes the certificates of a host that is removed, and restores them if the same host is added again. */
#include <string.h>

#include "base/clock.h"
#include "cli/setup/internal.h"

enum { PATIENCE_MS = 30000 };

int64_t api_revoked_until_s(struct cli *cli, const char *name)
{
    json_t *answer;
    return api_ask(cli, "/v1/revocations", NULL, &answer, NULL) == ERR_OK
               ? number_of(find_named(answer, "revocations", name), "issued_until")
               : 0;
}

int api_revoke(struct cli *cli, const char *name, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    json_t *answer;
    int rv, tries = 0;
    do { /* The controller that was just removed may have been the leader. */
        rv = api_ask(cli, text_printf("/v1/revocations/%s/add", name), "", &answer, err);
        tries++;
    } while (rv == ERR_UNKNOWN && pause_within(start_ms, PATIENCE_MS));
    if (rv == ERR_NOT_FOUND) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "controller_too_old",
                    .message = "the controllers run a release that cannot revoke certificates"));
    }
    /* An attempt whose answer was lost may have revoked the caller's own. */
    return tries > 1 && api_rejects(answer) ? ERR_OK : rv;
}

bool api_rejects(const json_t *answer)
{
    return strcmp(text_of(answer, "code"), error_name(ERR_REJECTED)) == 0;
}

int64_t find_revoked_agent(struct cli *cli, const char *cluster, const char *node, const char *address)
{
    int64_t until_s = api_revoked_until_s(cli, node);
    int64_t issued_s = until_s == 0 ? 0 : agent_issued_s(cli, cluster, node, address);
    return issued_s <= until_s ? issued_s : 0;
}

int api_restore(struct cli *cli, const char *name, int64_t issued_s, struct error *err)
{
    /* The host's other certificates may date from the second before. */
    return api_ask(cli,
                   text_printf("/v1/revocations/%s/restore?issued_since=%lld", name, (long long)issued_s - 1),
                   "", NULL, err);
}
