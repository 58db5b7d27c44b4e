/* What the agents add to a cluster's status and metrics. */
#define _GNU_SOURCE /* strverscmp() */
#include <string.h>

#include "base/container.h"
#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cluster/probe_role.h"
#include "cluster/reasons.h"
#include "cluster/stamp.h"
#include "cluster/waits.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/agents/watch.h"

enum {
    UNIT_RESTART_MS = 3000,            /* systemd starts a program that has crashed sooner than this. */
    ASTRAY_AFTER_MS = 5000,            /* The probes have noticed the end of a server by then. */
    PROGRESS_MS = 3 * STATUS_EVERY_MS, /* An older report does not show that a repair goes on. */
};

static void report_progress(const struct contact *contact, struct reconciler_report *report)
{
    report_node_member(report, contact->name, "progress", json_deep_copy(contact->status.progress));
    report_gauge(report, "pgregent_repair_bytes", "Bytes that the running rewind or clone has copied.",
                 json_pack("{s:s}", "node", contact->name),
                 (double)json_count_at(contact->status.progress, "bytes"));
    report_gauge(report, "pgregent_repair_total_bytes",
                 "Bytes that the node's repair has to copy; 0 if that is not known.",
                 json_pack("{s:s}", "node", contact->name),
                 (double)json_count_at(contact->status.progress, "total_bytes"));
}

static void report_disk(const struct contact *contact, struct reconciler_report *report)
{
    if (contact->status.disk.total_bytes != 0) {
        report_gauge(report, "pgregent_node_disk_free_bytes",
                     "Free space on the disk of the node's data directory.",
                     json_pack("{s:s}", "node", contact->name), (double)contact->status.disk.free_bytes);
        report_gauge(report, "pgregent_node_disk_size_bytes",
                     "The size of the disk of the node's data directory.",
                     json_pack("{s:s}", "node", contact->name), (double)contact->status.disk.total_bytes);
    }
    if (contact->status.disk.is_uncounted) {
        report_finding(
            report, REPORT_WARNING,
            PROBLEM(.code = "disk_load_unknown", .subject = contact->name,
                    .message = PHRASE("the load of a disk of %s is unknown", contact->name),
                    .detail = PHRASE(
                        "Linux does not count its traffic, so a hang is taken for an overload for %d times detection.storage_hung_after.",
                        WAIT_LOADED_FACTOR),
                    .hint = "If it is a block device, set its queue/iostats in /sys/block to 1."));
    }
}

static void report_unreachable(const struct node_spec *spec, unsigned port, struct reconciler_report *report)
{
    problem_list_add(
        report->problems, REPORT_WARNING, spec->name,
        PROBLEM(.code = "server_unreachable", .subject = spec->name,
                .message = PHRASE("PostgreSQL on %s is running, but connections to %s port %u are refused",
                                  spec->name, spec->host, spec->port),
                .hint =
                    port == spec->port
                        ? "Check listen_addresses and the firewall on that host. If the host got its address only after PostgreSQL had started, restart PostgreSQL."
                        : PHRASE(
                              "It uses port %u. Change that back, or correct the node's port in the output of \"pgregent spec\" and apply it.",
                              port)));
}

static void report_server(const struct contact *contact, const struct core *core, uint32_t node,
                          struct reconciler_report *report)
{
    const struct agent_status *status = &contact->status;
    const char *name = contact->name, *error = *status->server.reason != '\0' ? status->server.reason : NULL;
    const char *start = *status->server.unit != '\0'
                            ? PHRASE("run \"systemctl start %s\" on its host", status->server.unit)
                        : container_is_here() ? "restart its container"
                                              : "start it with pg_ctl";
    const bool is_astray =
        contact->since.astray_ms != 0 && contact->heard_ms >= contact->since.astray_ms + ASTRAY_AFTER_MS;
    if (is_astray && status->port != 0) {
        report_unreachable(&core->record.nodes[node].spec, status->port, report);
    } else if (is_astray && *status->vacant != '\0') {
        problem_list_add(
            report->problems, REPORT_ERROR, name,
            PROBLEM(.code = "data_directory_moved", .subject = name,
                    .message = PHRASE("PostgreSQL on %s does not run in %s, where its agent expects it", name,
                                      status->vacant),
                    .detail = "The agent cannot stop, start or repair the node.",
                    .hint =
                        "On that host, repeat \"pgregent init\" or \"pgregent join\" without arguments. If it was set up by hand, correct postgres.data_dir in agent.yaml."));
    } else if (status->server.state == SERVER_STOPPED && !core->record.paused) {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = REASON_SERVER_STOPPED, .subject = name,
                    .message = PHRASE("PostgreSQL on %s was stopped on purpose", name),
                    .detail =
                        "pgregent does not start a server whose unit an operator or a package script has stopped.",
                    .hint = PHRASE("When the work is done, %s.", start)));
    } else if (status->server.state >= SERVER_CRASHED && error != NULL &&
               core->record.nodes[node].duty == DUTY_NONE) {
        problem_list_add(
            report->problems, REPORT_ERROR, name,
            PROBLEM(.code = REASON_SERVER_DOES_NOT_START, .subject = name,
                    .message = PHRASE("PostgreSQL on %s has crashed and does not start", name),
                    .detail = error,
                    .hint = PHRASE("Remove the cause, then %s. The agent tries three times in ten minutes.",
                                   start)));
    } else if (status->server.state == SERVER_FAILED) {
        problem_list_add(
            report->problems, REPORT_ERROR, name,
            PROBLEM(.code = REASON_SERVER_KEEPS_CRASHING, .subject = name,
                    .message = PHRASE("PostgreSQL on %s keeps crashing", name),
                    .detail =
                        "The agent has started it three times in ten minutes, and waits before the next time.",
                    .hint = PHRASE("Find the cause in its log, then %s.", start)));
    }
    if (status->host.server != 0 && *status->host.tls_flaw != '\0') {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = REASON_SERVER_WOULD_NOT_START, .subject = name,
                    .message = PHRASE("PostgreSQL on %s would not start again with its TLS files", name),
                    .detail = status->host.tls_flaw,
                    .hint =
                        "Correct the certificate and its key, or put the old ones back. Then reload PostgreSQL and PgBouncer."));
    }
    if (contact->since.full_ms != 0) {
        problem_list_add(
            report->problems, node == core->record.primary ? REPORT_ERROR : REPORT_WARNING, name,
            PROBLEM(.code = REASON_DISK_FULL, .subject = name,
                    .message = PHRASE("the disk of %s is full", name),
                    .detail =
                        node == core->record.primary
                            ? "Statements that need space fail. It is replaced only by a standby with free space."
                            : NULL,
                    .hint = "Free some space or enlarge the disk. Do not delete files in pg_wal."));
    }
}

static void report_pooler(const struct contact *contact, struct reconciler_report *report)
{
    const struct agent_status *status = &contact->status;
    const char *name = contact->name, *reason = *status->pooler.reason != '\0' ? status->pooler.reason : NULL;
    if (status->pooler.state != POOLER_UNGUARDED) {
        report_gauge(report, "pgregent_pooler_open",
                     "1 if the PgBouncer that the node's agent guards is running.",
                     json_pack("{s:s}", "node", name), status->pooler.state == POOLER_OPEN);
    }
    if (uv_now(contact->watch->host->loop) - contact->since.pooler_ms < UNIT_RESTART_MS) {
        return;
    }
    if (status->pooler.state == POOLER_CLOSED) {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = REASON_POOLER_CLOSED, .subject = name,
                    .message = PHRASE("PgBouncer on %s is closed, so that clients use the other hosts", name),
                    .detail = reason == NULL ? NULL : PHRASE("The agent has closed it, because %s.", reason),
                    .hint =
                        "It opens by itself when its route is right. Check that pgregentd runs on its host, can "
                        "write to its disk, and reaches the other hosts."));
    } else if (status->pooler.state == POOLER_DOWN && *status->pooler.vacant != '\0') {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = REASON_POOLER_DOWN, .subject = name,
                    .message = PHRASE("PgBouncer on %s is running, but does not listen at %s", name,
                                      status->pooler.vacant),
                    .detail = "pgregent cannot lead its clients to a new primary.",
                    .hint =
                        "If listen_port or unix_socket_dir was changed in pgbouncer.ini, change it back. Then restart PgBouncer."));
    } else if (status->pooler.state == POOLER_DOWN) {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = REASON_POOLER_DOWN, .subject = name,
                    .message = PHRASE("PgBouncer on %s %s", name,
                                      reason != NULL ? "does not start" : "is not running"),
                    .detail = reason,
                    .hint =
                        container_is_here()
                            ? "See the log of its container."
                            : "See \"journalctl -u pgbouncer\" on its host, then run \"systemctl restart pgbouncer\"."));
    }
}

static void report_barrier(const struct contact *contact, struct reconciler_report *report)
{
    const struct agent_status *status = &contact->status;
    if (status->is_full) {
        const struct problem full = PROBLEM(
                .code = "standby_full", .subject = contact->name,
                .message = PHRASE("the standby %s has no free connections", contact->name),
                .detail = status->barrier.is_closed
                              ? "Its host refuses new clients, so that they try their next host."
                              : "New clients get an error there, and try no other host.",
                .hint =
                    "On its host, end some of the sessions in pg_stat_activity. Or raise max_connections.");
        problem_list_add(report->problems, REPORT_WARNING, contact->name, full);
        report_finding(report, REPORT_WARNING, full);
    }
    if (*status->barrier.failure == '\0' ||
        uv_now(contact->watch->host->loop) - contact->since.barrier_ms < UNIT_RESTART_MS) {
        return;
    }
    const struct problem problem =
        PROBLEM(.code = "server_unguarded", .subject = contact->name,
                .message = PHRASE(
                    "the barrier on %s does not work, so direct clients can hang there after a failover",
                    contact->name),
                .detail = status->barrier.failure,
                .hint = "See \"systemctl status pgregent-barrier\" on its host, remove the cause, and run "
                        "\"systemctl restart pgregent-barrier\".");
    problem_list_add(report->problems, REPORT_WARNING, contact->name, problem);
    report_finding(report, REPORT_WARNING, problem);
}

/* The hosts mostly find the same. */
static void report_findings(const struct watch *watch, struct reconciler_report *report)
{
    json_t *told = json_object();
    for (const struct contact *contact = watch->contacts; contact < watch->contacts + NODES_MAX; contact++) {
        for (size_t i = 0; contact->has_answered && i < json_array_size(contact->status.pooler.findings);
             i++) {
            struct problem problem = problem_decode(json_array_get(contact->status.pooler.findings, i));
            problem.subject = contact->name;
            if (json_object_get(told, problem.message) == NULL) {
                report_finding(report, REPORT_WARNING, problem);
                if (strcmp(problem.code, "role_not_pooled") == 0) { /* An application is down. */
                    problem_list_add(report->problems, REPORT_WARNING, NULL, problem);
                } else if (strcmp(problem.code, "pool_lists_stale") == 0) {
                    problem_list_add(report->problems, REPORT_WARNING, contact->name, problem);
                }
            }
            (void)json_object_set_new(told, problem.message, json_true());
        }
    }
    json_decref(told);
}

/* A silent agent confirms nothing. One that this leader has never heard may have a PgBouncer too. */
static bool has_stale_lists(const struct contact *contact, const struct core *core, bool is_silent)
{
    const struct pooler_status *pooler = &contact->status.pooler;
    if (is_silent) {
        return *contact->status.version != '\0' ? pooler->state != POOLER_UNGUARDED
                                                : core->record.settings.n_frontends > 0;
    }
    bool has = false;
    for (size_t i = 0; i < json_array_size(pooler->findings); i++) {
        has |= json_text_is(json_array_get(pooler->findings, i), "reason_code", "pool_lists_stale");
    }
    return has;
}

static void report_suspects(const struct contact *contact, struct reconciler_report *report)
{
    const struct suspect_status *suspect = &contact->status.suspect;
    char files[REASON_SIZE / 2] = "";
    for (const char(*name)[64] = suspect->files; name < suspect->files + suspect->n_files; name++) {
        const size_t used = strlen(files);
        if ((*name)[strspn(*name, "0123456789ABCDEF.abchikloprstuy")] == '\0' &&
            used + strlen(*name) + strlen(", ") < sizeof files) {
            (void)text_format(files + used, sizeof files - used, "%s%s", used > 0 ? ", " : "", *name);
        }
    }
    if (*files != '\0') {
        problem_list_add(
            report->problems, REPORT_WARNING, contact->name,
            PROBLEM(.code = "archive_file_suspect", .subject = contact->name,
                    .message = PHRASE("the WAL archive may have only a part of %s", files),
                    .detail =
                        PHRASE("archive_command did not finish in time at a shutdown of %s, and was killed.",
                               contact->name),
                    .hint = PHRASE(
                        "Compare the archived file with its copy in %s on that host, and replace it if they "
                        "differ. Then delete the copy.",
                        suspect->directory)));
    }
}

static void report_join_needed(const struct contact *contact, struct reconciler_report *report)
{
    problem_list_add(
        report->problems, REPORT_WARNING, contact->name,
        PROBLEM(.code = REASON_JOIN_NEEDED, .subject = contact->name,
                .message = PHRASE("%s has yet to join the controllers that took over", contact->name),
                .detail = contact->trouble,
                .hint = PHRASE(
                    "Run \"pgregent invite\" on the host that took over, and \"pgregent join\" with that token on %s.",
                    contact->name)));
}

static json_t *show_state(const char *state, const char *reason)
{
    return *state == '\0' ? NULL : json_pack("{s:s, s:o?}", "state", state, "reason", json_printable(reason));
}

static json_t *show_agent(const struct contact *contact)
{
    const struct agent_status *status =
        contact->has_answered ? &contact->status : &(const struct agent_status){0};
    json_t *vip = show_state(vip_state_names[status->vip.state], status->vip.reason);
    (void)json_object_set_new(vip, "address", json_string(status->vip.address));
    return json_pack("{s:b, s:s?, s:o*, s:o*, s:o*}", "reachable", contact->has_answered, "version",
                     *contact->status.version != '\0' ? contact->status.version : NULL, "server",
                     show_state(server_state_names[status->server.state], status->server.reason), "pooler",
                     show_state(pooler_state_names[status->pooler.state], status->pooler.reason), "vip", vip);
}

bool watch_find_lockout(const struct watch *watch, const struct core *core, struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    if (record->primary >= NODES_MAX ||
        strcmp(record->settings.replication_user, INIT_REPLICATION_ROLE) != 0) {
        return false;
    }
    const struct contact *contact = &watch->contacts[record->primary];
    if (!contact->has_answered || !contact->status.is_locked_out) {
        return false;
    }
    problem_keep(
        ret_why,
        PROBLEM(.code = REASON_REPLICATION_LOGIN_FAILS, .subject = contact->name,
                .message = PHRASE("the password of " INIT_REPLICATION_ROLE
                                  " is not the one in replication.pgpass on %s",
                                  contact->name),
                .detail =
                    "Standbys cannot connect anew, so commits would wait after a failover or switchover.",
                .hint = "Run \"pgregent rotate passwords\", which gives the role and every host a new one."));
    return true;
}

/* The format shows that no controller is of 0.4.0 any more. Until then, old agents are to be expected. */
static void report_old_release(const struct contact *contact, const struct core *core,
                               struct reconciler_report *report)
{
    const char *version = contact->status.version;
    if (core->format >= 5 && *version != '\0' && strverscmp(version, PGREGENT_VERSION) < 0) {
        problem_list_add(
            report->problems, REPORT_WARNING, contact->name,
            PROBLEM(.code = "agent_outdated", .subject = contact->name,
                    .message = PHRASE("the agent of %s still runs release %s", contact->name, version),
                    .detail = "The controllers run " PGREGENT_VERSION
                              ". What is new in that release does not work on this node.",
                    .hint =
                        "Upgrade pgregent on its host, and run \"systemctl restart pgregent-agent\" there."));
    }
}

void watch_report(struct watch *watch, const struct core *core, struct reconciler_report *report)
{
    struct kept_problem lockout;
    if (watch_find_lockout(watch, core, &lockout)) {
        problem_list_add(report->problems, REPORT_ERROR, lockout.subject, problem_borrow(&lockout));
        report_finding(report, REPORT_ERROR, problem_borrow(&lockout));
    }
    report_findings(watch, report);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct contact *contact = &watch->contacts[i];
        if (*contact->name == '\0' || strcmp(contact->name, core->record.nodes[i].spec.name) != 0) {
            continue;
        }
        (void)report_measurement(report,
                                 (struct source){"agent", contact->name,
                                                 PHRASE("the report of the agent of %s", contact->name),
                                                 .is_explained = !contact->has_answered},
                                 &contact->measurement);
        report_node_member(report, contact->name, "agent", show_agent(contact));
        report_gauge(report, "pgregent_agent_up", "1 if the leader reaches the node's agent.",
                     json_pack("{s:s}", "node", contact->name), contact->has_answered);
        if (contact->status.progress != NULL && uv_now(watch->host->loop) - contact->heard_ms < PROGRESS_MS) {
            report_progress(contact, report);
        }
        if (contact->has_answered) {
            report_server(contact, core, i, report);
            report_disk(contact, report);
            report_pooler(contact, report);
            report_barrier(contact, report);
            report_old_release(contact, core, report);
        }
        report_suspects(contact, report);
        expiry_report(contact, report);
        /* A host that is down is reported as such. */
        const bool is_silent = !contact->has_answered &&
                               uv_now(watch->host->loop) - contact->heard_ms > SILENT_MS &&
                               node_status_of(core, i).verdict == VERDICT_UP;
        report_gauge(report, "pgregent_pooler_lists_stale",
                     "1 if the node's PgBouncer may have outdated users or rules.",
                     json_pack("{s:s}", "node", contact->name), has_stale_lists(contact, core, is_silent));
        if (contact->is_rejected && group_succeeds(watch->group, core->record.settings.take_over)) {
            report_join_needed(contact, report);
        } else if (is_silent) {
            problem_list_add(
                report->problems, REPORT_WARNING, contact->name,
                PROBLEM(.code = REASON_AGENT_UNREACHABLE, .subject = contact->name,
                        .message = PHRASE("the agent of %s is unreachable", contact->name),
                        .detail = contact->trouble,
                        .hint = PHRASE(
                            "%s, and check that its port is open. Until then %s cannot be stopped or repaired, "
                            "and a PgBouncer there keeps its old passwords and rules.",
                            report_how_to_see_agent(), contact->name)));
        }
    }
}
