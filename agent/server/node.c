#include "agent/server/node.h"

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "agent/server/journal.h"
#include "agent/server/server.h"
#include "agent/server/unit.h"
#include "agent/settings.h"
#include "agent/wal/wal.h"
#include "base/json_stream.h"
#include "cluster/reasons.h"
#include "cluster/repository.h"
#include "cluster/server_programs.h"

#define CHECK_DATA_DIR "Check postgres.data_dir in its agent.yaml"

static bool is_check(const struct job *job)
{
    return strcmp(job->verb, "check") == 0;
}

static bool fills_directory(const struct job *job)
{
    return strcmp(job->verb, "reclone") == 0 || strcmp(job->verb, AGENT_BACKUP) == 0 ||
           strcmp(job->verb, AGENT_RESTORE) == 0;
}

void node_set_version(struct job *job, unsigned version)
{
    const char *debian = TEXT("/usr/lib/postgresql/%u/bin", version),
               *red_hat = TEXT("/usr/pgsql-%u/bin", version);
    job->version = version;
    (void)text_format(job->bin, sizeof job->bin, "%s",
                      *job->config->bin_dir != '\0'                  ? job->config->bin_dir
                      : !path_exists(debian) && path_exists(red_hat) ? red_hat
                                                                     : debian);
}

static bool holds_only_own_files(const struct job *job)
{
    struct names own, entries;
    bool is_empty = directory_list(job->data, &entries);
    journal_list_own_files(job, &own);
    for (size_t i = 0; i < entries.n; i++) {
        is_empty &= names_have(&own, entries.list[i]);
    }
    names_release(&own);
    names_release(&entries);
    return is_empty;
}

void node_locate(struct job *job)
{
    struct stat status;
    char version[16] = "";
    /* Its disk may fail, or not be mounted, for a while. */
    if (realpath(job->config->data_dir, job->data) == NULL || stat(job->data, &status) != 0) {
        job_try_later(job, PROBLEM(.code = REASON_DATA_MISSING,
                                   .message = TEXT("there is no PostgreSQL data directory at %s: %s",
                                                   job->config->data_dir, strerror(errno)),
                                   .hint = "Check that its disk is mounted."));
    }
    /* Another user cannot see the server's processes, and would report a running server as stopped. */
    if (status.st_uid != geteuid()) {
        job_try_later(job, PROBLEM(.code = "agent_wrong_user",
                                   .message = TEXT("%s belongs to user %u, but the agent runs as %u",
                                                   job->data, status.st_uid, geteuid()),
                                   .hint = "Check that its disk is mounted."));
    }
    (void)text_format(job->work, sizeof job->work, "%s/" WORK_DIRECTORY, job->data);
    enum journal_state state = journal_read(job);
    bool is_away = !journal_has_server(job) && state != JOURNAL_NONE && state != JOURNAL_INSTALLED;
    (void)text_format(job->place, sizeof job->place, "%s%s", is_away ? job->work : job->data,
                      !is_away                      ? ""
                      : state == JOURNAL_INSTALLING ? "/new"
                                                    : "/old");
    (void)file_head(TEXT("%s/PG_VERSION", job->place), version, sizeof version);
    node_set_version(job, (unsigned)strtoul(version, NULL, 10));
    if (job->version == 0 && !is_away && !journal_has_server(job)) {
        /* Only an operator has an empty directory filled: the disk may merely be unmounted. */
        bool is_empty = holds_only_own_files(job);
        job->place[0] = '\0';
        if (!is_empty || (!fills_directory(job) && !is_check(job))) {
            job_try_later(job,
                          PROBLEM(.code = REASON_DATA_MISSING,
                                  .message = TEXT("there is no PostgreSQL data directory at %s", job->data),
                                  .hint = PHRASE("Check that its disk is mounted%s.",
                                                 is_empty ? ", or run \"pgregent node reclone NODE\"" : "")));
        }
    }
}

/* Behind address translation the ports cannot be compared. */
static bool is_local_host(const char *host)
{
    struct addrinfo *found = NULL;
    bool is_local = false;
    (void)getaddrinfo(host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
    for (const struct addrinfo *each = found; each != NULL && !is_local; each = each->ai_next) {
        int fd = socket(each->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd >= 0) {
            is_local = bind(fd, each->ai_addr, each->ai_addrlen) == 0;
            (void)close(fd);
        }
    }
    if (found != NULL) {
        freeaddrinfo(found);
    }
    return is_local;
}

static _Noreturn void refuse_other_server(struct job *job, const char *message, const char *hint)
{
    job_refuse(job, PROBLEM(.code = REASON_WRONG_SERVER, .message = message, .detail = "Nothing was changed.",
                            .hint = hint));
}

/* Without a stamp, only the port tells two servers of one cluster on one host apart. */
static void verify_port(struct job *job, const struct postmaster *running)
{
    uint64_t port = json_count_at(job->arguments, "port");
    if (port == 0 || running->port == port || !is_local_host(json_text_at(job->arguments, "host"))) {
        return;
    }
    const char *finding = TEXT("the server in %s uses port %u, not %" PRIu64, job->data, running->port, port);
    if (!is_check(job)) {
        refuse_other_server(job, finding, CHECK_DATA_DIR ".");
    }
    job_warn(job,
             PROBLEM(.code = REASON_WRONG_SERVER, .message = finding,
                     .hint = "Unless that port is forwarded, check postgres.data_dir in its agent.yaml."));
}

static void verify_stamp(struct job *job, const struct stamp *stamp, bool is_running)
{
    if (strcmp(stamp->cluster, job->config->cluster) != 0) {
        refuse_other_server(job, TEXT("%s is stamped for cluster %s", job->data, stamp->cluster),
                            CHECK_DATA_DIR ".");
    }
    if (!is_check(job) && strcmp(stamp->group, job->config->group) != 0 &&
        strcmp(stamp->group, json_text_at(job->arguments, "take_over")) != 0) {
        refuse_other_server(job, TEXT("%s is stamped by controller group %s", job->data, stamp->group),
                            CHECK_DATA_DIR ".");
    }
    /* A new standby carries the stamp of its source until `apply` has added it. */
    if (strcmp(stamp->node, job->node) != 0 && !(is_check(job) && is_running)) {
        refuse_other_server(job, TEXT("%s is stamped for node %s", job->data, stamp->node),
                            PHRASE(CHECK_DATA_DIR
                                   "; if it is a copy of %s, see \"Copies\" in docs/reference/agent.md.",
                                   stamp->node));
    }
}

/* A running postmaster must not pass for a stopped one. A process of another user has merely reused the pid. */
static bool is_hidden(pid_t pid)
{
    struct stat status;
    char text[1024];
    (void)file_head(TEXT("/proc/%d/status", pid), text, sizeof text);
    return strstr(text, TEXT("\nUid:\t%u\t", geteuid())) != NULL && process_is_postgres(pid) &&
           stat(TEXT("/proc/%d/cwd", pid), &status) != 0 && errno == EACCES &&
           *file_head(TEXT("/proc/%d/cmdline", pid), text, sizeof text) != '\0';
}

void node_verify(struct job *job)
{
    struct postmaster postmaster;
    struct stamp stamp = settings_read_stamp(job->data);
    bool is_running = postmaster_read(job->data, &postmaster);
    if (!is_running && is_hidden(postmaster.pid)) {
        job_try_later(job, PROBLEM(.code = "agent_wrong_user",
                                   .message = TEXT("the agent may not inspect the postmaster, process %d",
                                                   postmaster.pid),
                                   .hint = "Run both as the same user and group."));
    }
    if (*stamp.node != '\0') {
        verify_stamp(job, &stamp, is_running);
    }
    uint64_t identifier = *job->place == '\0' ? 0 : control_read_identifier(job->place);
    /* A restore may have brought another cluster to these hosts. It keeps the data that it finds. */
    if (identifier != 0 && job->system_identifier != 0 && identifier != job->system_identifier &&
        json_count_at(job->arguments, "restored_epoch") == 0) {
        refuse_other_server(job,
                            TEXT("%s belongs to another cluster: its system identifier is %" PRIu64
                                 ", not %" PRIu64,
                                 job->data, identifier, job->system_identifier),
                            CHECK_DATA_DIR ".");
    }
    if (is_running && strcmp(stamp.node, job->node) != 0) {
        verify_port(job, &postmaster);
    }
    if (!unit_verify(job) && *job->config->service != '\0' && is_check(job)) {
        job_warn(job, PROBLEM(.code = "unit_unverified",
                              .message = TEXT("cannot tell whether the unit %s runs the server in %s",
                                              job->config->service, job->data)));
    }
}

void node_verify_programs(struct job *job)
{
    char advice[PHRASE_SIZE];
    const char *missing = programs_find_missing(job->bin);
    if (missing != NULL) {
        const bool has_server = strcmp(missing, "postgres") != 0;
        job_try_later(job, PROBLEM(.code = "program_missing",
                                   .message = TEXT("%s/%s does not exist", job->bin, missing),
                                   .hint = has_server && programs_advise(job->bin, missing, advice) != NULL
                                               ? advice
                                               : "Check postgres.bin_dir in agent.yaml."));
    }
    struct program program = {.arguments = ARGUMENTS(TEXT("%s/postgres", job->bin), "--version")};
    const char *version = program_run(job, &program) == 0 ? strstr(program.output, ") ") : NULL;
    if (version == NULL || strtoul(version + 2, NULL, 10) != job->version) {
        job_try_later(job, PROBLEM(.code = "program_missing",
                                   .message = TEXT("%s has %s, but %s needs version %u", job->bin,
                                                   program.output, job->data, job->version),
                                   .hint = "Check postgres.bin_dir in agent.yaml."));
    }
}

/* --- Late requests */

bool node_was_placed_since(const struct job *job)
{
    const struct stamp stamp = settings_read_stamp(job->data);
    return (*job->stamp_text != '\0' && stamp.rule_number > job->stamp.rule_number) ||
           group_succeeds(stamp.group, job->config->group);
}

bool node_has_newer_orders(const struct job *job)
{
    return settings_read_stamp(job->data).epoch > job->epoch || node_was_placed_since(job);
}

/* The file has "GROUP EPOCH". Another group counts its epochs anew. */
static uint64_t read_served_epoch(const struct job *job)
{
    char text[128];
    const char *prefix = TEXT("%s ", job->config->group);
    return starts_with(file_head(TEXT("%s/epoch", job->config->state_dir), text, sizeof text), prefix)
               ? strtoull(text + strlen(prefix), NULL, 10)
               : 0;
}

bool node_begins_epoch(const struct job *job)
{
    return job->epoch > read_served_epoch(job);
}

void node_check_epoch(struct job *job)
{
    uint64_t served = read_served_epoch(job);
    if (job->epoch < served) {
        job_refuse(job,
                   PROBLEM(.code = "request_outdated",
                           .message = TEXT("ignored an outdated request: its epoch is %u, and epoch %" PRIu64
                                           " was already served",
                                           job->epoch, served),
                           .hint = PHRASE("If the cluster was re-adopted, remove %s/epoch.",
                                          job->config->state_dir)));
    }
}

void node_serve_epoch(struct job *job)
{
    const char *path = TEXT("%s/epoch", job->config->state_dir);
    node_check_epoch(job);
    if (node_begins_epoch(job)) {
        job_require(job, file_replace(path, TEXT("%s %u\n", job->config->group, job->epoch), true), "write",
                    path);
    }
}
