/* The problems of the group of controllers. */

#include "base/container.h"
#include "controller/diagnosis/internal.h"

enum { DAY_MS = 86400000, CERTIFICATE_WARNING_DAYS = 30 };

static void report_no_leader(struct report *report, unsigned n_voters, unsigned n_up)
{
    static const char detail[] = "Nothing fails over or is repaired without one. This is the view of one "
                                 "controller and may be out of date.";
    const struct raftlog_status *raft = report->input->raft;
    char down[RAFTLOG_MEMBERS_MAX * (NAME_SIZE + 2)] = "";
    for (unsigned i = 0; i < raft->n_peers; i++) {
        if (!peer_is_up(raft, &raft->peers[i])) {
            text_join(down, sizeof down, ", ", raft->peers[i].member.name);
        }
    }
    if (n_up > n_voters / 2) {
        problem_list_add(
            report->problems, REPORT_ERROR, NULL,
            PROBLEM(.code = REASON_NO_LEADER,
                    .message = "there is no leader: the controllers have not elected one yet",
                    .detail = detail,
                    .hint =
                        "An election takes about a second. If this lasts, read the logs of the controllers."));
    } else {
        problem_list_add(
            report->problems, REPORT_ERROR, NULL,
            PROBLEM(.code = REASON_NO_QUORUM,
                    .message = PHRASE("there is no leader: the controllers have no quorum without %s", down),
                    .detail = detail,
                    .hint = PHRASE("Bring back %s: start the host or pgregentd, or repair the network. "
                                   "If a majority is lost for "
                                   "good, %s.",
                                   down,
                                   container_is_here() ? "see docs/container-volumes.md"
                                                       : "run \"pgregent site takeover --dry-run\"")));
    }
    list_as_warning(report);
}

static void report_certificate(struct report *report, const char *name, int64_t expiry_ms)
{
    int64_t left_ms = expiry_ms - clock_wall_ms();
    long long days = (long long)(left_ms / DAY_MS);
    if (expiry_ms == 0 || days >= CERTIFICATE_WARNING_DAYS) {
        return;
    }
    const char *hint = PHRASE("Run \"pgregent rotate certificates\" on the host that has the CA. If %s was "
                              "set up by hand, install a new certificate and send SIGHUP to pgregentd.",
                              name);
    if (left_ms <= 0) {
        problem_list_add(report->problems, REPORT_ERROR, NULL,
                         PROBLEM(.code = "certificate_expired", .subject = name,
                                 .message = PHRASE("the certificate of %s has expired", name), .hint = hint));
    } else {
        problem_list_add(report->problems, REPORT_WARNING, NULL,
                         PROBLEM(.code = "certificate_expiring", .subject = name,
                                 .message = PHRASE("the certificate of %s expires in %lld day%s", name, days,
                                                   days == 1 ? "" : "s"),
                                 .hint = hint));
    }
    list_as_warning(report);
}

static void report_down(struct report *report, const struct raftlog_peer_status *peer, bool is_quorum_bare)
{
    const char *name = peer->member.name;
    const struct members *members = report->input->members;
    const struct raftlog_member *member = members_find_id(members, peer->member.id);
    /* That also revokes a witness's certificates, and takes its lines out of pg_hba.conf. */
    const bool is_witness = member != NULL && members->placements[member - members->list].is_witness;
    if (peer->is_heard_of) {
        const struct raftlog_member *self = members_find_id(members, report->input->raft->self_id);
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = REASON_CONTROLLER_DOWN, .subject = name,
                    .message = PHRASE("controller %s is running, but is cut off from the leader %s", name,
                                      self != NULL ? self->name : ""),
                    .hint = PHRASE("Check the network between the leader and %s.", peer->member.peer)));
        return;
    }
    problem_list_add(
        report->problems, REPORT_WARNING, NULL,
        PROBLEM(.code = REASON_CONTROLLER_DOWN, .subject = name,
                .message = PHRASE("controller %s is down", name),
                .detail =
                    PHRASE("It %s at %s.%s", peer->connected ? "does not answer" : "cannot be reached",
                           peer->member.peer,
                           is_quorum_bare ? " If one more controller fails, nothing can fail over." : ""),
                .hint = PHRASE(
                    "Start or restart pgregentd on %s, or let the other controllers reach its port. "
                    "If it does not start, its log says what to do. If it is gone for good, run \"pgregent %s remove %s\".",
                    name, is_witness ? "node" : "controller", name)));
}

void report_controllers(struct report *report)
{
    const struct raftlog_status *raft = report->input->raft;
    const struct raftlog_member *self = members_find_id(report->input->members, raft->self_id);
    unsigned n_voters, n_up;
    count_voters(raft, &n_voters, &n_up);
    if (raft->leader_id == 0) {
        report_no_leader(report, n_voters, n_up);
    }
    if (n_voters % 2 == 0) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "even_controllers",
                    .message = n_voters == 2
                                   ? "2 controllers have no quorum if either fails"
                                   : PHRASE("%u controllers survive no more failures than %u controllers do",
                                            n_voters, n_voters - 1),
                    .hint =
                        container_is_here()
                            ? "Get an odd number: let a container finish joining, or add or remove one."
                            : "Get an odd number: run \"pgregent invite\", and \"pgregent join --with-controller\" on a host without one. Or "
                              "use \"pgregent controller add\" or \"pgregent controller remove\"."));
        list_as_warning(report);
    }
    report_certificate(report, self != NULL ? self->name : "this controller", raft->certificate_expiry_ms);
    for (unsigned i = 0; i < raft->n_peers; i++) {
        const struct raftlog_peer_status *peer = &raft->peers[i];
        report_certificate(report, peer->member.name, peer->certificate_expiry_ms);
        if (raft->leader_id != 0 && !peer_is_up(raft, peer)) {
            report_down(report, peer, n_up <= n_voters / 2 + 1);
        }
    }
}
