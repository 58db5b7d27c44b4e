#include "base/validity.h"

#include <openssl/x509.h>
#include <string.h>

#include "base/tls.h"

static bool admits_expired_peers;

bool validity_is_ours(const X509 *certificate)
{
    char issuer[sizeof TLS_CA_NAME + 1] = "";
    (void)X509_NAME_get_text_by_NID(X509_get_issuer_name(certificate), NID_commonName, issuer, sizeof issuer);
    return strcmp(issuer, TLS_CA_NAME) == 0;
}

void validity_admit_expired_peers(void)
{
    admits_expired_peers = true;
}

static bool has_ca_been_extended(X509_STORE_CTX *context)
{
    const X509 *expired = X509_STORE_CTX_get_current_cert(context);
    struct tls_identity ca, peer;
    if (X509_STORE_CTX_get_error_depth(context) != 1 || !validity_is_ours(expired)) {
        return false;
    }
    tls_identity_read(expired, &ca);
    tls_identity_read(X509_STORE_CTX_get0_cert(context), &peer);
    return peer.issued_s >= ca.expiry_ms / 1000;
}

int validity_verify(int is_valid, X509_STORE_CTX *context)
{
    if (is_valid == 0 && X509_STORE_CTX_get_error(context) == X509_V_ERR_CERT_HAS_EXPIRED &&
        (admits_expired_peers || has_ca_been_extended(context))) {
        X509_STORE_CTX_set_error(context, X509_V_OK);
        return 1;
    }
    return is_valid;
}
