/* rotate certificates: gives every host new keys and certificates, from the host that has the CA.
 *
 * Only root can write a host's certificates, and only root on the CA's host can sign. Neither has a port, so they
 * talk through the agent's, one host at a time:
 *
 *     this command ──TLS──> pgregent-agent ──pgregent-certificates.socket──> root (renew_host.c)
 *
 *   1. Root on the host makes new keys, which stay there. It signs a request with its operator key.
 *   2. The CA copies each old certificate for its new key, unless the host is revoked.
 *   3. Root on the host verifies them against the CAs that it has, exchanges its whole directory in one rename, and
 *      reloads the programs.
 *
 * The agent only carries the messages, and can forge neither (setup/credentials/renewal.h). On a witness, the controller's API does
 * that. Otherwise the controllers only say which hosts there are, so nothing enters the Raft log.
 * The CAs keep their keys: old and new certificates work together, in any order and for any time, and the old ones
 * stay valid.
 *
 * A rotation has a random id, under which a host remembers how far it is, so each step can be repeated. ROTATION_FILE
 * lists the hosts that are left. The unit pgregent-rotation (rotate_unit.c) tries them again, also after a boot, and
 * adds those whose certificates are due. It and the command take turns by a lock on the CA's directory.
 *
 * The same works with expired certificates. This process signs a valid one for itself, which the agents accept, and
 * it alone accepts their expired ones. rotate_quorum.c gets the controllers far enough to name the hosts. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/fields.h"
#include "base/problem_json.h"
#include "cli/setup/rotation.h"
#include "setup/credentials/renewal.h"

#define UNIT "pgregent-rotation"

struct pass {
    struct rotation rotation;
    struct setup setup;
    const char *names; /* New ones for the servers' certificates; or NULL. */
    bool is_unattended;
    json_t *hosts;            /* Those that the cluster has now. */
    json_t *left;             /* As in the file. */
    json_t *renewed, *failed; /* In this pass: names, and problems. */
    bool has_error;           /* A host has failed although it is up. */
};

/* Until this process ends. */
static int lock_ca(const struct pass *pass, struct error *err)
{
    int fd = open(CA_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && !pass->is_unattended && pass->rotation.cli->output == OUTPUT_TEXT &&
        flock(fd, LOCK_EX | LOCK_NB) != 0) {
        say_in(stderr, COLOR_NONE, "waiting for another pass over the hosts to end\n");
    }
    return fd >= 0 && flock(fd, LOCK_EX) == 0 ? ERR_OK : path_error(err, "lock", CA_DIR);
}

static void load_rotation(struct pass *pass)
{
    json_t *state = keep_json(json_loads(file_text(ROTATION_FILE), 0, NULL));
    pass->rotation.id = text_of(state, "id");
    pass->left = json_object_get(state, "hosts");
}

static int save_rotation(const struct pass *pass, struct error *err)
{
    if (json_object_size(pass->left) == 0) {
        return unlink(ROTATION_FILE) == 0 || errno == ENOENT ? directory_sync(CA_DIR, err)
                                                             : path_error(err, "remove", ROTATION_FILE);
    }
    json_t *state = keep_json(json_pack("{s:s, s:O}", "id", pass->rotation.id, "hosts", pass->left));
    return file_put(ROTATION_FILE, keep_memory(json_dumps(state, JSON_INDENT(1))), 0, 0, 0600, err);
}

static int extend_authorities(struct error *err)
{
    static const char *const directories[] = {CA_DIR, CA_DIR "/server"};
    int rv = ERR_OK;
    for (size_t i = 0; rv == ERR_OK && i < sizeof directories / sizeof directories[0]; i++) {
        bool is_extended;
        rv = renewal_extend_ca(directories[i], &is_extended, err);
        if (rv == ERR_OK && is_extended) {
            say_problem(
                stderr, "warning",
                PROBLEM(.code = "ca_extended",
                        .message = PHRASE("%s/ca.crt has been extended", directories[i]),
                        .detail = "It keeps its key, so copies of the old file work until they expire.",
                        .hint = "Before then, give the new file to the clients that have a copy."));
        }
    }
    return rv;
}

static int open_pass(struct cli *cli, struct pass *pass, struct error *err)
{
    pass->rotation.cli = cli;
    pass->renewed = keep_json(json_array());
    pass->failed = keep_json(json_array());
    if (require_ca(err) != ERR_OK) {
        return ERR_REFUSED;
    }
    setup_init(&pass->setup);
    int rv = lock_ca(pass, err);
    rv = rv == ERR_OK ? setup_load(&pass->setup, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    pass->rotation.cluster = pass->setup.bundle.cluster;
    if (cli->n_arguments > 0 && strcmp(cli->arguments[0], pass->rotation.cluster) != 0) {
        return error_report(err, ERR_NOT_FOUND,
                            PROBLEM(.code = "unknown_cluster",
                                    .message = PHRASE("this host belongs to the cluster %s, not to %s",
                                                      pass->rotation.cluster, cli->arguments[0])));
    }
    load_rotation(pass);
    rv = extend_authorities(err);
    rv = rv == ERR_OK ? rotation_connect(&pass->rotation, &pass->setup, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    rotation_restore_quorum(&pass->rotation, &pass->setup);
    return rotation_list_hosts(&pass->rotation, &pass->hosts, err);
}

/* The unit logs a failure only when its cause changes. */
static void note_failure(struct pass *pass, const char *name, const struct error *why)
{
    struct problem problem = error_problem(why);
    bool is_down = why->code == ERR_UNREACHABLE;
    bool is_news = !pass->is_unattended || strcmp(text_of(pass->left, name), why->message) != 0;
    problem.subject = name;
    if (!starts_with(why->message, text_printf("%s: ", name))) {
        problem.message = text_printf("%s: %s", name, why->message);
    }
    if (is_news && pass->rotation.cli->output == OUTPUT_TEXT) {
        say_problem(stderr, is_down ? "warning" : "error", problem);
    }
    pass->has_error |= !is_down;
    (void)json_array_append_new(pass->failed, problem_encode(problem));
    (void)json_object_set_new(pass->left, name, fields_encode_text(why->message, sizeof why->message));
}

static int visit_hosts(struct pass *pass, struct error *err)
{
    const char *name;
    json_t *due = keep_json(json_copy(pass->left)), *value;
    int rv = ERR_OK;
    json_object_foreach(due, name, value)
    {
        struct error why = {0};
        if (json_object_get(pass->hosts, name) == NULL) { /* It has been removed. */
            (void)json_object_del(pass->left, name);
        } else if (rotation_renew_host(&pass->rotation, name, pass->hosts, &why) != ERR_OK) {
            note_failure(pass, name, &why);
        } else {
            (void)json_object_del(pass->left, name);
            (void)json_array_append_new(pass->renewed, json_string(name));
            if (pass->rotation.cli->output == OUTPUT_TEXT) {
                say("%s has new certificates\n", name);
                (void)fflush(stdout);
            }
        }
        rv = save_rotation(pass, err);
        if (rv != ERR_OK) {
            break;
        }
    }
    return rv;
}

/* --- The unit */

/* Begins a rotation if a host is due that the current one lacks. False: a host could not be asked. */
static bool add_due_hosts(struct pass *pass)
{
    json_t *left = keep_json(json_object()), *host;
    const char *name;
    bool is_complete = true;
    json_object_foreach(pass->hosts, name, host)
    {
        struct host_ends ends;
        struct error why = {0};
        if (json_object_get(pass->left, name) != NULL) {
            (void)json_object_set(left, name, json_object_get(pass->left, name));
        } else if (rotation_inquire(&pass->rotation, name, host, &ends, &why) != ERR_OK) {
            (void)error_wrap(&why, "could not check the certificates of %s", name);
            say_problem(stderr, "warning", error_problem(&why));
            is_complete = false;
        } else if (renewal_is_due(ends.group_s) || renewal_is_due(ends.server_s)) {
            (void)json_object_set_new(left, name,
                                      json_string("")); /* Null would mean an interrupted command. */
            pass->rotation.id = random_hex(ROTATION_ID_BYTES);
        }
    }
    pass->left = left;
    return is_complete;
}

static int pass_unattended(struct cli *cli, bool checks, json_t **ret_failure)
{
    struct pass pass = {.is_unattended = true};
    struct error err = {0};
    bool is_complete = true;
    int rv = open_pass(cli, &pass, &err);
    /* A host that was removed with the CA leaves the others alone. */
    if (rv == ERR_OK && checks && json_object_get(pass.hosts, pass.rotation.name) != NULL) {
        is_complete = add_due_hosts(&pass);
    }
    rv = rv == ERR_OK ? save_rotation(&pass, &err) : rv; /* Removes a file that lists no host. */
    rv = rv == ERR_OK ? visit_hosts(&pass, &err) : rv;
    tls_context_free(pass.rotation.tls);
    *ret_failure = rv != ERR_OK && path_exists(ROTATION_FILE) ? keep_json(problem_encode(error_problem(&err)))
                                                              : json_array_get(pass.failed, 0);
    return rv != ERR_OK ? setup_complain(&err) : is_complete ? EXIT_DONE : EXIT_UNKNOWN;
}

/* --- The command */

static bool was_interrupted(const struct pass *pass)
{
    const char *name;
    json_t *failure;
    json_object_foreach(pass->left, name, failure)
    {
        if (json_is_null(failure) && json_object_get(pass->hosts, name) != NULL) {
            return true;
        }
    }
    return false;
}

/* A host that stays away must not keep the others from their next rotation. */
static int begin_rotation(struct pass *pass, struct error *err)
{
    if (!was_interrupted(pass) || pass->names != NULL) {
        const char *name;
        json_t *host;
        pass->rotation.id = random_hex(ROTATION_ID_BYTES);
        pass->left = keep_json(json_object());
        json_object_foreach(pass->hosts, name, host)
        {
            (void)json_object_set_new(pass->left, name, json_null());
        }
    } else if (pass->rotation.cli->output == OUTPUT_TEXT) {
        say("continuing the interrupted rotation with %s\n", text_list_keys(pass->left));
    }
    int rv = pass->names != NULL ? renewal_declare_names(CA_DIR, pass->names, err) : ERR_OK;
    rv = rv == ERR_OK ? save_rotation(pass, err) : rv;
    return rv == ERR_OK ? SYSTEMCTL(err, "restart", UNIT) : rv;
}

static int report_outcome(const struct pass *pass)
{
    json_t *answer = keep_json(json_pack("{s:s, s:O, s:O}", "cluster", pass->rotation.cluster, "renewed",
                                         pass->renewed, "waiting", pass->failed));
    if (print_answer(pass->rotation.cli, answer)) {
        return pass->has_error ? EXIT_FAILED : EXIT_DONE;
    }
    if (json_object_size(pass->left) == 0) {
        say("all hosts of %s have new certificates\n", pass->rotation.cluster);
    } else {
        say("still waiting for %s\n", text_list_keys(pass->left));
        say_hint(stdout, "This host tries again every %d seconds. See \"journalctl -u " UNIT "\".",
                 ROTATION_RETRY_S);
    }
    return pass->has_error ? EXIT_FAILED : EXIT_DONE;
}

static int rotate(struct cli *cli)
{
    struct pass pass = {0};
    struct error err = {0};
    const char *names = cli->options[OPTION_SERVER_NAMES];
    struct company wanted;
    int exit_code;
    if (company_choose(cli, &wanted, &err) != ERR_OK) {
        exit_code = complain_of(EXIT_USAGE, error_problem(&err));
    } else if (names != NULL && renewal_parse_names(names, &pass.names, &err) != ERR_OK) {
        exit_code = complain(EXIT_USAGE, "--server-names: %s", err.message);
    } else if (open_pass(cli, &pass, &err) != ERR_OK) {
        exit_code = setup_complain(&err);
    } else if (wanted.authorities != NULL) {
        exit_code = company_move(&pass.rotation, pass.hosts, wanted);
    } else if (cli->is_declined) {
        exit_code = complain_of(EXIT_REFUSED, DECLINED);
    } else if (begin_rotation(&pass, &err) != ERR_OK || visit_hosts(&pass, &err) != ERR_OK) {
        exit_code = setup_complain_midway(&err, "rotate certificates");
    } else {
        exit_code = report_outcome(&pass);
    }
    tls_context_free(pass.rotation.tls);
    return exit_code;
}

int run_rotate_certificates(struct cli *cli)
{
    bool answers = cli->options[OPTION_ANSWER] != NULL, serves = cli->options[OPTION_SERVE] != NULL;
    int exit_code = answers || serves ? EXIT_DONE : settings_load(cli);
    exit_code = exit_code == EXIT_DONE ? require_root() : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    (void)signal(SIGPIPE, SIG_IGN); /* A peer may close its connection at any time. */
    return answers ? answer_rotation() : serves ? serve_rotation(cli, pass_unattended) : rotate(cli);
}
