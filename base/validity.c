#include "base/validity.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "base/tls.h"

static bool admits_expired_peers;

bool validity_is_ours(const X509 *certificate)
{
    char issuer[sizeof TLS_CA_NAME + 1] = "";
    (void)X509_NAME_get_text_by_NID(X509_get_issuer_name(certificate), NID_commonName, issuer, sizeof issuer);
    return strcmp(issuer, TLS_CA_NAME) == 0;
}

/* A short-lived certificate is usually renewed when a third of its time is left. */
static bool is_overdue(const struct tls_identity *it, int64_t now_ms)
{
    enum { WARNING_S = 30 * 86400, WARNING_SHARE = 4 };
    const int64_t left_s = (it->expiry_ms - now_ms) / 1000, lifetime_s = it->expiry_ms / 1000 - it->issued_s;
    return left_s <= 0 || (left_s < WARNING_S && left_s < lifetime_s / WARNING_SHARE);
}

int64_t validity_find_overdue(const SSL *ssl, int64_t now_ms, bool *ret_is_own)
{
    const STACK_OF(X509) *chain = ssl != NULL ? SSL_get_peer_cert_chain(ssl) : NULL;
    int64_t first_ms = 0;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        struct tls_identity it;
        tls_identity_read(sk_X509_value(chain, i), &it);
        if (!validity_is_ours(sk_X509_value(chain, i)) && is_overdue(&it, now_ms) &&
            (first_ms == 0 || it.expiry_ms < first_ms)) {
            first_ms = it.expiry_ms;
            *ret_is_own = i == 0;
        }
    }
    return first_ms;
}

bool validity_load_pair(SSL_CTX *context, const char *cert, const char *key, const char *user, char *ret_flaw,
                        size_t size)
{
    static char no_passphrase[] = ""; /* Instead of a prompt. */
    struct stat file;
    SSL_CTX_set_default_passwd_cb_userdata(context, no_passphrase);
    *ret_flaw = '\0';
    if (SSL_CTX_use_certificate_chain_file(context, cert) != 1) {
        (void)text_format(ret_flaw, size, "%s cannot read a certificate in PEM format from %.150s", user,
                          cert);
    } else if (stat(key, &file) != 0 || SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) != 1 ||
               SSL_CTX_check_private_key(context) != 1) {
        (void)text_format(ret_flaw, size,
                          "%s cannot read the certificate's key, without a passphrase, from %.150s", user,
                          key);
    } else if ((file.st_uid != 0 && file.st_uid != geteuid()) ||
               (file.st_mode & (file.st_uid == 0 ? 0037 : 0077)) != 0) {
        (void)text_format(ret_flaw, size, "%.150s is open to other users, or is owned by one", key);
    }
    ERR_clear_error();
    return *ret_flaw == '\0';
}

bool validity_find_pair_flaw(const char *data_dir, const char *cert, const char *key, char *ret_flaw,
                             size_t size)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    *ret_flaw = '\0';
    const bool has_flaw =
        context != NULL &&
        !validity_load_pair(context, *cert == '/' ? cert : TEXT("%s/%s", data_dir, cert),
                            *key == '/' ? key : TEXT("%s/%s", data_dir, key), "it", ret_flaw, size);
    SSL_CTX_free(context);
    return has_flaw;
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
