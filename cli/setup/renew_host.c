/* rotate certificates --answer: root's part on each host, for one message of the CA's host (rotate_certificates.c).
 *
 *     {"inquiry": true}                  answers {"certificates": {"agent.crt": …}, "challenge": …}, and changes nothing
 *     {"order": …}                       is a step of a move to another CA (company_host.c)
 *     {"rotation": ID}                   answers {"request": …} (setup/credentials/renewal.h)
 *     {"rotation": ID, "grant": …}       installs the certificates, and has the programs load them
 *
 * Once they are loaded, the last two answer {"issued": {"agent": SECONDS, …}}. A failure answers {"problem": …}.
 * The user postgres can send anything here. It chooses no path, and gets only public keys and certificates. */
#include <string.h>

#include "base/clock.h"
#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cli/setup/rotation.h"
#include "setup/credentials/pem.h"
#include "setup/credentials/renewal.h"
#include "setup/services/releases.h"

enum { MESSAGE_SIZE_MAX = 65536, LOCK_WAIT_MS = 10000 };

static int update_controllers_copy(struct error *err)
{
    const char *old = file_text(CONTROLLER_SERVER_CA);
    const char *text = pem_update_authority(old, file_text(SERVER_CA_FILE));
    return strcmp(old, text) == 0 ? ERR_OK
                                  : file_put(CONTROLLER_SERVER_CA, text, (uid_t)-1, (gid_t)-1, 0644, err);
}

/* The agent is last, because it then closes the connection that waits for the answer. */
static int reload_programs(const struct setup *setup, struct error *err)
{
    int rv = update_controllers_copy(err);
    rv = rv == ERR_OK ? unit_if_active("reload", "pgregentd", err) : rv;
    rv = rv == ERR_OK && !setup->host.is_witness ? reload_server(setup, err) : rv;
    rv = rv == ERR_OK ? reload_pooler(setup, err) : rv;
    return rv == ERR_OK ? unit_if_active("reload", "pgregent-agent", err) : rv;
}

static json_t *list_times_of_issue(void)
{
    json_t *times = keep_json(json_object());
    for (const char *const *pair = bundle_pairs; *pair != NULL; pair++) {
        X509 *certificate = pem_read_certificate(file_text(text_printf(TLS_DIR "/%s.crt", *pair)));
        if (certificate != NULL) {
            struct tls_identity identity;
            tls_identity_read(certificate, &identity);
            (void)json_object_set_new(times, *pair, json_integer(identity.issued_s));
        }
        X509_free(certificate);
    }
    return times;
}

/* The process for the previous message may still be at work. */
static int take_host(struct setup *ret_setup, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    int rv;
    do {
        rv = setup_lock(err);
    } while (rv == ERR_REFUSED && pause_within(start_ms, LOCK_WAIT_MS));
    setup_init(ret_setup);
    return rv == ERR_OK ? setup_load(ret_setup, err) : rv;
}

static int load_installed(const struct setup *setup, const char *rotation, struct error *err)
{
    if (renewal_stage(TLS_DIR, rotation) != RENEWAL_INSTALLED) {
        return ERR_OK;
    }
    int rv = reload_programs(setup, err);
    return rv == ERR_OK ? renewal_finish(TLS_DIR, rotation, err) : rv;
}

static int handle_message(const json_t *message, json_t *answer, struct error *err)
{
    const char *rotation = json_text_at(message, "rotation");
    const json_t *grant = json_object_get(message, "grant");
    struct setup setup;
    if (is_set(message, "inquiry")) {
        (void)json_object_set(answer, "certificates", renewal_list_certificates(TLS_DIR));
        put_text(answer, "challenge", company_challenge());
        return ERR_OK;
    }
    int rv = take_host(&setup, err);
    if (rv == ERR_OK && json_object_get(message, "order") != NULL) {
        return company_obey(&setup, message, answer, err);
    }
    if (rv == ERR_OK && renewal_stage(TLS_DIR, rotation) == RENEWAL_DUE) {
        if (grant == NULL) {
            json_t *request;
            rv = renewal_request(TLS_DIR, rotation, &request, err);
            (void)json_object_set(answer, "request", rv == ERR_OK ? request : NULL);
            return rv;
        }
        rv = renewal_install(TLS_DIR, rotation, grant, err);
    }
    rv = rv == ERR_OK ? load_installed(&setup, rotation, err) : rv;
    (void)json_object_set(answer, "issued", rv == ERR_OK ? list_times_of_issue() : NULL);
    return rv;
}

static int answer_with(int (*handle)(const json_t *message, json_t *answer, struct error *err))
{
    static char bytes[MESSAGE_SIZE_MAX];
    struct error err = {0};
    json_t *answer = keep_json(json_object());
    size_t length =
        fread(bytes, 1, sizeof bytes, stdin); /* Before the lock, which a slow sender must not hold. */
    int rv = handle(keep_json(json_loadb(bytes, length, 0, NULL)), answer, &err);
    if (rv != ERR_OK) {
        (void)json_object_set_new(answer, "problem", problem_encode(error_problem(&err)));
        say_problem(stderr, "error", error_problem(&err));
    }
    (void)json_dumpf(answer, stdout, JSON_COMPACT);
    return EXIT_DONE;
}

int answer_rotation(void)
{
    return answer_with(handle_message);
}

static int handle_upgrade(const json_t *message, json_t *answer, struct error *err)
{
    struct setup setup;
    const int rv = take_host(&setup, err);
    return rv == ERR_OK ? releases_answer(&setup, message, answer, err) : rv;
}

int answer_upgrade(void)
{
    return answer_with(handle_upgrade);
}

/* --- A container sends both messages to itself, always under one id. */

#define LOCAL_ROTATION "00000000000000000000000000000000"

/* The stored names tell which the certificate has, so they are written last. */
static int install_locally(const struct container *container, struct error *err)
{
    const char *name = container->name;
    json_t *request, *grant;
    bool is_extended;
    int rv = renewal_extend_ca(CA_DIR, &is_extended, err);
    rv = rv == ERR_OK ? renewal_extend_ca(CA_DIR "/server", &is_extended, err) : rv;
    rv = rv == ERR_OK ? renewal_request(TLS_DIR, LOCAL_ROTATION, &request, err) : rv;
    rv = rv == ERR_OK ? renewal_grant(CA_DIR, name, LOCAL_ROTATION, request, RENEWAL_LOCAL, &grant, err) : rv;
    rv = rv == ERR_OK ? renewal_add_names(CA_DIR, grant, NULL, container->server_names, err) : rv;
    rv = rv == ERR_OK ? renewal_install(TLS_DIR, LOCAL_ROTATION, grant, err) : rv;
    rv = rv == ERR_OK ? renewal_declare_names(CA_DIR, container->server_names, err) : rv;
    if (rv == ERR_OK) {
        say("%s has new certificates\n", name);
    }
    return rv;
}

int renew_container(struct cli *cli, const struct container *container)
{
    struct setup setup;
    struct error err = {0};
    (void)cli;
    setup_init(&setup);
    if (setup_load(&setup, NULL) != ERR_OK || !setup_has_done(&setup, credentials_step.name)) {
        return EXIT_DONE;
    }
    bool is_due = renewal_is_due_here(CA_DIR, TLS_DIR) ||
                  strcmp(file_text(CA_DIR "/" SERVER_NAMES), container->server_names) != 0;
    int rv = is_due ? install_locally(container, &err) : ERR_OK;
    rv = rv == ERR_OK ? load_installed(&setup, LOCAL_ROTATION, &err) : rv;
    if (rv != ERR_OK) {
        (void)error_wrap(&err, "could not renew the certificates");
    }
    return rv == ERR_OK ? EXIT_DONE : setup_complain(&err);
}
