/* Both sides of a renewal, on a CA and two hosts in a temporary directory. */
#define _GNU_SOURCE /* NOLINT: for renameat2(). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/x509v3.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/certificate_check.h"
#include "base/certificates.h"
#include "base/json_stream.h"
#include "base/revoked.h"
#include "base/validity.h"
#include "setup/credentials/pem.h"
#include "setup/credentials/renewal.h"
#include "setup/host/system.h"
#include "setup/host/text.h"
#include "setup/invitation/bundle.h"

#define FIRST  "00000000000000000000000000000001"
#define SECOND "00000000000000000000000000000002"

static const char *top, *ca, *db2, *db3;

static const char *in(const char *directory, const char *name)
{
    return text_printf("%s/%s", directory, name);
}

static void put(const char *path, const char *text)
{
    assert_int_equal(file_put(path, text, (uid_t)-1, (gid_t)-1, ends_with(path, ".key") ? 0600 : 0644, NULL),
                     0);
}

static void move_pair(const char *from, const char *stem, const char *host, const char *pair)
{
    for (char **suffix = text_split("crt,key", ','); *suffix != NULL; suffix++) {
        assert_int_equal(rename(text_printf("%s/%s.%s", from, stem, *suffix),
                                text_printf("%s/%s.%s", host, pair, *suffix)),
                         0);
    }
}

static const char *make_host(const char *name, const char *address, bool has_controller)
{
    const char *host = in(top, name), *servers = in(ca, "server");
    assert_int_equal(mkdir(host, 0755), 0);
    if (has_controller) {
        assert_int_equal(certificates_issue(ca, name, address, TLS_ROLE_CONTROLLER, NULL), ERR_OK);
        move_pair(ca, name, host, "controller");
    }
    assert_int_equal(certificates_issue(ca, name, NULL, TLS_ROLE_OPERATOR, NULL), ERR_OK);
    move_pair(ca, name, host, "operator");
    assert_int_equal(certificates_issue_agent(ca, "main", name, NULL), ERR_OK);
    move_pair(ca, text_printf("main.%s", name), host, "agent");
    assert_int_equal(certificates_issue(servers, name, address, TLS_ROLE_NONE, NULL), ERR_OK);
    move_pair(servers, name, host, "server");
    put(in(host, "ca.crt"), file_text(in(ca, "ca.crt")));
    put(in(host, "server-ca.crt"), file_text(in(servers, "ca.crt")));
    return host;
}

static int set_up(void **state)
{
    (void)state;
    top = mkdtemp(text_printf("/tmp/pgregent-renewal-XXXXXX"));
    ca = in(top, "ca");
    assert_int_equal(certificates_make_ca(ca, NULL, NULL), ERR_OK);
    assert_int_equal(certificates_make_ca(in(ca, "server"), NULL, NULL), ERR_OK);
    db2 = make_host("db2", "10.0.0.12", true);
    db3 = make_host("db3", "10.0.0.13", false);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    (void)revoked_replace(NULL);
    return account_run(&root_account, ARGUMENTS("rm", "-r", top), NULL, NULL);
}

static json_t *request_of(const char *host, const char *rotation)
{
    json_t *request;
    assert_int_equal(renewal_request(host, rotation, &request, NULL), ERR_OK);
    return request;
}

static json_t *grant_for(const char *name, const char *rotation)
{
    json_t *grant;
    assert_int_equal(
        renewal_grant(ca, name, rotation, request_of(in(top, name), rotation), RENEWAL_FULL, &grant, NULL),
        ERR_OK);
    return grant;
}

static void assert_no_grant(const char *name, const char *rotation, const json_t *request)
{
    struct error err = {0};
    json_t *grant;
    assert_int_equal(renewal_grant(ca, name, rotation, request, RENEWAL_FULL, &grant, &err), ERR_REFUSED);
    assert_string_equal(err.reason_code, "renewal_refused");
    assert_null(grant);
}

static json_t *read_pairs(const char *host)
{
    json_t *files = keep_json(json_object());
    for (char **name = list_directory(host); *name != NULL; name++) {
        if (strstr(*name, "ca.crt") == NULL && !ends_with(*name, ".json") &&
            !ends_with(*name, ".pgregent-new")) {
            (void)json_object_set_new(files, *name, json_string(file_text(in(host, *name))));
        }
    }
    return files;
}

static size_t count_changed(const char *host, json_t *before)
{
    const char *name;
    json_t *text, *after = read_pairs(host);
    size_t n = 0;
    assert_int_equal(json_object_size(after), json_object_size(before));
    json_object_foreach(before, name, text)
    {
        n += !json_equal(text, json_object_get(after, name));
    }
    return n;
}

/* As the programs of db2 and their peers would check them, with the CA's file in @ca_directory. */
static void assert_usable(const char *ca_directory)
{
    struct certificate_use use = {.name = "db2",
                                  .ca = in(ca_directory, "ca.crt"),
                                  .certificate = in(db2, "controller.crt"),
                                  .key = in(db2, "controller.key")};
    assert_int_equal(certificate_check(&use, NULL, NULL), ERR_OK);
    use.agent_of = "main";
    use.certificate = in(db2, "agent.crt");
    use.key = in(db2, "agent.key");
    assert_int_equal(certificate_check(&use, NULL, NULL), ERR_OK);
    X509 *server = pem_read_certificate(file_text(in(db2, "server.crt")));
    EVP_PKEY *key = pem_read_private_key(file_text(in(db2, "server.key")));
    assert_int_equal(X509_check_private_key(server, key), 1);
    assert_int_equal(X509_check_host(server, "10.0.0.12", 0, 0, NULL), 1); /* As libpq 14 compares it. */
    assert_int_equal(X509_check_ip_asc(server, "10.0.0.12", 0), 1);
    assert_null(pem_find_flaw(server, file_text(in(ca_directory, "server-ca.crt"))));
    assert_non_null(pem_find_flaw(server, file_text(use.ca)));
    X509_free(server);
    EVP_PKEY_free(key);
}

static void test_all_pairs_are_new_and_other_files_stay(void **state)
{
    struct stat key;
    (void)state;
    put(in(db2, "notes"), "mine");
    assert_int_equal(chmod(in(db2, "server.key"), 0640), 0);
    json_t *before = read_pairs(db2), *grant = grant_for("db2", FIRST);
    assert_null(strstr(json_text_at(request_of(db2, FIRST), "body"), "PRIVATE")); /* And it keeps its keys. */
    assert_int_equal(renewal_stage(db2, FIRST), RENEWAL_DUE);
    assert_int_equal(renewal_install(db2, FIRST, grant, NULL), ERR_OK);
    assert_int_equal(renewal_stage(db2, FIRST), RENEWAL_INSTALLED);
    assert_int_equal(renewal_finish(db2, FIRST, NULL), ERR_OK);
    assert_int_equal(renewal_stage(db2, FIRST), RENEWAL_LOADED);
    assert_int_equal(renewal_stage(db2, SECOND), RENEWAL_DUE);

    assert_int_equal(count_changed(db2, before), 8);
    assert_usable(db3);
    assert_false(path_exists(in(top, "db2.pgregent-new")));
    assert_int_equal(stat(in(db2, "server.key"), &key), 0);
    assert_int_equal(key.st_mode & 0777, 0640);
    assert_int_equal(stat(in(db2, "renewal.json"), &key), 0);
    assert_int_equal(key.st_mode & 0777, 0600);
}

static void test_host_without_a_controller_gets_none(void **state)
{
    (void)state;
    json_t *before = read_pairs(db3);
    assert_int_equal(renewal_install(db3, FIRST, grant_for("db3", FIRST), NULL), ERR_OK);
    assert_int_equal(count_changed(db3, before), 6);
}

static void test_server_certificate_of_the_operator_stays(void **state)
{
    const char *other = in(top, "company");
    (void)state;
    assert_int_equal(certificates_make_ca(other, NULL, NULL), ERR_OK);
    assert_int_equal(certificates_issue(other, "db2", NULL, TLS_ROLE_NONE, NULL), ERR_OK);
    move_pair(other, "db2", db2, "server");
    json_t *before = read_pairs(db2);
    assert_int_equal(renewal_install(db2, FIRST, grant_for("db2", FIRST), NULL), ERR_OK);
    assert_int_equal(count_changed(db2, before), 6);
    assert_string_equal(file_text(in(db2, "server.key")), json_text_at(before, "server.key"));
}

static json_t *sign_with(const char *key_path, const json_t *body)
{
    const char *text = keep_memory(json_dumps(body, 0));
    EVP_PKEY *key = pem_read_private_key(file_text(key_path));
    json_t *request = keep_json(json_pack("{s:s, s:s}", "body", text, "signature", pem_sign(key, text)));
    EVP_PKEY_free(key);
    return request;
}

static json_t *body_with(const char *pair, const char *certificate_path)
{
    json_t *body = keep_json(json_loads(json_text_at(request_of(db2, FIRST), "body"), 0, NULL));
    (void)json_object_set_new(json_object_get(json_object_get(body, "pairs"), pair), "certificate",
                              json_string(file_text(certificate_path)));
    return body;
}

static void test_only_roots_key_of_the_host_gets_certificates(void **state)
{
    json_t *grant, *honest = body_with("operator", in(db2, "operator.crt"));
    (void)state;
    assert_int_equal(renewal_grant(ca, "db2", FIRST, sign_with(in(db2, "operator.key"), honest), RENEWAL_FULL,
                                   &grant, NULL),
                     0);
    for (char **pair = text_split("agent,server,controller", ','); *pair != NULL; pair++) {
        const char *key = text_printf("%s/%s.key", db2, *pair);
        assert_no_grant("db2", FIRST, sign_with(key, honest));
        assert_no_grant("db2", FIRST,
                        sign_with(key, body_with("operator", text_printf("%s/%s.crt", db2, *pair))));
    }
    assert_no_grant("db2", FIRST,
                    sign_with(in(db3, "operator.key"), body_with("operator", in(db3, "operator.crt"))));
    assert_no_grant("db2", FIRST,
                    sign_with(in(db2, "operator.key"), body_with("agent", in(db3, "agent.crt"))));
    assert_no_grant("db2", FIRST,
                    sign_with(in(db2, "operator.key"), body_with("controller", in(ca, "ca.crt"))));
    assert_no_grant("db3", FIRST, request_of(db2, FIRST));
    assert_no_grant("db2", SECOND, request_of(db2, FIRST));
    assert_no_grant("db2", FIRST, NULL);
    assert_int_equal(renewal_request(db2, "../x", &grant, NULL), ERR_REFUSED);
}

static void test_revoked_host_gets_nothing(void **state)
{
    (void)state;
    (void)revoked_replace(keep_json(json_pack("{s:I}", "db2", (json_int_t)time(NULL))));
    assert_no_grant("db2", FIRST, request_of(db2, FIRST));
    assert_non_null(grant_for("db3", FIRST));
}

static void assert_not_installed(const json_t *grant, const char *name, const char *text)
{
    json_t *changed = keep_json(json_deep_copy(grant)), *before = read_pairs(db2);
    (void)json_object_set_new(changed, name, json_string(text));
    assert_int_equal(renewal_install(db2, SECOND, changed, NULL), ERR_REFUSED);
    assert_int_equal(count_changed(db2, before), 0);
}

static void test_host_installs_only_what_its_ca_signed_for_its_keys(void **state)
{
    const char *other = in(top, "other");
    json_t *earlier = grant_for("db2", FIRST), *grant = grant_for("db2", SECOND);
    (void)state;
    assert_int_equal(renewal_install(db2, FIRST, earlier, NULL), ERR_REFUSED);
    assert_not_installed(grant, "operator.crt", json_text_at(earlier, "operator.crt"));
    assert_not_installed(grant, "controller.crt", "");
    assert_not_installed(grant, "agent.crt", json_text_at(grant, "controller.crt"));

    /* A CA of the same name, which comes with the grant. */
    assert_int_equal(certificates_make_ca(other, NULL, NULL), ERR_OK);
    X509 *real_ca = pem_read_certificate(json_text_at(grant, "ca.crt"));
    X509 *real = pem_read_certificate(json_text_at(grant, "controller.crt"));
    EVP_PKEY *key = pem_read_private_key(file_text(in(other, "ca.key")));
    X509 *false_ca = certificates_renew(real_ca, key, key);
    X509 *forged = certificates_renew(real, X509_get0_pubkey(real), key);
    (void)json_object_set_new(grant, "ca.crt", json_string(pem_write_certificate(false_ca)));
    assert_not_installed(grant, "controller.crt", pem_write_certificate(forged));

    (void)json_object_set_new(grant, "../written", json_string("x"));
    assert_int_equal(renewal_install(db2, SECOND, grant, NULL), ERR_OK);
    assert_string_equal(file_text(in(db2, "ca.crt")), file_text(in(ca, "ca.crt")));
    assert_false(path_exists(in(top, "written")));
    X509_free(real_ca);
    X509_free(real);
    X509_free(false_ca);
    X509_free(forged);
    EVP_PKEY_free(key);
}

static void test_ca_that_ends_soon_is_extended_with_its_key(void **state)
{
    const char *path = in(ca, "ca.crt");
    bool is_extended;
    (void)state;
    assert_int_equal(renewal_extend_ca(ca, &is_extended, NULL), ERR_OK);
    assert_false(is_extended);

    X509 *old = pem_read_certificate(file_text(path));
    EVP_PKEY *key = pem_read_private_key(file_text(in(ca, "ca.key")));
    assert_non_null(X509_gmtime_adj(X509_getm_notAfter(old), 86400));
    assert_true(X509_sign(old, key, EVP_sha256()) > 0);
    put(path, pem_write_certificate(old));
    put(in(db2, "ca.crt"), text_printf("# ours\n%s", file_text(path)));
    put(in(db3, "ca.crt"), file_text(path));

    assert_int_equal(renewal_extend_ca(ca, &is_extended, NULL), ERR_OK);
    assert_true(is_extended);
    assert_int_equal(renewal_install(db2, FIRST, grant_for("db2", FIRST), NULL), ERR_OK);
    assert_string_equal(file_text(in(db2, "ca.crt")), text_printf("# ours\n%s", file_text(path)));
    assert_usable(db2);
    assert_usable(db3); /* Which still has the old file. */
    assert_int_equal(renewal_extend_ca(ca, &is_extended, NULL), ERR_OK);
    assert_false(is_extended);
    X509_free(old);
    EVP_PKEY_free(key);
}

/* The same certificate, as if it had been issued a year before it ends. */
static void end_in(int days, const char *path, const char *authority)
{
    X509 *certificate = pem_read_certificate(file_text(path));
    EVP_PKEY *key = pem_read_private_key(file_text(in(authority, "ca.key")));
    assert_non_null(
        X509_gmtime_adj(X509_getm_notBefore(certificate), (days < 0 ? days - 365 : -365) * 86400L));
    assert_non_null(X509_gmtime_adj(X509_getm_notAfter(certificate), days * 86400L));
    assert_true(X509_sign(certificate, key, EVP_sha256()) > 0);
    put(path, pem_write_certificate(certificate));
    X509_free(certificate);
    EVP_PKEY_free(key);
}

static void renew(enum renewal_kind kind)
{
    json_t *grant;
    assert_int_equal(renewal_grant(ca, "db2", FIRST, request_of(db2, FIRST), kind, &grant, NULL), ERR_OK);
    assert_int_equal(renewal_install(db2, FIRST, grant, NULL), ERR_OK);
}

static void test_each_file_is_due_after_five_years_until_it_is_renewed(void **state)
{
    (void)state;
    for (char **stem = text_split("agent,controller,operator,ca,server,server-ca", ','); *stem != NULL;
         stem++) {
        const char *path = text_printf("%s/%s.crt", db2, *stem);
        const char *authority = starts_with(*stem, "server") ? in(ca, "server") : ca;
        end_in(1830, path, authority);
        assert_false(renewal_is_due_here(ca, db2));
        end_in(1820, path, authority);
        assert_true(renewal_is_due_here(ca, db2));
        renew(RENEWAL_FULL);
        assert_false(renewal_is_due_here(ca, db2));
    }
}

static void test_certificate_of_the_operator_is_never_due(void **state)
{
    const char *other = in(top, "company");
    (void)state;
    assert_int_equal(certificates_make_ca(other, NULL, NULL), ERR_OK);
    assert_int_equal(certificates_issue(other, "db2", NULL, TLS_ROLE_NONE, NULL), ERR_OK);
    move_pair(other, "db2", db2, "server");
    end_in(5, in(db2, "server.crt"), other);
    assert_false(renewal_is_due_here(ca, db2));
    end_in(5, in(db2, "server-ca.crt"), in(ca, "server"));
    renew(RENEWAL_FULL);
    assert_false(renewal_is_due_here(ca, db2));
}

static struct tls_identity identity_of(const char *name)
{
    struct tls_identity identity;
    X509 *certificate = pem_read_certificate(file_text(in(db2, name)));
    tls_identity_read(certificate, &identity);
    X509_free(certificate);
    return identity;
}

static void test_renewal_without_a_leader_escapes_no_revocation(void **state)
{
    (void)state;
    end_in(-1, in(db2, "controller.crt"), ca);
    const struct tls_identity agent = identity_of("agent.crt"), controller = identity_of("controller.crt");
    const char *server = file_text(in(db2, "server.crt"));
    renew(RENEWAL_PROVISIONAL);
    assert_usable(db3);
    assert_string_equal(file_text(in(db2, "server.crt")), server);
    assert_int_equal(identity_of("agent.crt").expiry_ms, agent.expiry_ms);
    assert_in_range(identity_of("controller.crt").expiry_ms / 1000 - time(NULL), 86000, 86400);
    assert_int_equal(identity_of("controller.crt").issued_s, controller.issued_s);

    renew(RENEWAL_LOCAL);
    assert_false(renewal_is_due_here(ca, db2));
    assert_int_equal(identity_of("controller.crt").issued_s, controller.issued_s);
    (void)revoked_replace(keep_json(json_pack("{s:I}", "db2", (json_int_t)controller.issued_s)));
    assert_no_grant("db2", SECOND, request_of(db2, SECOND));
}

static bool is_admitted(const char *path, const char *ca_path)
{
    X509 *certificate = pem_read_certificate(file_text(path));
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    assert_true(X509_STORE_load_file(store, ca_path) &&
                X509_STORE_CTX_init(context, store, certificate, NULL));
    X509_STORE_CTX_set_verify_cb(context, validity_verify);
    bool is_valid = X509_verify_cert(context) == 1;
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    X509_free(certificate);
    return is_valid;
}

static void test_expired_ca_admits_only_what_it_has_issued_since(void **state)
{
    const char *copy = in(db3, "ca.crt");
    (void)state;
    end_in(-1, in(db2, "agent.crt"), ca);
    end_in(100, in(db2, "operator.crt"), ca);
    assert_false(is_admitted(in(db2, "agent.crt"), copy));
    assert_true(is_admitted(in(db2, "operator.crt"), copy));
    end_in(-2, copy, ca);
    assert_false(is_admitted(in(db2, "agent.crt"), copy));
    assert_false(is_admitted(in(db2, "operator.crt"), copy));
    assert_true(is_admitted(in(db2, "controller.crt"), copy));
    assert_false(is_admitted(in(db2, "server.crt"), copy));
}

#ifdef PGREGENT_FAILPOINTS
static const char *program;

/* Failpoints are read once, so it takes a new program. */
static void install_until(const char *failpoint, const json_t *grant)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        (void)setenv("PGREGENT_FAILPOINT", text_printf("%s:crash", failpoint), 1);
        (void)execl(program, program, db2, json_dumps(grant, 0), NULL);
        _exit(1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
}

static void test_crash_leaves_all_old_or_all_new_files(void **state)
{
    json_t *before = read_pairs(db2), *grant = grant_for("db2", FIRST);
    (void)state;
    for (char **point = text_split("setup.file.agent.key,setup.file.renewal.json,renewal.drafted", ',');
         *point != NULL; point++) {
        install_until(*point, grant);
        assert_int_equal(count_changed(db2, before), 0);
        assert_int_equal(renewal_stage(db2, FIRST), RENEWAL_DUE);
    }
    install_until("renewal.installed", grant);
    assert_int_equal(count_changed(db2, before), 8);
    assert_int_equal(renewal_stage(db2, FIRST), RENEWAL_INSTALLED);
    assert_usable(db2);
}
#endif

/* These two take the place of the C library's, for a file system that cannot exchange names and a process that dies. */
static bool lacks_exchange;
static int renames_left = -1;

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the library's names are reserved. */
int renameat2(int from_fd, const char *from, int to_fd, const char *to, unsigned flags)
{
    errno = EINVAL;
    return lacks_exchange && flags != 0 ? -1 : (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, flags);
}

int rename(const char *from, const char *to)
{
    if (renames_left >= 0 && renames_left-- == 0) {
        (void)raise(SIGKILL);
    }
    return renameat2(AT_FDCWD, from, AT_FDCWD, to, 0);
}

/* No test here loses power, and a real disk would make them slow. */
int fsync(int fd)
{
    (void)fd;
    return 0;
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */

static int complete_renewal(const char *rotation, const json_t *grant)
{
    int rv =
        renewal_stage(db2, rotation) == RENEWAL_DUE ? renewal_install(db2, rotation, grant, NULL) : ERR_OK;
    return rv == ERR_OK ? renewal_finish(db2, rotation, NULL) : rv;
}

static bool dies_after(int n_renames, const char *rotation, const json_t *grant)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        renames_left = n_renames;
        _exit(complete_renewal(rotation, grant) != ERR_OK);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(status == 0 || WTERMSIG(status) == SIGKILL);
    return status != 0;
}

static void test_without_exchange_every_step_leaves_all_old_or_all_new_files(void **state)
{
    unsigned n_outcomes[2] = {0};
    (void)state;
    lacks_exchange = true;
    for (int step = 0, has_died = true; has_died; step++) {
        const char *rotation = text_printf("%032x", step);
        json_t *before = read_pairs(db2), *grant = grant_for("db2", rotation);
        has_died = dies_after(step, rotation, grant);
        const bool is_new = renewal_stage(db2, rotation) != RENEWAL_DUE;
        n_outcomes[is_new]++;
        assert_int_equal(count_changed(db2, before), is_new ? 8 : 0);
        assert_usable(db2);

        (void)dies_after(step % 4, rotation, grant); /* While it tidies up after the first. */
        assert_int_equal(count_changed(db2, before), is_new ? 8 : 0);
        assert_int_equal(complete_renewal(rotation, grant), ERR_OK);
        assert_int_equal(count_changed(db2, before), 8);
        assert_usable(db2);
        assert_false(path_exists(in(top, "db2.pgregent-new")));
        for (char **name = list_directory(db2); *name != NULL; name++) {
            struct stat file;
            assert_int_equal(lstat(in(db2, *name), &file), 0);
            assert_int_equal(file.st_mode, S_IFREG | (ends_with(*name, ".crt") ? 0644 : 0600));
        }
    }
    lacks_exchange = false;
    assert_true(n_outcomes[false] > 16 && n_outcomes[true] > 8);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static void test_server_certificate_gains_the_virtual_address(void **state)
{
    (void)state;
    json_t *grant = grant_for("db2", FIRST);
    assert_int_equal(renewal_add_names(ca, grant, "fd00::100", NULL, NULL), ERR_OK);
    assert_int_equal(renewal_install(db2, FIRST, grant, NULL), ERR_OK);
    X509 *server = pem_read_certificate(json_text_at(grant_for("db2", SECOND), "server.crt"));
    X509 *controller = pem_read_certificate(file_text(in(db2, "controller.crt")));
    assert_int_equal(X509_check_ip_asc(server, "fd00::100", 0), 1);
    assert_int_equal(X509_check_ip_asc(server, "10.0.0.12", 0), 1);
    assert_int_equal(X509_check_ip_asc(controller, "fd00::100", 0), 0);
    X509_free(server);
    X509_free(controller);
}

static X509 *renew_with_names(const char *rotation, const char *list)
{
    json_t *grant = grant_for("db2", rotation);
    const char *lines;
    assert_int_equal(renewal_parse_names(list, &lines, NULL), ERR_OK);
    assert_int_equal(renewal_declare_names(ca, lines, NULL), ERR_OK);
    assert_int_equal(renewal_add_names(ca, grant, NULL, renewal_find_names(ca), NULL), ERR_OK);
    assert_int_equal(renewal_install(db2, rotation, grant, NULL), ERR_OK);
    return pem_read_certificate(file_text(in(db2, "server.crt")));
}

static void test_declared_names_replace_those_before(void **state)
{
    (void)state;
    X509 *first = renew_with_names(FIRST, "db.example.com, *.pg.example.com");
    X509 *second = renew_with_names(SECOND, "orders.example.com");
    X509 *third = renew_with_names(FIRST, "none");
    assert_true(certificates_have_address(first, "db.example.com"));
    assert_true(certificates_have_address(first, "db2.pg.example.com"));
    assert_false(certificates_have_address(second, "db.example.com"));
    assert_true(certificates_have_address(second, "orders.example.com"));
    assert_false(certificates_have_address(third, "orders.example.com"));
    assert_true(certificates_have_address(third, "db2"));
    assert_int_equal(X509_check_ip_asc(third, "10.0.0.12", 0), 1);
    assert_int_equal(X509_check_host(third, "10.0.0.12", 0, 0, NULL), 1); /* For libpq 13 and 14. */
    X509_free(first);
    X509_free(second);
    X509_free(third);
}

static void test_bad_names_are_refused(void **state)
{
    static const char *const lists[] = {"",     ",",   "a,,b", "10.0.0.1", "::1",    "a b",
                                        "a\nb", "a.*", "*",    "a..b",     "a.com.", "DNS:a"};
    (void)state;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        assert_int_equal(renewal_parse_names(lists[i], &(const char *){0}, NULL), ERR_INVALID);
    }
}

int main(int argc, char **argv)
{
    static const struct CMUnitTest tests[] = {
        TEST(test_all_pairs_are_new_and_other_files_stay),
        TEST(test_server_certificate_gains_the_virtual_address),
        TEST(test_declared_names_replace_those_before),
        TEST(test_bad_names_are_refused),
        TEST(test_host_without_a_controller_gets_none),
        TEST(test_server_certificate_of_the_operator_stays),
        TEST(test_only_roots_key_of_the_host_gets_certificates),
        TEST(test_revoked_host_gets_nothing),
        TEST(test_host_installs_only_what_its_ca_signed_for_its_keys),
        TEST(test_ca_that_ends_soon_is_extended_with_its_key),
        TEST(test_each_file_is_due_after_five_years_until_it_is_renewed),
        TEST(test_certificate_of_the_operator_is_never_due),
        TEST(test_renewal_without_a_leader_escapes_no_revocation),
        TEST(test_expired_ca_admits_only_what_it_has_issued_since),
        TEST(test_without_exchange_every_step_leaves_all_old_or_all_new_files),
#ifdef PGREGENT_FAILPOINTS
        TEST(test_crash_leaves_all_old_or_all_new_files),
#endif
    };
    if (argc == 3) { /* install_until() */
        return renewal_install(argv[1], FIRST, json_loads(argv[2], 0, NULL), NULL);
    }
#ifdef PGREGENT_FAILPOINTS
    program = argv[0];
#endif
    return cmocka_run_group_tests(tests, NULL, NULL);
}
