/* pgregentd: options, signals, the loop. */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/resolve.h"
#include "base/watchdog.h"
#include "controller/service/daemon/daemon.h"
#include "controller/service/daemon/descriptors.h"
#include "controller/service/daemon/heap.h"
#include "controller/service/daemon/takeover.h"
#include "raftlog/library.h"

static const char usage[] =
    "usage: pgregentd [--config FILE] [--bootstrap | --recover] [--check-config]\n"
    "\n"
    "  --config FILE    configuration file (default /etc/pgregent/pgregent.yaml)\n"
    "  --bootstrap      initialize a new group and exit; run it once on each\n"
    "                   controller before the first start\n"
    "  --recover        turn this controller into a group of one and exit; use it\n"
    "                   only when the majority is lost for good, and empty the\n"
    "                   data_dir of every other controller\n"
    "  --take-over ID   with --recover, for \"pgregent site takeover\": begin a\n"
    "                   failover in the cluster GROUP/CLUSTER of the former group\n"
    "  --keep-primary   with --take-over: go on with the recorded primary\n"
    "  --check-config   check the configuration and certificates, then exit\n"
    "  --journal FILE   record every event and command in FILE for later replay\n"
    "  --version        print the version and exit\n"
    "\n"
    "SIGHUP reloads the configuration and certificates. SIGTERM hands over leadership and exits.\n"
    "Exit status: 0 clean shutdown, 1 failure, 2 invalid options or configuration, or upgrade needed.\n";

struct options {
    const char *config_path;
    const char *journal_path;
    const char *take_over;
    int bootstrap, recover, keeps_primary, check_only;
};

static void on_signal(uv_signal_t *handle, int number)
{
    if (number == SIGHUP) {
        daemon_reload(handle->data);
    } else {
        daemon_stop(handle->data, 0);
    }
}

static void watch_signals(struct daemon *daemon, uv_signal_t handles[3])
{
    const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    for (int i = 0; i < 3; i++) {
        (void)uv_signal_init(daemon->loop, &handles[i]);
        handles[i].data = daemon;
        (void)uv_signal_start(&handles[i], on_signal, numbers[i]);
        uv_unref((uv_handle_t *)&handles[i]);
    }
}

static int parse(int argc, char **argv, struct options *ret_options)
{
    const struct option longs[] = {{"config", required_argument, NULL, 'c'},
                                   {"bootstrap", no_argument, &ret_options->bootstrap, 1},
                                   {"recover", no_argument, &ret_options->recover, 1},
                                   {"take-over", required_argument, NULL, 't'},
                                   {"keep-primary", no_argument, &ret_options->keeps_primary, 1},
                                   {"check-config", no_argument, &ret_options->check_only, 1},
                                   {"journal", required_argument, NULL, 'j'},
                                   {"help", no_argument, NULL, 'h'},
                                   {"version", no_argument, NULL, 'V'},
                                   {NULL, 0, NULL, 0}};
    for (int c; (c = getopt_long(argc, argv, "c:h", longs, NULL)) != -1;) {
        if (c == 'c') {
            ret_options->config_path = optarg;
        } else if (c == 'j') {
            ret_options->journal_path = optarg;
        } else if (c == 't') {
            ret_options->take_over = optarg;
        } else if (c == 'h') {
            (void)fputs(usage, stdout);
            exit(0);
        } else if (c == 'V') {
            (void)puts("pgregentd " PGREGENT_VERSION);
            exit(0);
        } else if (c != 0) {
            return 2;
        }
    }
    if (optind < argc || (ret_options->bootstrap && ret_options->recover) ||
        (ret_options->take_over != NULL ? !ret_options->recover : ret_options->keeps_primary)) {
        (void)fputs(usage, stderr);
        return 2;
    }
    return 0;
}

static void print_warning(const char *message)
{
    (void)fprintf(stderr, "pgregentd: warning: %s\n", message);
}

int main(int argc, char **argv)
{
    struct options options = {.config_path = "/etc/pgregent/pgregent.yaml"};
    static struct daemon daemon;
    struct error err;
    if (parse(argc, argv, &options) != 0) {
        return 2;
    }
    daemon.config_path = options.config_path;
    const struct config *config = &daemon.config;
    if (library_check(&err) != ERR_OK || config_load(options.config_path, &daemon.config, &err) != ERR_OK ||
        /* Not at a normal start: a configuration that has worked keeps working. */
        ((options.check_only || options.bootstrap) &&
         config_check(config, options.check_only ? print_warning : NULL, &err) != ERR_OK) ||
        raftlog_check_certificates(config->name, config->tls_ca, config->tls_cert, config->tls_key, &err) !=
            ERR_OK ||
        (options.take_over != NULL && takeover_compose(config, options.take_over, options.keeps_primary != 0,
                                                       &daemon.takeover_entry, &err) != ERR_OK)) {
        (void)fprintf(stderr, "pgregentd: %s\n", err.message);
        return 2;
    }
    if (options.check_only) {
        (void)printf("%s: good\n", options.config_path);
        return 0;
    }
    heap_configure();
    descriptors_raise_limit();
    uv_loop_t loop;
    daemon_init(&daemon, &loop);
    if (options.journal_path != NULL && !journal_open(&daemon.clusters.journal, options.journal_path)) {
        (void)fprintf(stderr, "pgregentd: cannot open the journal %s: %s\n", options.journal_path,
                      strerror(errno));
        return 2;
    }
    log_configure(config->log_level, config->log_format == LOG_FORMAT_JSON);
    (void)signal(SIGPIPE, SIG_IGN);

    uv_signal_t signals[3];
    (void)uv_loop_init(&loop);
    watch_signals(&daemon, signals);
    if (daemon_start(&daemon, options.bootstrap != 0, options.recover != 0, &err) != ERR_OK) {
        log_error("daemon.refused", "reason_code=%s message=\"%s\" msg=\"the controller could not start\"",
                  err.reason_code, err.message);
        _exit(daemon.clusters.is_outdated ? EXIT_REFUSED
                                          : 1); /* Nothing was done yet; the kernel closes what is open. */
    }
    log_info("daemon.started", "name=%s version=%s msg=\"pgregentd %s started\"", config->name,
             PGREGENT_VERSION, PGREGENT_VERSION);
    if (options.bootstrap != 0 || options.recover != 0) {
        daemon_stop(&daemon, 0);
    }
    watchdog_start();
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    if (resolve_is_busy()) {
        _exit(daemon.exit_code); /* exit() would wait for the name server, perhaps for half a minute. */
    }
    for (int i = 0; i < 3; i++) {
        uv_close((uv_handle_t *)&signals[i], NULL);
    }
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    if (uv_loop_close(&loop) != 0) {
        log_warning(
            "daemon.leftovers",
            "message=\"handles were still open at the end\" msg=\"shutdown was incomplete; this is harmless, but please report it\"");
    }
    return daemon.exit_code;
}
