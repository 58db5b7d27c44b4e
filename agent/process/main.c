#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/anchor.h"
#include "agent/barrier/barrier.h"
#include "agent/configure/role_rules.h"
#include "agent/health/health.h"
#include "agent/health/peers.h"
#include "agent/lock.h"
#include "agent/pooler/undo.h"
#include "agent/pooler/gate.h"
#include "agent/process/expiry.h"
#include "agent/process/operation.h"
#include "agent/process/parts.h"
#include "agent/process/ports.h"
#include "agent/process/revocations.h"
#include "agent/process/verbs.h"
#include "agent/repository/embargo.h"
#include "agent/server/planned_stop.h"
#include "agent/server/server.h"
#include "agent/server/wal_reader.h"
#include "agent/supervisor/health_check.h"
#include "agent/supervisor/requests.h"
#include "agent/supervisor/supervisor.h"
#include "agent/wal/slot_files.h"
#include "base/certificate_check.h"
#include "cluster/repository_options.h"
#include "vip/message.h"

enum { EXIT_BAD_CONFIGURATION = 2, RECOVER_TIMEOUT_MS = 60000 };

static const char usage[] =
    "usage: pgregent-agent [--config FILE] [--check-config | --await-route]\n"
    "       pgregent-agent [--config FILE] --before-start | --before-stop\n"
    "       pgregent-agent --barrier | --supervise | --check-health | --service VERB NAME\n"
    "\n"
    "  --config FILE    default: /etc/pgregent/agent.yaml\n"
    "  --check-config   check the file and the certificates, then exit\n"
    "  --before-start   for PostgreSQL's unit: keep standbys out until they are compared\n"
    "  --before-stop    for PostgreSQL's unit: wait until the clients have moved away\n"
    "  --await-route    for PgBouncer's unit: exit with 1 unless its route is right\n"
    "  --barrier        for its own unit: turn clients away when the agent asks\n"
    "  --supervise      for a container: be its first process\n"
    "  --check-health   in a container: exit with 1 unless all of it runs\n"
    "  --service VERB   in a container: start, stop, restart, reload or is-active,\n"
    "                   for pgregent-agent, pgregentd or pgbouncer\n"
    "  --version        print the version\n"
    "  --help           print this text\n";

static const char *config_path = AGENT_CONFIG_FILE;
static struct agent agent;

static void print_warning(const char *message)
{
    (void)fprintf(stderr, "pgregent-agent: warning: %s\n", message);
}

/* Fills everything but the loop. After an error the caller still has to free the contexts. An agent that
 * @is_starting accepts a certificate of its own that has expired, because the new one has to come through it. */
static int load(struct agent *ret_agent, bool is_starting, void (*warn)(const char *), struct error *err)
{
    static const char *const protocols[] = {AGENT_PROTOCOL, AGENT_PEER_PROTOCOL, NULL};
    static const char *const http[] = {"http/1.1", "http/1.0", NULL};
    struct agent_config *config = &ret_agent->config;
    const struct certificate_use use = {.name = config->node,
                                        .agent_of = config->cluster,
                                        .ca = config->tls_ca,
                                        .certificate = config->tls_cert,
                                        .key = config->tls_key,
                                        .ignores_dates = is_starting};
    int rv = agent_config_load(config_path, config, err);
    rv = rv == ERR_OK ? certificate_check(&use, warn, err) : rv;
    rv = rv == ERR_OK ? tls_context_new(use.ca, use.certificate, use.key, protocols, &ret_agent->tls, err)
                      : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    (void)text_format(config->group, sizeof config->group, "%s", tls_context_identity(ret_agent->tls)->group);
    if (*config->health_listen != '\0' && config->health_tls) {
        rv = tls_context_new(use.ca, use.certificate, use.key, http, &ret_agent->public_tls, err);
    }
    if (ret_agent->public_tls != NULL) {
        tls_context_admit_anyone(ret_agent->public_tls);
    }
    return rv;
}

static void free_contexts(struct agent *owner)
{
    tls_context_free(owner->tls);
    tls_context_free(owner->public_tls);
}

static bool needs_restart(const struct agent_config *a, const struct agent_config *b)
{
    return strcmp(a->cluster, b->cluster) != 0 || strcmp(a->node, b->node) != 0 ||
           strcmp(a->listen, b->listen) != 0 || strcmp(a->state_dir, b->state_dir) != 0 ||
           strcmp(a->run_dir, b->run_dir) != 0 || strcmp(a->health_listen, b->health_listen) != 0 ||
           a->health_tls != b->health_tls;
}

static void on_reload(uv_signal_t *handle, int signal)
{
    struct agent next = {.loop = agent.loop};
    struct error err = {0};
    (void)handle;
    (void)signal;
    int rv = load(&next, false, NULL, &err);
    if (rv == ERR_OK && needs_restart(&agent.config, &next.config)) {
        rv = error_set(
            &err, ERR_INVALID,
            "a change of cluster, node, listen, state_dir, run_dir, health.listen or health.tls needs a restart");
    }
    if (rv != ERR_OK) {
        free_contexts(&next);
        log_error(
            "config.refused",
            "message=\"%s\" msg=\"the configuration was not reloaded; the previous one stays in force\"",
            err.message);
        return;
    }
    if (!tls_context_equals(agent.tls, next.tls)) {
        control_disconnect_all();
        peers_disconnect_all();
    }
    free_contexts(&agent);
    agent = next;
    expiry_load(&agent.config);
    ports_configure(&agent);
    log_configure(agent.config.log_level, agent.config.log_format == AGENT_LOG_JSON);
    log_info("config.reloaded", "file=%s msg=\"reloaded the configuration and certificates\"", config_path);
}

/* Workers and the server go on, and nothing here has to be saved. */
static void on_stop(uv_signal_t *handle, int signal)
{
    (void)signal;
    log_info("agent.stopping", "node=%s msg=\"shutting down\"", agent.config.node);
    uv_stop(handle->loop);
}

static void on_slots_held(uv_signal_t *handle, int signal)
{
    (void)handle;
    (void)signal;
    comparison_begin(&agent);
    archive_check_begin(&agent);
}

static void watch_signals(void)
{
    static struct {
        int number;
        uv_signal_cb cb;
        uv_signal_t handle;
    } signals[] = {{.number = SIGHUP, .cb = on_reload},
                   {.number = SIGTERM, .cb = on_stop},
                   {.number = SIGINT, .cb = on_stop},
                   {.number = SLOTS_HELD_SIGNAL, .cb = on_slots_held}};
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        (void)uv_signal_init(agent.loop, &signals[i].handle);
        (void)uv_signal_start(&signals[i].handle, signals[i].cb, signals[i].number);
    }
}

static int claim_state_dir(struct error *err)
{
    const char *directory = agent.config.state_dir;
    if ((mkdir(directory, 0700) == 0 || errno == EEXIST) && lock_take(directory, EMBARGO_AGENT_LOCK) >= 0 &&
        lock_as_agent(directory)) {
        (void)mkdir(agent.config.run_dir, 0700); /* Those who need it complain. */
        return ERR_OK;
    }
    return errno == EAGAIN ? error_set(err, ERR_REFUSED, "state_dir: another agent uses %s", directory)
                           : error_set(err, ERR_IO, "state_dir: %s: %s", directory, strerror(errno));
}

/* So that an operator can start the server even while no controller runs. */
static void recover_files(void)
{
    struct error err;
    if (path_exists(TEXT("%s/" WORK_DIRECTORY "/journal", agent.config.data_dir))) {
        json_t *request = json_pack("{s:s, s:i}", "verb", VERB_RECOVER, "timeout_ms", RECOVER_TIMEOUT_MS);
        (void)operation_start(agent.loop, &agent.config, request, NULL, NULL, &err);
        json_decref(request);
    }
}

static void warn_of_environment(void)
{
    struct stat status;
    if (stat(agent.config.data_dir, &status) != 0) {
        print_warning(TEXT("postgres.data_dir: %s: %s", agent.config.data_dir, strerror(errno)));
    } else if (status.st_uid != geteuid()) {
        print_warning(
            TEXT("the agent must run as the owner of %s; check as that user", agent.config.data_dir));
    }
}

static int run(void)
{
    struct error err = {0};
    log_configure(agent.config.log_level, agent.config.log_format == AGENT_LOG_JSON);
    agent.loop = uv_default_loop();
    watch_signals();
    if (claim_state_dir(&err) != ERR_OK || control_open(&agent, &err) != ERR_OK) {
        log_error("agent.refused", "message=\"%s\" msg=\"the agent could not start\"", err.message);
        return EXIT_FAILURE;
    }
    revocations_load(&agent.config);
    expiry_load(&agent.config);
    anchor_resume(&agent.config);
    recover_files();
    health_open(&agent, ports_decide);
    comparison_begin(&agent);
    space_start(&agent);
    ports_configure(&agent);
    schedule_start(&agent);
    log_info("agent.started", "cluster=%s node=%s version=%s msg=\"pgregent-agent %s started\"",
             agent.config.cluster, agent.config.node, PGREGENT_VERSION, PGREGENT_VERSION);
    (void)uv_run(agent.loop, UV_RUN_DEFAULT);
    if (resolve_is_busy()) {
        _exit(EXIT_SUCCESS); /* exit() would wait for the name server. */
    }
    return EXIT_SUCCESS;
}

/* These need no certificate, so that an expired one keeps no unit from starting or stopping. */
static int serve_unit(int option)
{
    struct error err = {0};
    if (agent_config_load(config_path, &agent.config, &err) != ERR_OK) {
        (void)fprintf(stderr, "pgregent-agent: %s\n", err.message);
        return EXIT_BAD_CONFIGURATION;
    }
    if (option == 'r') {
        return gate_await(&agent.config) ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    if (option == 'B') {
        slot_files_hold(&agent.config);
        embargo_before_start(&agent.config);
        role_rules_prepare(&agent.config);
        server_close_port(&agent.config);
        return EXIT_SUCCESS;
    }
    planned_stop_announce(&agent.config);
    vip_pause(&agent.config.vip, VIP_SERVER);
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"config", required_argument, NULL, 'c'},
                                            {"check-config", no_argument, NULL, 'k'},
                                            {"worker", no_argument, NULL, 'w'},
                                            {"keeper", required_argument, NULL, 'K'},
                                            {"help", no_argument, NULL, 'h'},
                                            {"version", no_argument, NULL, 'V'},
                                            {"before-stop", no_argument, NULL, 's'},
                                            {"await-route", no_argument, NULL, 'r'},
                                            {"barrier", no_argument, NULL, 'b'},
                                            {"supervise", no_argument, NULL, 'S'},
                                            {"check-health", no_argument, NULL, 'H'},
                                            {"service", required_argument, NULL, 'v'},
                                            {"join", required_argument, NULL, 'j'},
                                            {"before-start", no_argument, NULL, 'B'},
                                            {NULL, 0, NULL, 0}};
    struct error err = {0};
    const char *verb = NULL, *copy = NULL;
    int task = 0;
    (void)signal(SIGPIPE, SIG_IGN);
    if (argc == 6 && strcmp(argv[1], "--read-archive") == 0) {
        return wal_reader_main(argv + 2);
    }
    options_clean_environment();
    for (int option; (option = getopt_long(argc, argv, "c:h", options, NULL)) != -1;) {
        switch (option) {
        case 'c': config_path = optarg; break;
        case 'b':
        case 'B':
        case 'k':
        case 's':
        case 'S':
        case 'H':
        case 'r': task = option; break;
        case 'v': verb = optarg; break;
        case 'j': copy = optarg; break;
        case 'w': worker_main();
        case 'K': return undo_run_keeper(optarg);
        case 'h': return fputs(usage, stdout) < 0;
        case 'V': return puts("pgregent-agent " PGREGENT_VERSION) < 0;
        default: return EXIT_BAD_CONFIGURATION;
        }
    }
    if (optind + (verb != NULL) != argc) {
        (void)fputs(usage, stderr);
        return EXIT_BAD_CONFIGURATION;
    }
    if (verb != NULL) {
        return requests_main(verb, argv[optind]);
    }
    if (task == 'H') {
        return health_check_main();
    }
    if (task != 'k' && geteuid() == 0) {
        (void)fputs("pgregent-agent: must not run as root; start it as the owner of the data directory\n",
                    stderr);
        return EXIT_BAD_CONFIGURATION;
    }
    if (task == 'b') {
        return barrier_main();
    }
    if (task == 'S') {
        return supervisor_main();
    }
    if (task == 'B' || task == 's' || task == 'r') {
        return serve_unit(task);
    }
    if (load(&agent, task != 'k', print_warning, &err) != ERR_OK) {
        (void)fprintf(stderr, "pgregent-agent: %s\n", err.message);
        return EXIT_BAD_CONFIGURATION;
    }
    if (task == 'k') {
        warn_of_environment();
        return printf("%s: good\n", config_path) < 0;
    }
    if (copy != NULL) {
        worker_join(&agent.config, copy);
    }
    return run();
}
