#include "setup/postgres/server_tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/certificates.h"
#include "base/validity.h"
#include "setup/credentials/pem.h"

/* The paths of a certificate and its key. NULL: pgregent's. */
struct pair {
    const char *cert, *key;
};

/* standalone.crt is pgregent's, as `leave` has kept it. */
bool has_own_certificate(struct session *session)
{
    return session_holds(
        session, "current_setting('ssl')::bool"
                 " AND current_setting('ssl_cert_file') !~ '(snakeoil|/standalone[.]crt$|^" TLS_DIR "/)'");
}

/* Before 15, libpq compares an address only with the DNS names. A server that has its own copy uses that. */
static bool has_old_libpq(const struct setup *setup)
{
    return PQlibVersion() < 150000 || (setup->bundle.version < 15 &&
                                       path_exists(text_printf("%s/../lib/libpq.so.5", setup->host.bin_dir)));
}

/* Why pgregent's logins, which trust @roots, would refuse what @context presents; NULL: they would not. */
static const char *find_refusal(const struct setup *setup, SSL_CTX *context, const char *roots)
{
    X509 *certificate = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *chain = NULL;
    const char *address = setup->bundle.address;
    int digest = NID_undef;
    (void)SSL_CTX_get0_chain_certs(context, &chain);
    (void)X509_get_signature_info(certificate, &digest, NULL, NULL, NULL);
    const char *flaw = pem_find_server_flaw(certificate, chain, roots);
    if (flaw != NULL) {
        return text_printf("does not verify with the CA: %s", flaw);
    }
    if (digest == NID_undef) {
        return "has a signature with which PostgreSQL cannot do channel binding, such as Ed25519";
    }
    if (setup->bundle.verifies && has_old_libpq(setup) &&
        X509_check_host(certificate, address, 0, 0, NULL) != 1) {
        return text_printf("lacks the name DNS:%s, which libpq 13 and 14 need to verify this address",
                           address);
    }
    return !setup->bundle.verifies || certificates_have_address(certificate, address)
               ? NULL
               : text_printf("lacks the name IP:%s, by which the other hosts verify this server", address);
}

/* Why PostgreSQL would not start with it, or with @roots, be refused; NULL: all is well. Run it as the server's user. */
static const char *find_flaw(const struct setup *setup, struct pair pair, const char *roots)
{
    char unloaded[PHRASE_SIZE];
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    const char *flaw = NULL;
    if (!validity_load_pair(context, pair.cert, pair.key, setup->postgres.name, unloaded, sizeof unloaded)) {
        flaw = text_printf("%s", unloaded);
    } else if (X509_cmp_current_time(X509_get0_notAfter(SSL_CTX_get0_certificate(context))) <= 0) {
        flaw = text_printf("%.150s has expired", pair.cert);
    } else if (roots != NULL && (flaw = find_refusal(setup, context, roots)) != NULL) {
        flaw = text_printf("%.150s %s", pair.cert, flaw);
    }
    SSL_CTX_free(context);
    ERR_clear_error();
    return flaw;
}

/* A copy of the primary replaces all that is in the data directory. */
static bool outlasts_setup(const struct setup *setup, const char *path)
{
    return setup->host.fate == DATA_KEPT ||
           (*path == '/' && !starts_with(path, text_printf("%s/", setup->host.data_dir)));
}

static int check_pair(const struct setup *setup, struct pair pair, const char *roots, struct error *err)
{
    if (!outlasts_setup(setup, pair.cert) || !outlasts_setup(setup, pair.key)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "server_certificate_unusable",
                    .message = text_printf(
                        "the certificate or its key is in %s, which a copy of the primary replaces",
                        setup->host.data_dir),
                    .hint = "Put both elsewhere."));
    }
    act_as(&setup->postgres);
    const char *flaw = find_flaw(setup, pair, roots);
    act_as(&root_account);
    return flaw == NULL
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "server_certificate_unusable", .message = flaw,
                                      .hint = text_printf(
                                          "PostgreSQL needs this host's certificate, followed by any "
                                          "intermediate CAs, in %.150s, and its key in %.150s. Give the "
                                          "key to %s, with mode 0600.",
                                          pair.cert, pair.key, setup->postgres.name)));
}

int server_tls_check(const struct setup *setup, struct company company, const char *roots, struct error *err)
{
    struct setup copy = *setup; /* Any node may be cloned one day. */
    copy.host.fate = DATA_MISSING;
    return check_pair(&copy, (struct pair){company.cert, company.key}, roots, err);
}

static int check_given(const struct setup *setup, struct pair pair, struct error *err)
{
    return !setup->bundle.verifies
               ? check_pair(setup, pair, NULL, err)
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "server_certificate_unusable",
                                      .message = "the servers of this cluster have certificates "
                                                 "from pgregent's CA, and accept no others",
                                      .hint =
                                          "Leave out --server-cert and --server-key. To move the cluster to "
                                          "your CA, see \"pgregent rotate certificates --help\"."));
}

/* Which names clients use is not known here, so this finds only what is plainly different. */
static void compare_with_primary(struct setup *setup, const char *path, PGconn *primary)
{
    const char *text = file_text_as(&setup->postgres,
                                    *path == '/' ? path : text_printf("%s/%s", setup->host.data_dir, path));
    SSL *ssl = PQsslStruct(primary, "OpenSSL");
    X509 *own = pem_read_certificate(text);
    X509 *theirs = ssl == NULL ? NULL : SSL_get0_peer_certificate(ssl);
    if (own != NULL && theirs != NULL) {
        if (X509_NAME_cmp(X509_get_issuer_name(own), X509_get_issuer_name(theirs)) != 0) {
            plan_warn(setup,
                      PROBLEM(.code = "server_certificate_differs",
                              .message = text_printf(
                                  "The certificate %s has another issuer than the primary's.", path),
                              .detail = "After a failover to this host, clients with sslmode=verify-ca "
                                        "or verify-full fail unless they trust both."));
        } else if (certificates_have_address(theirs, setup->primary_host) &&
                   !certificates_have_address(own, setup->bundle.address)) {
            plan_warn(setup, PROBLEM(.code = "server_certificate_differs",
                                     .message = text_printf("The certificate %s does not name %s.", path,
                                                            setup->bundle.address),
                                     .detail = "After a failover to this host, clients with "
                                               "sslmode=verify-full fail if they connect by address."));
        }
    }
    X509_free(own);
    ERR_clear_error();
}

/* A copy gets the cluster's settings, and does not start without the files that they name. */
static int check_other_files(const struct setup *setup, struct error *err)
{
    static const char *const names[] = {"ssl_ca_file", "ssl_crl_file", "ssl_dh_params_file"};
    for (size_t i = 0; i < sizeof names / sizeof names[0] && setup->host.fate != DATA_KEPT; i++) {
        const char *path = json_string_value(json_object_get(setup->bundle.settings, names[i])), *text;
        if (path != NULL && *path == '/' && outlasts_setup(setup, path) &&
            file_get_as(&setup->postgres, path, &text, NULL) != ERR_OK) {
            return error_report(
                err, ERR_REFUSED,
                PROBLEM(.code = "server_file_missing",
                        .message = text_printf("the cluster's %s is %.200s, which %s cannot read here",
                                               names[i], path, setup->postgres.name),
                        .hint = text_printf("Copy it from %s.", setup->bundle.origin_address)));
        }
    }
    return ERR_OK;
}

static int find_present(const struct setup *setup, struct pair *ret_pair, struct error *err)
{
    *ret_pair = (struct pair){0};
    if (setup->host.fate != DATA_KEPT && setup->host.fate != DATA_UNUSED) {
        return ERR_OK;
    }
    struct session session = session_open(setup, "postgres", err);
    struct pair pair = {session_setting(&session, "ssl_cert_file"),
                        session_setting(&session, "ssl_key_file")};
    if (has_own_certificate(&session) && outlasts_setup(setup, pair.cert) &&
        outlasts_setup(setup, pair.key)) {
        *ret_pair = pair;
    }
    return session_close(&session);
}

static void choose_pair(struct setup *setup, struct pair pair)
{
    put_text(setup->host.settings, "ssl", "on");
    put_text(setup->host.settings, "ssl_cert_file", pair.cert);
    put_text(setup->host.settings, "ssl_key_file", pair.key);
}

/* The cluster has been moved to a company's CA, and every host has its files at the same paths. */
static int follow_company(struct setup *setup, struct company company, struct pair given, struct error *err)
{
    if (given.cert != NULL &&
        (strcmp(given.cert, company.cert) != 0 || strcmp(given.key, company.key) != 0)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "server_certificate_unusable",
                    .message = text_printf("the servers of this cluster use %.150s and %.150s", company.cert,
                                           company.key),
                    .hint = "Put this host's files there, and leave out --server-cert and --server-key."));
    }
    choose_pair(setup, (struct pair){company.cert, company.key});
    int rv = server_tls_check(setup, company, company.authorities, err);
    return rv == ERR_OK ? check_other_files(setup, err) : rv;
}

int server_tls_survey(struct setup *setup, PGconn *primary, struct error *err)
{
    struct pair pair = {setup->wishes.server_cert, setup->wishes.server_key};
    const struct company company = company_read(company_find_roots(&setup->bundle));
    if (strcmp(company.cert, OWN_SERVER_CERT) != 0) {
        return follow_company(setup, company, pair, err);
    }
    bool is_given = pair.cert != NULL;
    int rv = is_given ? check_given(setup, pair, err) : find_present(setup, &pair, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (setup->bundle.verifies && pair.cert != NULL) {
        plan_warn(setup,
                  PROBLEM(.code = "server_certificate_differs",
                          .message = text_printf(
                              "The server stops using %s, because the other nodes accept only pgregent's CA.",
                              pair.cert),
                          .detail = "Clients that verify its certificate then need " SERVER_CA_FILE "."));
        pair.cert = NULL;
    } else if (!setup->bundle.verifies && pair.cert == NULL) {
        plan_warn(
            setup,
            PROBLEM(.code = "server_certificate_differs",
                    .message = "The cluster has a certificate of your own, "
                               "but this server gets one from pgregent's CA.",
                    .detail = "After a failover to it, clients with sslmode=verify-ca or verify-full fail.",
                    .hint = "Pass --server-cert and --server-key."));
    } else if (pair.cert != NULL && primary != NULL) {
        compare_with_primary(setup, pair.cert, primary);
    }
    if (pair.cert == NULL || is_given || setup->host.fate != DATA_KEPT) {
        choose_pair(setup, pair.cert != NULL ? pair : (struct pair){OWN_SERVER_CERT, OWN_SERVER_KEY});
    }
    return check_other_files(setup, err);
}
