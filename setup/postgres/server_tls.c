#include "setup/postgres/server_tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/certificates.h"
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

/* Why PostgreSQL would not start with it; NULL: it would. Run it as the server's user. */
static const char *find_flaw(const struct setup *setup, struct pair pair)
{
    struct stat key;
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    SSL_CTX_set_default_passwd_cb_userdata(context, (char[]){""}); /* Instead of a prompt. */
    const char *flaw = NULL;
    if (SSL_CTX_use_certificate_chain_file(context, pair.cert) != 1) {
        flaw = text_printf("%s cannot read a certificate in PEM format from %.150s", setup->postgres.name,
                           pair.cert);
    } else if (X509_cmp_current_time(X509_get0_notAfter(SSL_CTX_get0_certificate(context))) <= 0) {
        flaw = text_printf("%.150s has expired", pair.cert);
    } else if (stat(pair.key, &key) != 0 ||
               SSL_CTX_use_PrivateKey_file(context, pair.key, SSL_FILETYPE_PEM) != 1 ||
               SSL_CTX_check_private_key(context) != 1) {
        flaw = text_printf("%s cannot read the certificate's key, without a passphrase, from %.150s",
                           setup->postgres.name, pair.key);
    } else if ((key.st_uid != 0 && key.st_uid != setup->postgres.uid) ||
               (key.st_mode & (key.st_uid == 0 ? 0037 : 0077)) != 0) {
        flaw = text_printf("%.150s is open to other users than %s", pair.key, setup->postgres.name);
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

static int check_given(const struct setup *setup, struct pair pair, struct error *err)
{
    if (setup->bundle.verifies) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "server_certificate_unusable",
                                    .message = "the servers of this cluster have certificates "
                                               "from pgregent's CA, and accept no others",
                                    .hint = "Leave out --server-cert and --server-key."));
    }
    if (!outlasts_setup(setup, pair.cert) || !outlasts_setup(setup, pair.key)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "server_certificate_unusable",
                    .message = text_printf("the certificate or its key is in %s, which is to be replaced",
                                           setup->host.data_dir),
                    .hint = "Put both elsewhere."));
    }
    act_as(&setup->postgres);
    const char *flaw = find_flaw(setup, pair);
    act_as(&root_account);
    return flaw == NULL
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "server_certificate_unusable", .message = flaw,
                                      .hint = text_printf("PostgreSQL needs a valid certificate that %s can "
                                                          "read, and its key with that owner and mode 0600.",
                                                          setup->postgres.name)));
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

int server_tls_survey(struct setup *setup, PGconn *primary, struct error *err)
{
    struct pair pair = {setup->wishes.server_cert, setup->wishes.server_key};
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
        pair = pair.cert != NULL ? pair : (struct pair){TLS_DIR "/server.crt", TLS_DIR "/server.key"};
        (void)json_object_set_new(setup->host.settings, "ssl", json_string("on"));
        (void)json_object_set_new(setup->host.settings, "ssl_cert_file", json_string_nocheck(pair.cert));
        (void)json_object_set_new(setup->host.settings, "ssl_key_file", json_string_nocheck(pair.key));
    }
    return check_other_files(setup, err);
}
