/* Warns before a certificate from the operator's own CA expires. It judges the chain that the server presents, as clients
 * do, so it also finds an issuer that ends first and a new file that was not reloaded. The agents report our own. */
#include <openssl/ssl.h>

#include "base/clock.h"
#include "base/tls.h"
#include "base/validity.h"
#include "controller/diagnosis/check/inspection.h"

enum { WARNING_S = 30 * 86400, WARNING_SHARE = 4 };

/* A short-lived certificate is usually renewed when a third of its time is left. */
static bool is_overdue(const struct tls_identity *it, int64_t now_ms)
{
    const int64_t left_s = (it->expiry_ms - now_ms) / 1000, lifetime_s = it->expiry_ms / 1000 - it->issued_s;
    return left_s <= 0 || (left_s < WARNING_S && left_s < lifetime_s / WARNING_SHARE);
}

void check_server_certificate(struct action *action)
{
    const SSL *ssl = pg_session_tls(action->look);
    const STACK_OF(X509) *chain = ssl != NULL ? SSL_get_peer_cert_chain(ssl) : NULL;
    const int64_t now_ms = clock_wall_ms();
    for (int i = 0; i < sk_X509_num(chain); i++) {
        struct tls_identity it;
        char end[CLOCK_TEXT_SIZE];
        tls_identity_read(sk_X509_value(chain, i), &it);
        if (validity_is_ours(sk_X509_value(chain, i)) || !is_overdue(&it, now_ms)) {
            continue;
        }
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "server_certificate_expiring"),
                        action->command.node, "%s %s at %s",
                        i == 0 ? "its certificate" : "a CA in the chain of its certificate",
                        it.expiry_ms <= now_ms ? "expired" : "expires",
                        clock_format(it.expiry_ms, end, sizeof end)),
            "Renew it in ssl_cert_file%s, and reload PostgreSQL. Clients that verify the server cannot connect after that date.",
            i == 0 ? "" : " or ssl_ca_file and on the clients");
    }
}
