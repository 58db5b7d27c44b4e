/* What would keep a group from forming although every value in the file is valid by itself. */
#include "controller/service/config/config.h"

#include <errno.h>
#include <libgen.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/address.h"
#include "base/certificate_check.h"
#include "controller/service/config/hosts.h"

struct checker {
    const struct config *config;
    const struct raftlog_member *self;
    void (*warn)(const char *message);
    struct error *err;
};

struct endpoint {
    char host[HOST_SIZE];
    uint16_t port;
};

/* @address has been validated by config_load(). */
static struct endpoint split(const char *address)
{
    struct endpoint endpoint = {0};
    (void)address_parse(address, endpoint.host, sizeof endpoint.host, &endpoint.port);
    return endpoint;
}

__attribute__((format(printf, 2, 3))) static void warn_of(const struct checker *checker, const char *format,
                                                          ...)
{
    char message[sizeof checker->err->message];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(message, sizeof message, format, args);
    va_end(args);
    if (checker->warn != NULL) {
        checker->warn(message);
    }
}

static int check_ports_differ(const struct checker *checker)
{
    struct endpoint peer = split(checker->config->peer_listen);
    struct endpoint api = split(checker->config->api_listen);
    if (peer.port == api.port &&
        (host_is_same(peer.host, api.host) || host_is_wildcard(peer.host) || host_is_wildcard(api.host))) {
        return error_set(checker->err, ERR_INVALID,
                         "peer.listen and api.listen use the same port, %u; give each its own", peer.port);
    }
    return ERR_OK;
}

static int check_member(const struct checker *checker, const struct raftlog_member *member)
{
    const struct config *config = checker->config;
    struct endpoint peer = split(member->peer);
    if (config->n_controllers > 1 && host_is_wildcard(peer.host)) {
        return error_set(checker->err, ERR_INVALID,
                         "controllers: the others cannot connect to %s at %s; write the address of its host",
                         member->name, member->peer);
    }
    for (unsigned i = 0; i < config->n_controllers; i++) {
        const struct raftlog_member *other = &config->controllers[i];
        if (endpoint_is_same(member->peer, other->api)) {
            return error_set(checker->err, ERR_INVALID,
                             "controllers: %s is both the peer address of %s and the api address of %s; give "
                             "each its own port",
                             member->peer, member->name, other->name);
        }
        if (host_is_loopback(peer.host) && !host_is_loopback(split(other->peer).host)) {
            warn_of(checker, "controllers: %s can reach %s at %s only if both run on the same host",
                    other->name, member->name, member->peer);
        }
    }
    return ERR_OK;
}

/* Does @listen take the connections that go to @advertised? Where the hosts differ, address translation may be
 * at work, so only what is certainly wrong is refused. */
static int check_listen(const struct checker *checker, const char *key, const char *listen,
                        const char *advertised)
{
    const struct config *config = checker->config;
    struct endpoint ours = split(listen);
    struct endpoint listed = split(advertised);
    for (unsigned i = 0; i < config->n_controllers; i++) {
        const struct raftlog_member *other = &config->controllers[i];
        if (other != checker->self &&
            (endpoint_is_same(listen, other->peer) || endpoint_is_same(listen, other->api))) {
            return error_set(
                checker->err, ERR_INVALID,
                "%s: %s is the address of controller %s; this file is for %s, which is listed at %s", key,
                listen, other->name, config->name, advertised);
        }
    }
    bool is_same_host = host_is_same(ours.host, listed.host);
    bool is_unreachable = host_is_loopback(ours.host) && !host_is_loopback(listed.host);
    bool is_needed_by_peers = config->n_controllers > 1 && listen == config->peer_listen;
    if (is_needed_by_peers && (is_unreachable || (is_same_host && ours.port != listed.port))) {
        return error_set(checker->err, ERR_INVALID,
                         "%s is %s, but the other controllers connect to %s at %s; make the two agree", key,
                         listen, config->name, advertised);
    }
    struct in6_addr ip;
    bool is_other_ip = !is_same_host && !host_is_wildcard(ours.host) && host_to_ip(ours.host, &ip) &&
                       host_to_ip(listed.host, &ip);
    if (ours.port != listed.port || is_unreachable || is_other_ip) {
        warn_of(checker, "%s is %s, but controllers lists %s at %s; that works only with port forwarding",
                key, listen, config->name, advertised);
    }
    return ERR_OK;
}

/* Only warnings: the file may be checked on another host, or before the network is set up. */
static void look_up(const struct checker *checker, const char *key, const char *address, bool is_local)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    struct endpoint endpoint = split(address);
    int rv = getaddrinfo(endpoint.host, NULL, &hints, &found);
    if (rv != 0) {
        warn_of(checker, "%s: could not resolve \"%s\": %s", key, endpoint.host, gai_strerror(rv));
        return;
    }
    int fd = is_local ? socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0) : -1;
    if (fd >= 0) {
        /* Port 0, because the controller may be running. */
        if (bind(fd, found->ai_addr, found->ai_addrlen) != 0 && errno == EADDRNOTAVAIL) {
            warn_of(checker, "%s: %s is not an address of this host, so the controller cannot start here",
                    key, endpoint.host);
        }
        (void)close(fd);
    }
    freeaddrinfo(found);
}

static int check_data_dir(const struct checker *checker)
{
    const char *path = checker->config->data_dir;
    char copy[sizeof checker->config->data_dir];
    struct stat status;
    if (stat(path, &status) == 0) {
        if (S_ISDIR(status.st_mode) && access(path, R_OK | W_OK | X_OK) == 0) {
            return ERR_OK;
        }
        return error_set(
            checker->err, ERR_INVALID,
            "data_dir: %s: %s; it must be a directory that belongs to the user who runs pgregentd", path,
            strerror(S_ISDIR(status.st_mode) ? errno : ENOTDIR));
    }
    (void)snprintf(copy, sizeof copy, "%s", path);
    const char *parent = dirname(copy);
    if (access(parent, W_OK | X_OK) != 0) {
        warn_of(checker, "data_dir: cannot create %s (%s); create %s for the user who runs pgregentd", path,
                strerror(errno), parent);
    }
    return ERR_OK;
}

static void warn_of_environment(const struct checker *checker)
{
    const struct config *config = checker->config;
    look_up(checker, "peer.listen", config->peer_listen, true);
    look_up(checker, "api.listen", config->api_listen, true);
    for (unsigned i = 0; i < config->n_controllers; i++) {
        look_up(checker, "controllers.peer", config->controllers[i].peer, false);
    }
    if (config->n_controllers == 2) {
        warn_of(checker, "controllers: a group of two stops when either one fails; use three");
    }
}

int config_check(const struct config *config, void (*warn)(const char *message), struct error *err)
{
    struct checker checker = {.config = config, .self = config->controllers, .warn = warn, .err = err};
    while (strcmp(checker.self->name, config->name) != 0) { /* config_load() has found it. */
        checker.self++;
    }
    struct endpoint api = split(checker.self->api);
    const struct certificate_use use = {.name = config->name,
                                        .api_host = api.host,
                                        .ca = config->tls_ca,
                                        .certificate = config->tls_cert,
                                        .key = config->tls_key};
    int rv = check_ports_differ(&checker);
    for (unsigned i = 0; rv == ERR_OK && i < config->n_controllers; i++) {
        rv = check_member(&checker, &config->controllers[i]);
    }
    rv = rv == ERR_OK ? check_listen(&checker, "peer.listen", config->peer_listen, checker.self->peer) : rv;
    rv = rv == ERR_OK ? check_listen(&checker, "api.listen", config->api_listen, checker.self->api) : rv;
    rv = rv == ERR_OK ? certificate_check(&use, warn, err) : rv;
    rv = rv == ERR_OK ? check_data_dir(&checker) : rv;
    if (rv == ERR_OK && warn != NULL) {
        warn_of_environment(&checker);
    }
    return rv;
}
