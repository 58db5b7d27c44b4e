/* pgregent-vip: holds the virtual address while the agent asks for that (agent/routing/decision.h). It is a process
 * of its own so that the agent, and the servers that it starts, need no capabilities. */
#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/watchdog.h"
#include "vip/connections.h"
#include "vip/filter.h"
#include "vip/neighbors.h"
#include "vip/ownership.h"

enum {
    EXIT_BAD_CONFIGURATION = 2,
    TICK_MS = 100,
    BUSY_TICK_MS = 20,
    RENEW_EVERY_MS = 1000,
    PROBE_EVERY_MS = 80,
    ANNOUNCE_EVERY_MS = 250, /* While a former holder may still answer. */
    REMIND_EVERY_MS = 2000,
    FILTER_EVERY_MS = 10000, /* After nft has failed, or in case the rule was changed. */
};

static const char usage[] = "usage: pgregent-vip [--config FILE] [--before-pooler-stop]\n"
                            "\n"
                            "  --config FILE          default: /etc/pgregent/" VIP_FILE_NAME "\n"
                            "  --before-pooler-stop   for PgBouncer's unit: delay its new connections\n"
                            "  --version              print the version\n"
                            "  --help                 print this text\n";

static struct vip_config config;
static volatile sig_atomic_t is_ending;
static struct {
    struct ownership ownership;
    struct ownership_facts facts;
    struct neighbors neighbors;
    struct vip_answer answer;
    bool is_closed[VIP_PORTS_NR]; /* In the filter. */
    char rival[VIP_RIVAL_SIZE];
    uint64_t surveyed_ms, sent_ms, filtered_ms;
} holder = {.neighbors.fd = -1};

/* --- The host */

static void set_obstacle(const char *obstacle)
{
    if (*obstacle != '\0' && strcmp(obstacle, holder.answer.obstacle) != 0) {
        log_warning("vip.failed",
                    "address=%s reason_code=vip_unavailable msg=\"cannot have the virtual address: %s\"",
                    config.address.text, obstacle);
    }
    (void)text_format(holder.answer.obstacle, sizeof holder.answer.obstacle, "%s", obstacle);
    holder.facts.is_possible = *obstacle == '\0';
}

static void renew(void)
{
    int error = interface_renew(&holder.neighbors.interface, &config.address);
    if (error != 0) {
        set_obstacle(TEXT("could not add it: %s", strerror(error)));
    }
}

/* Interfaces come and go. Returns whether the kernel has the address. */
static bool survey(void)
{
    struct interface found, *known = &holder.neighbors.interface;
    struct error err = {0};
    int rv = interface_find(&config.address, &found, &err);
    if (rv != ERR_OK || found.index != known->index ||
        memcmp(found.hardware, known->hardware, ETH_ALEN) != 0) {
        neighbors_close(
            &holder.neighbors); /* So the address, which may be the host's own now, is left alone. */
        if (rv == ERR_OK && !neighbors_open(&holder.neighbors, &found, &config.address)) {
            rv = error_set(&err, ERR_IO, "could not open a raw socket: %s", strerror(errno));
        }
    }
    holder.answer.is_outside = rv == ERR_NOT_FOUND;
    set_obstacle(err.message);
    return rv == ERR_OK && found.has_address;
}

/* Returns whether it has written the table. */
static bool apply_filter(uint64_t now)
{
    bool is_flushed = (holder.is_closed[VIP_SERVER] || holder.is_closed[VIP_POOLER]) &&
                      !holder.answer.is_unfiltered && filter_is_empty();
    bool is_due = is_flushed || holder.filtered_ms == 0,
         is_stale = now - holder.filtered_ms >= FILTER_EVERY_MS;
    for (enum vip_port port = 0; port < VIP_PORTS_NR; port++) {
        bool is_closed = config.ports[port] != 0 && holder.ownership.closed_ms[port] != 0;
        is_due |=
            is_closed != holder.is_closed[port] || (is_stale && (is_closed || holder.answer.is_unfiltered));
        holder.is_closed[port] = is_closed;
    }
    if (!is_due) {
        return false;
    }
    bool has_failed = !filter_apply(&config, holder.is_closed);
    if (has_failed && !holder.answer.is_unfiltered) {
        log_warning("vip.failed",
                    "address=%s reason_code=vip_unfiltered hint=\"Install nftables.\" "
                    "msg=\"cannot delay new connections, because nft is missing or fails\"",
                    config.address.text);
    }
    holder.answer.is_unfiltered = has_failed;
    holder.filtered_ms = now;
    if (is_flushed && !has_failed) {
        log_info("vip.refiltered", "address=%s msg=\"restored the table of nftables, which was flushed\"",
                 config.address.text);
    }
    return true;
}

static void tell_neighbors(uint64_t now)
{
    const struct ownership *ownership = &holder.ownership;
    bool is_new = now - ownership->since_ms < VIP_RIVAL_MS;
    bool is_probing = ownership_is_probing(ownership, now);
    uint64_t every_ms = is_probing ? PROBE_EVERY_MS : is_new ? ANNOUNCE_EVERY_MS : REMIND_EVERY_MS;
    if ((ownership->state != OWNERSHIP_PROBING && ownership->state != OWNERSHIP_HELD) ||
        (holder.sent_ms >= ownership->since_ms && now - holder.sent_ms < every_ms)) {
        return;
    }
    holder.sent_ms = now;
    if (is_probing || !is_new) {
        neighbors_probe(&holder.neighbors);
    }
    if (!is_probing) {
        neighbors_announce(&holder.neighbors);
    }
}

/* --- The loop */

/* No client may be refused: the filter is in place before the address comes, and until it has gone. */
static void step(void)
{
    struct ownership *ownership = &holder.ownership;
    uint64_t now = clock_now_ms();
    bool held = ownership_holds(ownership), is_due = now - holder.surveyed_ms >= RENEW_EVERY_MS;
    holder.surveyed_ms = is_due ? now : holder.surveyed_ms;
    holder.facts.is_missing = is_due && !survey();
    if (holder.facts.is_missing && ownership->state == OWNERSHIP_HELD) {
        ownership->since_ms = now; /* It was removed, and has to be announced anew. */
    }
    if (neighbors_find_rival(&holder.neighbors, holder.rival)) {
        ownership->rival_ms = now;
    }
    holder.facts.is_ending = is_ending;
    if (ownership->state == OWNERSHIP_FREE) {
        uint8_t chance = 0;
        holder.facts.jitter_ms = getrandom(&chance, sizeof chance, GRND_NONBLOCK) > 0 ? chance : 0;
    }
    ownership_step(ownership, &holder.facts, now);
    if (held && !ownership_holds(ownership)) {
        unsigned n = holder.neighbors.fd < 0 ? 0 : connections_abort(&config, 0);
        interface_remove(&holder.neighbors.interface, &config.address);
        log_info("vip.released", "address=%s connections=%u msg=\"released the virtual address\"",
                 config.address.text, n);
    }
    bool has_filtered = apply_filter(now);
    if (ownership_holds(ownership) && ownership->request.is_standby && (has_filtered || is_due)) {
        (void)connections_abort(&config,
                                config.ports[VIP_SERVER]); /* They got in while there was no filter. */
    }
    if (ownership_holds(ownership) && (is_due || !held)) {
        renew();
    }
    if (ownership_holds(ownership) && !held) {
        log_info("vip.taken", "address=%s msg=\"took the virtual address\"", config.address.text);
    }
    if (holder.facts.is_possible) {
        tell_neighbors(now);
    }
    for (enum vip_port port = 0; port < VIP_PORTS_NR; port++) {
        if (holder.is_closed[port] && now - ownership->closed_ms[port] < VIP_DRAIN_MS) {
            connections_find(&config, holder.facts.has_connections);
            break;
        }
    }
}

static size_t compose_answer(char ret_bytes[VIP_MESSAGE_SIZE])
{
    struct vip_answer answer = holder.answer;
    uint64_t now = clock_now_ms();
    answer.holds = ownership_holds(&holder.ownership) && holder.facts.is_possible;
    answer.is_pooler_stopped = ownership_is_pooler_stopped(&holder.ownership, now);
    for (enum vip_port port = 0; port < VIP_PORTS_NR; port++) {
        answer.is_drained[port] = ownership_is_drained(&holder.ownership, &holder.facts, port, now);
    }
    if (ownership_is_contested(&holder.ownership, now)) {
        (void)memcpy(answer.rival, holder.rival, sizeof answer.rival);
    }
    return vip_answer_encode(&answer, ret_bytes);
}

static void serve(int fd)
{
    char bytes[VIP_MESSAGE_SIZE];
    struct sockaddr_un sender;
    socklen_t size = sizeof sender;
    struct vip_request request;
    enum ownership_state state = holder.ownership.state;
    (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1,
               state == OWNERSHIP_PROBING || state == OWNERSHIP_LEAVING ? BUSY_TICK_MS : TICK_MS);
    watchdog_feed();
    ssize_t length = recvfrom(fd, bytes, sizeof bytes, 0, (struct sockaddr *)&sender, &size);
    bool is_asked = length > 0 && vip_request_decode(bytes, (size_t)length, &request);
    if (is_asked) {
        ownership_hear(&holder.ownership, &request);
    }
    step();
    if (is_asked) {
        (void)sendto(fd, bytes, compose_answer(bytes), 0, (const struct sockaddr *)&sender, size);
    }
}

static void on_stop(int signal)
{
    (void)signal;
    is_ending = true;
}

static int run(void)
{
    log_configure(LOG_LEVEL_INFO, false);
    (void)signal(SIGTERM, on_stop);
    (void)signal(SIGINT, on_stop);
    (void)umask(S_IRWXG | S_IRWXO);
    watchdog_start();
    int fd = vip_listen(&config);
    if (fd < 0) {
        (void)fprintf(stderr, "pgregent-vip: could not listen at %s: %s\n", config.socket, strerror(errno));
        return EXIT_FAILURE;
    }
    if (survey()) { /* After a crash. Its clients stay connected if the agent still wants it. */
        uint64_t now = clock_now_ms();
        holder.ownership =
            (struct ownership){.state = OWNERSHIP_HELD,
                               .since_ms = now,
                               .request = {.order = VIP_OFFER, .is_open = {false, true}, .sent_ms = now}};
    }
    while (!is_ending || ownership_holds(&holder.ownership)) {
        serve(fd);
    }
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"config", required_argument, NULL, 'c'},
                                            {"before-pooler-stop", no_argument, NULL, 's'},
                                            {"help", no_argument, NULL, 'h'},
                                            {"version", no_argument, NULL, 'V'},
                                            {NULL, 0, NULL, 0}};
    const char *path = "/etc/pgregent/" VIP_FILE_NAME;
    bool pauses = false;
    struct error err = {0};
    for (int option; (option = getopt_long(argc, argv, "c:h", options, NULL)) != -1;) {
        switch (option) {
        case 'c': path = optarg; break;
        case 's': pauses = true; break;
        case 'h': return fputs(usage, stdout) < 0;
        case 'V': return puts("pgregent-vip " PGREGENT_VERSION) < 0;
        default: return EXIT_BAD_CONFIGURATION;
        }
    }
    if (optind < argc) {
        (void)fputs(usage, stderr);
        return EXIT_BAD_CONFIGURATION;
    }
    if (vip_config_load(path, &config, &err) != ERR_OK) {
        (void)fprintf(stderr, "pgregent-vip: %s\n", err.message);
        return EXIT_BAD_CONFIGURATION;
    }
    if (pauses) {
        vip_pause(&config, VIP_POOLER);
        return EXIT_SUCCESS;
    }
    return run();
}
