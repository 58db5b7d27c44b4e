#include "base/certificate_check.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/certificates.h"
#include "base/tls.h"

enum { EXPIRY_WARNING_S = 30 * 86400, DATE_SIZE = 32 };

struct files {
    STACK_OF(X509) * authorities;
    STACK_OF(X509) * chain; /* The controller's certificate, then intermediate CAs. */
    EVP_PKEY *key;
};

static int read_certificates(const char *path, STACK_OF(X509) * certificates, struct error *err)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return error_set(err, ERR_INVALID, "%s: %s", path, strerror(errno));
    }
    for (X509 *certificate; (certificate = PEM_read_X509_AUX(file, NULL, NULL, NULL)) != NULL;) {
        if (sk_X509_push(certificates, certificate) <= 0) {
            X509_free(certificate);
        }
    }
    (void)fclose(file);
    return sk_X509_num(certificates) > 0
               ? ERR_OK
               : error_set(err, ERR_INVALID,
                           "%s: contains no certificate in PEM format; convert a DER file with `openssl x509 "
                           "-inform der`",
                           path);
}

/* Instead of a prompt on the terminal, which a service does not have. */
/* NOLINTNEXTLINE(readability-non-const-parameter): OpenSSL's pem_password_cb. */
static int note_passphrase(char *buffer, int size, int is_writing, void *ret_is_encrypted)
{
    (void)buffer;
    (void)size;
    (void)is_writing;
    *(bool *)ret_is_encrypted = true;
    return -1;
}

static int read_key(const char *path, EVP_PKEY **ret_key, struct error *err)
{
    bool is_encrypted = false;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return error_set(err, ERR_INVALID, "%s: %s", path, strerror(errno));
    }
    *ret_key = PEM_read_PrivateKey(file, NULL, note_passphrase, &is_encrypted);
    (void)fclose(file);
    return *ret_key != NULL
               ? ERR_OK
               : error_set(err, ERR_INVALID, "%s: %s", path,
                           is_encrypted ? "the key has a passphrase; remove it with `openssl pkey`"
                                        : "contains no private key in PEM format");
}

static const char *format_date(const ASN1_TIME *when, char ret_text[DATE_SIZE])
{
    struct tm date = {0};
    (void)ASN1_TIME_to_tm(when, &date);
    (void)strftime(ret_text, DATE_SIZE, "%Y-%m-%d %H:%M UTC", &date);
    return ret_text;
}

static int check_agent_subject(const struct certificate_use *use, X509 *certificate, struct error *err)
{
    struct tls_identity identity;
    char name[TLS_AGENT_NAME_SIZE];
    tls_identity_read(certificate, &identity);
    if (!identity.is_agent || *identity.group == '\0' ||
        X509_check_host(certificate, tls_agent_name(use->agent_of, use->name, name), 0,
                        X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS, NULL) != 1) {
        return error_set(
            err, ERR_INVALID,
            "%s: is not for the agent of %s/%s, which needs the group's O, OU=agent and DNS:%s; create "
            "one with `pgregent tls init DIR --agents %s/%s`",
            use->certificate, use->agent_of, use->name, tls_agent_name(use->agent_of, use->name, name),
            use->agent_of, use->name);
    }
    return ERR_OK;
}

static int check_subject(const struct certificate_use *use, X509 *certificate, struct error *err)
{
    struct tls_identity identity;
    tls_identity_read(certificate, &identity);
    if (identity.is_agent) {
        return error_set(err, ERR_INVALID, "%s: is for the agent of \"%s\", not for controller \"%s\"",
                         use->certificate, identity.name, use->name);
    }
    if (identity.role == TLS_ROLE_NONE) {
        return error_set(
            err, ERR_INVALID,
            "%s: the certificate has no role; the first OU of its subject must be \"controller\"",
            use->certificate);
    }
    if (identity.role != TLS_ROLE_CONTROLLER || strcmp(identity.name, use->name) != 0) {
        return error_set(err, ERR_INVALID, "%s: is for %s \"%s\", not for controller \"%s\"",
                         use->certificate, tls_role_names[identity.role], identity.name, use->name);
    }
    /* The id is the first field of every stamp, and slashes separate the fields. */
    if (*identity.group == '\0' || strchr(identity.group, '/') != NULL) {
        return error_set(
            err, ERR_INVALID,
            "%s: the subject needs an O without \"/\", the same for all controllers: it is the id of "
            "the group",
            use->certificate);
    }
    if (X509_check_host(certificate, use->name, 0,
                        X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS, NULL) != 1) {
        return error_set(
            err, ERR_INVALID,
            "%s: the other controllers would reject it; reissue it with DNS:%s in subjectAltName",
            use->certificate, use->name);
    }
    return ERR_OK;
}

/* A controller both accepts and opens connections. An extension that is absent allows everything. */
static int check_usage(const struct certificate_use *use, X509 *certificate, struct error *err)
{
    const uint32_t both = XKU_SSL_SERVER | XKU_SSL_CLIENT;
    uint32_t extended = X509_get_extended_key_usage(certificate);
    if ((extended & both) != both) {
        return error_set(err, ERR_INVALID,
                         "%s: the extended key usage lacks %s; reissue it with serverAuth and clientAuth",
                         use->certificate, (extended & XKU_SSL_SERVER) == 0 ? "serverAuth" : "clientAuth");
    }
    if ((X509_get_key_usage(certificate) & KU_DIGITAL_SIGNATURE) == 0) {
        return error_set(err, ERR_INVALID,
                         "%s: the key usage lacks digitalSignature; reissue it with that usage",
                         use->certificate);
    }
    return ERR_OK;
}

static int refuse_chain(const struct certificate_use *use, const X509_STORE_CTX *context, struct error *err)
{
    char subject[128];
    char issuer[128];
    char date[DATE_SIZE];
    int verdict = X509_STORE_CTX_get_error(context);
    const X509 *culprit = X509_STORE_CTX_get_current_cert(context);
    culprit = culprit != NULL ? culprit : X509_STORE_CTX_get0_cert(context);
    (void)X509_NAME_oneline(X509_get_subject_name(culprit), subject, sizeof subject);
    (void)X509_NAME_oneline(X509_get_issuer_name(culprit), issuer, sizeof issuer);
    switch (verdict) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return error_set(err, ERR_INVALID, "%s: certificate %s expired on %s; renew it", use->certificate,
                         subject, format_date(X509_get0_notAfter(culprit), date));
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return error_set(err, ERR_INVALID,
                         "%s: certificate %s is not valid before %s; check this host's clock",
                         use->certificate, subject, format_date(X509_get0_notBefore(culprit), date));
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        return error_set(
            err, ERR_INVALID,
            "%s: is not signed by the CA in %s (the issuer is %s); use the CA that issued it, or "
            "append the intermediate certificates to this file",
            use->certificate, use->ca, issuer);
    default:
        return error_set(err, ERR_INVALID, "%s: certificate %s would be rejected: %s; have it reissued",
                         use->certificate, subject, X509_verify_cert_error_string(verdict));
    }
}

/* Verifies as a peer would, with the settings of tls.c. @side: "ssl_server" or "ssl_client". */
static int check_chain(const struct certificate_use *use, const struct files *files, const char *side,
                       struct error *err)
{
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    int rv = ERR_OK;
    if (context == NULL ||
        X509_STORE_CTX_init(context, NULL, sk_X509_value(files->chain, 0), files->chain) != 1 ||
        X509_STORE_CTX_set_default(context, side) != 1) {
        rv = error_set(err, ERR_NOMEM, "%s", error_text(ERR_NOMEM));
    } else {
        X509_STORE_CTX_set0_trusted_stack(context, files->authorities);
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN |
                                              (use->ignores_dates ? X509_V_FLAG_NO_CHECK_TIME : 0));
        rv = X509_verify_cert(context) == 1 ? ERR_OK : refuse_chain(use, context, err);
    }
    X509_STORE_CTX_free(context);
    return rv;
}

static void warn_of_limits(const struct certificate_use *use, X509 *certificate, void (*warn)(const char *))
{
    struct error note;
    char date[DATE_SIZE];
    time_t soon = time(NULL) + EXPIRY_WARNING_S;
    if (X509_cmp_time(X509_get0_notAfter(certificate), &soon) < 0) {
        (void)error_set(&note, ERR_INVALID, "%s: expires on %s; renew it", use->certificate,
                        format_date(X509_get0_notAfter(certificate), date));
        warn(note.message);
    }
    if (use->api_host != NULL && !certificates_have_address(certificate, use->api_host)) {
        (void)error_set(&note, ERR_INVALID,
                        "%s: subjectAltName lacks %s, so pgregent cannot connect to that address; reissue it",
                        use->certificate, use->api_host);
        warn(note.message);
    }
}

static int check_files(const struct certificate_use *use, const struct files *files, struct error *err)
{
    X509 *certificate = sk_X509_value(files->chain, 0);
    if (X509_check_private_key(certificate, files->key) != 1) {
        return error_set(
            err, ERR_INVALID,
            "%s: the key does not match the first certificate in %s; use the key that it was issued "
            "for, and put intermediate certificates after it",
            use->key, use->certificate);
    }
    int rv = (use->agent_of != NULL ? check_agent_subject : check_subject)(use, certificate, err);
    rv = rv == ERR_OK ? check_usage(use, certificate, err) : rv;
    rv = rv == ERR_OK ? check_chain(use, files, "ssl_server", err) : rv;
    return rv == ERR_OK ? check_chain(use, files, "ssl_client", err) : rv;
}

int certificate_check(const struct certificate_use *use, void (*warn)(const char *message), struct error *err)
{
    struct files files = {.authorities = sk_X509_new_null(), .chain = sk_X509_new_null()};
    int rv = read_certificates(use->ca, files.authorities, err);
    rv = rv == ERR_OK ? read_certificates(use->certificate, files.chain, err) : rv;
    rv = rv == ERR_OK ? read_key(use->key, &files.key, err) : rv;
    rv = rv == ERR_OK ? check_files(use, &files, err) : rv;
    if (rv == ERR_OK && warn != NULL) {
        warn_of_limits(use, sk_X509_value(files.chain, 0), warn);
    }
    sk_X509_pop_free(files.authorities, X509_free);
    sk_X509_pop_free(files.chain, X509_free);
    EVP_PKEY_free(files.key);
    ERR_clear_error();
    return rv;
}
