#include "controller/reconcilers/path/status.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/fields.h"
#include "cluster/probe_role.h"
#include "cluster/reasons.h"

enum { LINE_SIZE = 1024, CLAUSES_MAX = 4 };

static const struct {
    const char *phrase, *code;
} kinds[] = {
    [PATH_PENDING] = {"has not answered yet", ""},
    [PATH_WORKING] = {"leads to the primary", ""},
    [PATH_CLOSED] = {"is unreachable", .code = REASON_FRONTEND_UNREACHABLE},
    [PATH_FULL] = {"has no connection left for new clients", .code = "frontend_full"},
    [PATH_UNTESTABLE] = {"cannot be tested", .code = "frontend_untestable"},
    [PATH_REFUSING] = {"refuses clients", .code = REASON_FRONTEND_REFUSING},
    [PATH_HUNG] = {"accepts clients but does not serve them", .code = REASON_FRONTEND_HUNG},
    [PATH_MISROUTED] = {"leads to the wrong server", .code = "frontend_misrouted"},
    [PATH_READ_ONLY] = {"gives clients read-only sessions", .code = "frontend_read_only"},
};

const char *path_describe(enum path_state state)
{
    return kinds[state].phrase;
}

const char *path_reason_code(enum path_state state)
{
    return kinds[state].code;
}

static json_t *encode(const char *text)
{
    return *text == '\0' ? json_null() : fields_encode_text(text, strlen(text) + 1);
}

/* --- The cluster */

/* The frontends in each condition, as bits. */
struct tally {
    unsigned working, closed, trapping, doubtful;
};

static struct tally count_frontends(const struct settings *settings, const struct path_verdict *verdicts)
{
    struct tally tally = {0};
    for (unsigned i = 0; i < settings->n_frontends; i++) {
        enum path_state state = verdicts[i].outcome.state, last = verdicts[i].last;
        /* Without an earlier verdict to go by, a failure that is not confirmed yet is all that is known. */
        bool is_suspect = state == PATH_PENDING && last != PATH_PENDING && last != PATH_CLOSED;
        tally.working |= (unsigned)(state == PATH_WORKING) << i;
        tally.closed |= (unsigned)(state == PATH_CLOSED) << i;
        tally.trapping |= (unsigned)path_traps_clients(state) << i;
        tally.doubtful |= (unsigned)(state == PATH_FULL || state == PATH_UNTESTABLE || is_suspect) << i;
    }
    return tally;
}

/* "poolers db1, db2 ..." would need a second set of verbs, so each one gets its own clause. The rest of
 * a long list is counted: each has a problem of its own. */
static void describe_frontends(const struct settings *settings, const struct path_verdict *verdicts,
                               unsigned set, char *ret_text)
{
    unsigned n = 0;
    *ret_text = '\0';
    for (unsigned i = 0; i < settings->n_frontends; i++) {
        if ((set >> i & 1) != 0 && ++n <= CLAUSES_MAX) {
            text_append(ret_text, LINE_SIZE, "%s %s %s", *ret_text == '\0' ? "pooler" : ";",
                        settings->frontends[i].name, path_describe(verdicts[i].outcome.state));
        }
    }
    if (n > CLAUSES_MAX) {
        text_append(ret_text, LINE_SIZE, "; and %u more", n - CLAUSES_MAX);
    }
}

static void describe_outage(const struct settings *settings, const struct path_verdict *verdicts,
                            char *ret_text)
{
    bool is_alike = settings->n_frontends > 1;
    for (unsigned i = 1; i < settings->n_frontends; i++) {
        is_alike &= verdicts[i].outcome.state == verdicts[0].outcome.state;
    }
    if (is_alike) {
        (void)snprintf(ret_text, LINE_SIZE, "every pooler %s", path_describe(verdicts[0].outcome.state));
    } else {
        describe_frontends(settings, verdicts, ~0U, ret_text);
    }
}

/* Returns the cluster's state, as openapi.yaml explains it. */
static const char *judge_cluster(const struct core *core, const struct path_verdict *verdicts,
                                 const struct tally *tally, char *ret_reason)
{
    const struct settings *settings = &core->record.settings;
    unsigned all = (1U << settings->n_frontends) - 1, failed = 0;
    for (unsigned i = 0; i < settings->n_frontends; i++) {
        failed |= (unsigned)(verdicts[i].last != PATH_PENDING && verdicts[i].last != PATH_WORKING) << i;
    }
    /* A controller without a leader may be the one that is cut off, and may not know of a new primary. */
    *ret_reason = '\0';
    if ((tally->closed | tally->trapping) == all) {
        describe_outage(settings, verdicts, ret_reason);
        return core->leads ? "broken" : "unknown";
    }
    if (tally->trapping != 0) {
        describe_frontends(settings, verdicts, tally->trapping, ret_reason);
        return core->leads ? "partial" : "unknown";
    }
    if (tally->doubtful != 0 || (tally->working == 0 && failed == all)) {
        describe_frontends(settings, verdicts, tally->doubtful != 0 ? tally->doubtful : all, ret_reason);
        return "unknown";
    }
    if (tally->working == 0 && record_is_recovering(&core->record)) {
        (void)snprintf(ret_reason, LINE_SIZE, "the poolers are being redirected");
        return "unknown";
    }
    return tally->working != 0 ? "working" : "pending";
}

/* --- Each frontend */

static void compose_hint(const struct core *core, const struct path_outcome *outcome, char *ret_hint)
{
    const char *hint = "";
    switch (outcome->state) {
    case PATH_PENDING:
    case PATH_WORKING: break;
    case PATH_CLOSED: hint = "Check that it runs, and that the controllers may reach its port."; break;
    case PATH_FULL: hint = "Close idle clients, or raise the limit that the error names."; break;
    case PATH_UNTESTABLE:
        hint =
            "Check its dsn under `frontends`, that each controller's passfile has the role's password, and that pg_hba.conf admits the role from each controller.";
        break;
    case PATH_REFUSING:
        hint =
            "Read the pooler's log. If a reload failed, correct its configuration and reload again. Otherwise check that DNS resolves the server's name, the passwords in its auth_file, and that pg_hba.conf admits the role.";
        break;
    case PATH_HUNG:
        hint =
            "Look for a failed reload in its log. On PgBouncer's console, SHOW DATABASES tells whether it is paused, and SHOW POOLS whether a pool is "
            "full. If the console does not answer, restart it.";
        break;
    case PATH_MISROUTED:
        (void)snprintf(
            ret_hint, LINE_SIZE,
            "Run \"pgregent hooks %s\" to see why it was not redirected. Stop it until then, so that "
            "clients use another one.",
            core->cluster);
        return;
    case PATH_READ_ONLY: hint = "Reset that setting, and reload PostgreSQL."; break;
    }
    (void)snprintf(ret_hint, LINE_SIZE, "%s", hint);
}

static void report_frontend(const struct core *core, const char *name, const struct path_outcome *outcome,
                            bool is_error, struct reconciler_report *report)
{
    char message[TEXT_SIZE], detail[LINE_SIZE], hint[LINE_SIZE];
    (void)snprintf(message, sizeof message, "pooler %s %s", name, path_describe(outcome->state));
    (void)snprintf(detail, sizeof detail, "%s%s%s%s", *outcome->user == '\0' ? "" : "as role ", outcome->user,
                   *outcome->user == '\0' ? "" : ": ", outcome->detail);
    compose_hint(core, outcome, hint);
    if (outcome->state != PATH_UNTESTABLE) {
        report_gauge(report, "pgregent_frontend_up", "1 if a login through the pooler leads to the primary.",
                     json_pack("{s:s}", "frontend", name), outcome->state == PATH_WORKING);
    }
    if (outcome->overdue_ms != 0) {
        char end[CLOCK_TEXT_SIZE];
        const struct problem overdue = {
            .code = "server_certificate_expiring",
            .subject = name,
            .message = PHRASE("the certificate of pooler %s, or a CA in its chain, ends at %s", name,
                              clock_format(outcome->overdue_ms, end, sizeof end)),
            .hint =
                "Renew it, and reload the pooler. Clients that verify it cannot connect after that date."};
        report_finding(report, REPORT_WARNING, overdue);
        problem_list_add(report->problems, REPORT_WARNING, NULL, overdue);
    }
    if (outcome->state == PATH_WORKING) {
        report_finding(report, REPORT_NOTICE, PROBLEM(.subject = name, .message = message));
        return;
    }
    enum report_level level = is_error ? REPORT_ERROR : REPORT_WARNING;
    const char *cause = outcome->state == PATH_REFUSING ? detail : outcome->detail;
    struct problem problem = {kinds[outcome->state].code, name, message, cause, hint};
    report_finding(report, level, problem);
    problem_list_add(report->problems, level, NULL, problem);
}

static void report_refused_role(struct reconciler_report *report)
{
    struct problem problem = {.code = "probe_role_refused",
                              .message = "the poolers are not tested as an ordinary role",
                              .detail =
                                  "The primary lacks the role " PROBE_ROLE ", or it has another password.",
                              .hint = "Run \"pgregent init\" or \"pgregent join\" again on each host."};
    problem_list_add(report->problems, REPORT_NOTICE, NULL, problem);
    problem.detail = NULL;
    report_finding(report, REPORT_WARNING, problem);
}

void path_report(const struct core *core, const struct path_verdict *verdicts, bool is_role_refused,
                 struct reconciler_report *report)
{
    const struct settings *settings = &core->record.settings;
    const struct tally tally = count_frontends(settings, verdicts);
    bool is_broken = (tally.closed | tally.trapping) == (1U << settings->n_frontends) - 1;
    json_t *frontends = json_array();
    for (unsigned i = 0; i < settings->n_frontends; i++) {
        const struct path_outcome *outcome = &verdicts[i].outcome;
        const char *name = settings->frontends[i].name;
        (void)json_array_append_new(frontends,
                                    json_pack("{s:s, s:s, s:o, s:o}", "name", name, "state",
                                              path_state_names[outcome->state], "user", encode(outcome->user),
                                              "error", encode(outcome->detail)));
        if (outcome->state != PATH_PENDING) {
            report_frontend(core, name, outcome,
                            core->leads && (is_broken || path_traps_clients(outcome->state)), report);
        }
    }
    if (is_role_refused) {
        report_refused_role(report);
    }
    char reason[LINE_SIZE];
    const char *state = judge_cluster(core, verdicts, &tally, reason);
    report_member(
        report, "path",
        json_pack("{s:s, s:o, s:o}", "state", state, "reason", encode(reason), "frontends", frontends));
}

/* --- The direct route */

void path_report_direct(const struct core *core, const struct path_outcome *outcome,
                        struct reconciler_report *report)
{
    enum path_state state = outcome->state;
    report_member(report, "direct_route",
                  json_pack("{s:s, s:o, s:o}", "state", path_state_names[state], "user",
                            encode(outcome->user), "error", encode(outcome->detail)));
    if (state == PATH_PENDING || state == PATH_UNTESTABLE) {
        return;
    }
    const char *primary = core->record.nodes[core->record.primary].spec.name;
    const char *message = PHRASE("the direct route %s", path_describe(state));
    report_gauge(report, "pgregent_direct_route_up",
                 "1 if an ordinary role gets a read-write session on the primary's own port.", NULL,
                 state == PATH_WORKING);
    if (state == PATH_WORKING) {
        report_finding(report, REPORT_NOTICE, PROBLEM(.subject = primary, .message = message));
        return;
    }
    char hint[LINE_SIZE];
    if (state == PATH_FULL || state == PATH_READ_ONLY) {
        compose_hint(core, outcome, hint);
    } else {
        (void)snprintf(hint, sizeof hint,
                       "Read PostgreSQL's log on %s, and check that host's load and firewall.", primary);
    }
    const struct problem problem = {.code = "direct_route_failed",
                                    .subject = primary,
                                    .message = message,
                                    .detail = outcome->detail,
                                    .hint = hint};
    enum report_level level = core->leads && path_traps_clients(state) ? REPORT_ERROR : REPORT_WARNING;
    report_finding(report, level, problem);
    problem_list_add(report->problems, level, NULL, problem);
}
