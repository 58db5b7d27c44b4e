/* Where the controllers are, and who is asking: options first, then the environment, then
 * ~/.config/pgregent.yaml or, without that, the file that `pgregent init` or `join` has written for root. */
#include <ifaddrs.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/address.h"
#include "base/file.h"
#include "base/units.h"
#include "cli/cli.h"
#include "setup/setup.h"
#include "yaml/keys.h"

static const char *const outputs[] = {"text", "json", NULL};

static const struct key keys[] = {
    KEY_ARRAY("endpoints", KEY_LIST, struct cli, endpoints, n_endpoints, .type.kind = VALUE_ADDRESS),
    KEY("ca", struct cli, ca, PATH, ""),
    KEY("cert", struct cli, cert, PATH, ""),
    KEY("key", struct cli, key, PATH, ""),
    KEY("output", struct cli, output, WORD, "text", .words = outputs),
    KEY("timeout", struct cli, timeout_ms, DURATION, "", .least = 100, .most = 3600000),
    KEYS_END,
};

static int load_file(struct cli *cli)
{
    const char *home = getenv("HOME");
    char path[PATH_MAX], *text = NULL;
    size_t length;
    struct error err = {0};
    (void)snprintf(path, sizeof path, "%s/.config/pgregent.yaml", home == NULL ? "" : home);
    if (access(path, F_OK) != 0 && access(CLI_FILE, R_OK) == 0) {
        (void)snprintf(path, sizeof path, CLI_FILE);
    }
    int rv = access(path, F_OK) == 0 ? file_read(path, &text, &length, &err) : ERR_OK;
    if (rv == ERR_OK) {
        /* Without a file everything has its default. */
        rv = keys_read(keys, text == NULL ? "{}" : text, text == NULL ? 2 : length, path, cli, &err);
    }
    free(text);
    return rv == ERR_OK ? EXIT_DONE : complain_of(EXIT_USAGE, error_problem(&err));
}

/* What stands above the file: NULL where neither says anything. */
static const char * override(const struct cli *cli, enum option_id option, const char *variable)
{
    const char *value = getenv(variable);
    return cli->options[option] != NULL      ? cli->options[option]
           : value != NULL && *value != '\0' ? value
                                             : NULL;
}

static int take_endpoint(const char *text, char *ret_endpoint, size_t size)
{
    char advice[VALUE_TEXT_SIZE];
    const struct value_type type = {.kind = VALUE_ADDRESS, .size = size};
    if (value_parse(&type, text, ret_endpoint)) {
        return EXIT_DONE;
    }
    (void)value_advise(&type, text, advice, sizeof advice);
    return complain(EXIT_USAGE, "endpoints: expected host:port or [address]:port, not \"%s\"%s%s", text,
                    *advice == '\0' ? "" : "; ", advice);
}

static int take_endpoints(struct cli *cli, const char *text)
{
    static const char separators[] = ", \t";
    int exit_code = EXIT_DONE;
    cli->n_endpoints = 0;
    for (text += strspn(text, separators); exit_code == EXIT_DONE && *text != '\0';
         text += strspn(text, separators)) {
        char endpoint[VALUE_TEXT_SIZE];
        size_t length = strcspn(text, separators);
        if (cli->n_endpoints == ENDPOINTS_MAX) {
            return complain(EXIT_USAGE, "endpoints: more than %d", ENDPOINTS_MAX);
        }
        (void)snprintf(endpoint, sizeof endpoint, "%.*s", (int)length, text);
        exit_code = take_endpoint(endpoint, cli->endpoints[cli->n_endpoints++], sizeof cli->endpoints[0]);
        text += length;
    }
    return exit_code;
}

/* The shell leaves "~" alone in --ca=~/ca.crt and in quoted variables. */
static int take_path(const char *name, const char *path, char *ret_path, size_t size)
{
    const char *home = getenv("HOME");
    if (path == NULL) {
        return EXIT_DONE;
    }
    bool is_in_home = home != NULL && strncmp(path, "~/", 2) == 0;
    if ((size_t)snprintf(ret_path, size, "%s%s", is_in_home ? home : "", path + is_in_home) >= size) {
        return complain(EXIT_USAGE, "%s: the path is longer than the limit of %zu bytes", name, size - 1);
    }
    return EXIT_DONE;
}

/* This host's own controller answers whichever other host or link has failed. */
static void begin_at_own_controller(struct cli *cli)
{
    struct ifaddrs *all = NULL;
    (void)getifaddrs(&all);
    for (unsigned i = cli->n_endpoints; i-- > 0;) {
        char host[NI_MAXHOST] = "", own[NI_MAXHOST];
        uint16_t port;
        (void)address_parse(cli->endpoints[i], host, sizeof host, &port);
        for (const struct ifaddrs *each = all; each != NULL; each = each->ifa_next) {
            const int family = each->ifa_addr != NULL ? each->ifa_addr->sa_family : AF_UNSPEC;
            const socklen_t size =
                family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
            if ((family == AF_INET || family == AF_INET6) &&
                getnameinfo(each->ifa_addr, size, own, sizeof own, NULL, 0, NI_NUMERICHOST) == 0 &&
                strcmp(own, host) == 0) {
                cli->endpoint = i;
            }
        }
    }
    freeifaddrs(all);
}

int settings_load(struct cli *cli)
{
    int exit_code = load_file(cli);
    const char *endpoints = override(cli, OPTION_ENDPOINTS, "PGREGENT_ENDPOINTS");
    const char *output = override(cli, OPTION_OUTPUT, "PGREGENT_OUTPUT");
    const char *timeout = override(cli, OPTION_TIMEOUT, "PGREGENT_TIMEOUT");
    if (exit_code == EXIT_DONE && endpoints != NULL) {
        exit_code = take_endpoints(cli, endpoints);
    } else if (exit_code == EXIT_DONE) {
        cli->learns_endpoints = true;
        begin_at_own_controller(cli);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = take_path("ca", override(cli, OPTION_CA, "PGREGENT_CA"), cli->ca, sizeof cli->ca);
    }
    if (exit_code == EXIT_DONE) {
        exit_code =
            take_path("cert", override(cli, OPTION_CERT, "PGREGENT_CERT"), cli->cert, sizeof cli->cert);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = take_path("key", override(cli, OPTION_KEY, "PGREGENT_KEY"), cli->key, sizeof cli->key);
    }
    if (exit_code == EXIT_DONE && output != NULL) {
        cli->output = strcasecmp(output, "json") == 0 ? OUTPUT_JSON : OUTPUT_TEXT;
        if (cli->output == OUTPUT_TEXT && strcasecmp(output, "text") != 0) {
            exit_code = complain(EXIT_USAGE, "output: expected text or json, not \"%s\"", output);
        }
    }
    if (exit_code == EXIT_DONE && timeout != NULL && !duration_parse(timeout, &cli->timeout_ms)) {
        exit_code = complain(EXIT_USAGE, "timeout: expected a duration such as 30s, not \"%s\"", timeout);
    }
    return exit_code;
}
