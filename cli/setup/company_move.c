/* rotate certificates --server-ca: moves PostgreSQL and PgBouncer to certificates of a company's CA, or back. Each step
 * ends on all hosts before the next begins:
 *
 *     check      Each host tests its files, as PostgreSQL and pgregent's logins would. Nothing changes.
 *     trust      Each host trusts the new CA beside those that it has.
 *     present    PostgreSQL and PgBouncer load the new files. A handshake shows that they did.
 *     distrust   Each host drops any former company's CA.
 *
 * So every host trusts every server at each moment, wherever the command dies. It keeps no state: a second run, to
 * the same CA or another, takes all steps again. pgregent's own CA for the servers stays trusted, and its certificates
 * are still renewed, because backups use them. The orders travel like those of a renewal (rotate_certificates.c). */
#include <errno.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/certificates.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/json_stream.h"
#include "cli/setup/rotation.h"
#include "setup/credentials/pem.h"
#include "setup/credentials/renewal.h"
#include "setup/postgres/server.h"

#define PATH_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._@+-"

enum { AUTHORITIES_SIZE_MOST = 16384, PATH_LENGTH_MOST = 150, HANDSHAKE_MS = 3000, LOAD_MS = 20000 };

/* --- The options */

/* One that needs no quotes in pgbouncer.ini. */
static bool is_plain_path(const char *path)
{
    return path != NULL && *path == '/' && strlen(path) <= PATH_LENGTH_MOST &&
           path[strspn(path, PATH_CHARACTERS)] == '\0';
}

int company_choose(const struct cli *cli, struct company *ret_wanted, struct error *err)
{
    const char *ca = cli->options[OPTION_SERVER_CA], *cert = cli->options[OPTION_SERVER_CERT],
               *key = cli->options[OPTION_SERVER_KEY];
    *ret_wanted = (struct company){ca == NULL ? NULL : "", OWN_SERVER_CERT, OWN_SERVER_KEY};
    if (ca != NULL && cli->options[OPTION_SERVER_NAMES] != NULL) {
        return error_set(err, ERR_INVALID, "--server-names cannot be combined with --server-ca");
    }
    if (ca == NULL || strcmp(ca, "pgregent") == 0) {
        return cert == NULL && key == NULL && (ca != NULL || cli->options[OPTION_DRY_RUN] == NULL)
                   ? ERR_OK
                   : error_set(err, ERR_INVALID,
                               "--server-cert, --server-key and --dry-run need --server-ca FILE");
    }
    if (!is_plain_path(cert) || !is_plain_path(key) || starts_with(cert, ETC_DIR "/") ||
        starts_with(key, ETC_DIR "/")) {
        return error_set(err, ERR_INVALID,
                         "--server-cert and --server-key: expected both, as absolute paths outside " ETC_DIR
                         " that consist of letters, digits and /._@+-");
    }
    if (access(ca, R_OK) != 0) {
        return error_set(err, ERR_INVALID, "could not read %s: %s", ca, strerror(errno));
    }
    *ret_wanted = (struct company){pem_keep_certificates(file_text(ca)), cert, key};
    return *ret_wanted->authorities != '\0' && strlen(ret_wanted->authorities) <= AUTHORITIES_SIZE_MOST
               ? ERR_OK
               : error_set(
                     err, ERR_INVALID,
                     "--server-ca: expected the root certificate of your CA in PEM format, and at most %d kB",
                     AUTHORITIES_SIZE_MOST / 1024);
}

/* --- One host */

static int give_order(const struct rotation *rotation, const char *name, const json_t *host, const char *step,
                      struct company wanted, json_t **ret_answer, struct error *err)
{
    int rv =
        rotation_call(rotation, name, host, keep_json(json_pack("{s:b}", "inquiry", true)), ret_answer, err);
    const char *challenge = json_text_at(*ret_answer, "challenge");
    if (rv == ERR_OK && *challenge == '\0') {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "agent_outdated", .message = "its release cannot change the CA",
                                    .hint = "Upgrade pgregent on that host, and restart its agent."));
    }
    const json_t *order =
        keep_json(json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "host", name, "challenge", challenge, "step",
                            step, "authorities", wanted.authorities, "cert", wanted.cert, "key", wanted.key));
    const char *text = keep_memory(json_dumps(order, JSON_COMPACT));
    EVP_PKEY *key = pem_read_private_key(file_text(CA_DIR "/ca.key"));
    json_t *message = keep_json(json_pack("{s:s, s:s*}", "order", text, "signature", pem_sign(key, text)));
    EVP_PKEY_free(key);
    return rv == ERR_OK ? rotation_call(rotation, name, host, message, ret_answer, err) : rv;
}

/* It hangs up after the handshake. A program that is down shows none, and reads its files when it starts. */
static bool shows_other_certificate(const char *address, json_int_t port, const X509 *wanted)
{
    PGconn *conn = PQconnectStart(text_printf(
        "host=%s port=%lld user=pgregent sslmode=require sslrootcert=/nonexistent gssencmode=disable",
        quote_setting(address), (long long)port));
    PostgresPollingStatusType state = PGRES_POLLING_WRITING;
    while (PQstatus(conn) != CONNECTION_BAD && state != PGRES_POLLING_OK) {
        const SSL *ssl = PQsslStruct(conn, "OpenSSL");
        if (ssl != NULL && SSL_is_init_finished(ssl)) {
            bool is_other = X509_cmp(SSL_get0_peer_certificate(ssl), wanted) != 0;
            PQfinish(conn);
            return is_other;
        }
        struct pollfd socket = {.fd = PQsocket(conn),
                                .events = state == PGRES_POLLING_READING ? POLLIN : POLLOUT};
        state = poll(&socket, 1, HANDSHAKE_MS) == 1 ? PQconnectPoll(conn) : PGRES_POLLING_OK;
    }
    PQfinish(conn);
    return false;
}

/* A program that refuses its files at a reload goes on with the old certificate, which needs the old CA. */
static int await_loaded(const json_t *host, const json_t *answer, const X509 *wanted, struct error *err)
{
    const char *program;
    json_t *port;
    json_object_foreach(json_object_get(answer, "ports"), program, port)
    {
        for (uint64_t start_ms = clock_now_ms();
             shows_other_certificate(text_of(host, "host"), json_integer_value(port), wanted);) {
            if (!pause_within(start_ms, LOAD_MS)) {
                return error_report(
                    err, ERR_TIMEOUT,
                    PROBLEM(.code = "certificate_not_loaded",
                            .message = PHRASE("%.20s still presents its old certificate", program),
                            .hint =
                                "Look for an error in its log, and for a setting in postgresql.auto.conf that overrides the file."));
            }
        }
    }
    return ERR_OK;
}

static void warn_of_lost_names(const struct rotation *rotation, const char *name, X509 *certificate)
{
    const char *names =
        text_printf("%s%s", file_text(CA_DIR "/" SERVER_NAMES), rotation->vip == NULL ? "" : rotation->vip);
    for (char **lost = text_split(names, '\n'); *lost != NULL; lost++) {
        if (**lost != '*' && !certificates_have_address(certificate, *lost)) {
            say_problem(
                stderr, "warning",
                PROBLEM(.code = "server_certificate_differs", .subject = name,
                        .message = PHRASE("the certificate for %s does not name %s", name, *lost),
                        .detail = "Clients that connect to that with sslmode=verify-full will fail."));
        }
    }
}

static int visit_host(const struct rotation *rotation, const char *name, const json_t *host, const char *step,
                      struct company wanted, struct error *err)
{
    json_t *answer;
    int rv = give_order(rotation, name, host, step, wanted, &answer, err);
    X509 *certificate = rv == ERR_OK ? pem_read_certificate(json_text_at(answer, "certificate")) : NULL;
    if (certificate != NULL && strcmp(step, "check") == 0) {
        warn_of_lost_names(rotation, name, certificate);
    } else if (certificate != NULL && strcmp(step, "present") == 0) {
        rv = await_loaded(host, answer, certificate, err);
    }
    X509_free(certificate);
    (void)FAILPOINT(text_printf("company.%s.%s", step, name));
    return rv == ERR_OK || starts_with(err->message, text_printf("%s: ", name)) ? rv
                                                                                : error_wrap(err, "%s", name);
}

/* --- All hosts */

/* It names every host that fails, so that the operator can correct all in one round. */
static int check_hosts(const struct rotation *rotation, json_t *hosts, struct company wanted)
{
    const char *name;
    json_t *host;
    int exit_code = EXIT_DONE;
    json_object_foreach(hosts, name, host)
    {
        struct error err = {0};
        if (visit_host(rotation, name, host, "check", wanted, &err) != ERR_OK) {
            exit_code = setup_complain(&err);
        }
    }
    return exit_code;
}

static int take_steps(const struct rotation *rotation, json_t *hosts, struct company wanted,
                      struct error *err)
{
    for (char **step = text_split("trust,present,distrust", ','); *step != NULL; step++) {
        const char *name;
        json_t *host;
        json_object_foreach(hosts, name, host)
        {
            int rv = visit_host(rotation, name, host, *step, wanted, err);
            if (rv != ERR_OK) {
                return rv;
            }
            if (strcmp(*step, "present") == 0 && !is_set(host, "witness") &&
                rotation->cli->output == OUTPUT_TEXT) {
                say("%s presents %s\n", name, wanted.cert);
                (void)fflush(stdout);
            }
        }
    }
    return ERR_OK;
}

int company_move(const struct rotation *rotation, json_t *hosts, struct company wanted)
{
    const char *ca = *wanted.authorities != '\0' ? "your CA" : "pgregent's CA";
    const bool is_dry = rotation->cli->options[OPTION_DRY_RUN] != NULL;
    struct error err = {0};
    int exit_code = check_hosts(rotation, hosts, wanted);
    if (exit_code == EXIT_DONE && !is_dry) {
        exit_code = confirm(rotation->cli,
                            "PostgreSQL and PgBouncer on all hosts of %s will present %s.\n"
                            "Clients that verify them must already trust %s.",
                            rotation->cluster, wanted.cert, ca);
    }
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (!is_dry && take_steps(rotation, hosts, wanted, &err) != ERR_OK) {
        return setup_complain_midway(&err, text_printf("rotate certificates --server-ca %s%s",
                                                       rotation->cli->options[OPTION_SERVER_CA],
                                                       *wanted.authorities == '\0' ? "" : " ..."));
    }
    json_t *names = json_array();
    for (const char **name = text_sort_keys(hosts); !is_dry && *name != NULL; name++) {
        (void)json_array_append_new(names, json_string(*name));
    }
    if (!print_answer(rotation->cli, keep_json(json_pack("{s:s, s:o, s:[]}", "cluster", rotation->cluster,
                                                         "renewed", names, "waiting")))) {
        say("all hosts of %s %s certificates from %s\n", rotation->cluster, is_dry ? "can use" : "use", ca);
    }
    return EXIT_DONE;
}
