/* Warns before a certificate from the operator's own CA expires. It judges the chain that the server presents, as clients
 * do, so it also finds an issuer that ends first and a new file that was not reloaded. The agents report our own. */
#include "base/clock.h"
#include "base/validity.h"
#include "controller/diagnosis/check/inspection.h"

void check_server_certificate(struct action *action)
{
    char end[CLOCK_TEXT_SIZE];
    bool is_own = false;
    const int64_t now_ms = clock_wall_ms();
    const int64_t end_ms = validity_find_overdue(pg_session_tls(action->look), now_ms, &is_own);
    if (end_ms != 0) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "server_certificate_expiring"),
                        action->command.node, "%s %s at %s",
                        is_own ? "its certificate" : "a CA in the chain of its certificate",
                        end_ms <= now_ms ? "expired" : "expires", clock_format(end_ms, end, sizeof end)),
            "Renew it in ssl_cert_file%s, and reload PostgreSQL. Clients that verify the server cannot connect after that date.",
            is_own ? "" : " or ssl_ca_file and on the clients");
    }
}
