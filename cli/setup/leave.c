/* leave: finds out what this host still is to its cluster, shows the plan, takes the host out, and undoes its set-up. */
#include <string.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "cli/setup/internal.h"
#include "setup/leave/leave.h"

enum { ELECTION_MS = 5000, REQUEST_MS = 30000 };

static const struct leave_step *const steps[] = {&leave_services_step, &leave_settings_step,
                                                 &leave_pooler_step,   &leave_access_step,
                                                 &leave_objects_step,  &leave_files_step};
enum { STEPS_NR = sizeof steps / sizeof steps[0] };

enum standing {
    STANDING_UNKNOWN,   /* No leader answers. */
    STANDING_REVOKED,   /* The controllers have removed this host, and tell it nothing more. */
    STANDING_UNMANAGED, /* They do not have its cluster. */
    STANDING_REMOVED,   /* The cluster does not have its node. */
    STANDING_NODE,
};

struct survey {
    enum standing standing;
    json_t *group, *clusters, *cluster; /* Answers; NULL where there is none. */
    bool is_controller;
    bool ends_group; /* Its controller is the only one. */
    struct error trouble;
};

/* --- What the controllers say */

/* Even a controller without a leader knows who the others were. */
static int ask_group(struct cli *cli, struct setup *setup, struct survey *survey)
{
    uint64_t start_ms = clock_now_ms();
    int rv;
    do {
        api_use_installed(cli, setup);
        rv = api_ask(cli, "/v1/controllers", NULL, &survey->group, &survey->trouble);
        if (rv == ERR_OK && *endpoints_of(survey->group) != '\0') {
            setup->bundle.endpoints = endpoints_of(survey->group);
        }
        if (rv == ERR_OK && *text_of(survey->group, "leader") == '\0') {
            rv = error_set(&survey->trouble, ERR_UNKNOWN, "they have no leader");
        }
    } while (rv == ERR_UNKNOWN && pause_within(start_ms, ELECTION_MS));
    api_use_installed(cli, setup);
    return rv;
}

static void ask_controllers(struct cli *cli, struct leave *leave, struct survey *survey)
{
    const struct bundle *bundle = &leave->setup.bundle;
    *survey = (struct survey){0};
    if (!leave->has_state || !path_exists(TLS_DIR "/operator.key")) {
        (void)error_set(&survey->trouble, ERR_UNKNOWN, "this host has no certificate for them");
        return;
    }
    if (ask_group(cli, &leave->setup, survey) != ERR_OK) {
        survey->standing = api_rejects(survey->group) ? STANDING_REVOKED : STANDING_UNKNOWN;
        return;
    }
    if (api_read(cli, "/v1/clusters", &survey->clusters, &survey->trouble) != ERR_OK) {
        return;
    }
    JSON_EACH (cluster, survey->clusters) {
        survey->cluster =
            strcmp(text_of(cluster, "cluster"), bundle->cluster) == 0 ? cluster : survey->cluster;
    }
    const json_t *node = find_named(survey->cluster, "nodes", bundle->name);
    const json_t *controller = find_named(survey->group, "controllers", bundle->name);
    if ((node != NULL &&
         (leave->setup.host.is_witness || strcmp(text_of(node, "host"), bundle->address) != 0)) ||
        (controller != NULL &&
         strcmp(text_of(controller, "peer"), host_and_port(bundle->address, PEER_PORT)) != 0)) {
        (void)error_set(&survey->trouble, ERR_UNKNOWN, "their %s is at another address than %s", bundle->name,
                        bundle->address);
        return;
    }
    survey->standing = survey->cluster == NULL ? STANDING_UNMANAGED
                       : node == NULL          ? STANDING_REMOVED
                                               : STANDING_NODE;
    survey->is_controller = controller != NULL;
    survey->ends_group =
        controller != NULL && json_array_size(json_object_get(survey->group, "controllers")) == 1;
}

/* --- The decision */

static bool is_forced(const struct cli *cli)
{
    return cli->options[OPTION_FORCE] != NULL;
}

static bool is_last_node(const struct survey *survey)
{
    return survey->standing == STANDING_NODE &&
           json_array_size(json_object_get(survey->cluster, "nodes")) == 1;
}

static int check_group(const struct leave *leave, const struct survey *survey, struct error *err)
{
    size_t n_others = 0, n_up = 0;
    JSON_EACH (controller, json_object_get(survey->group, "controllers")) {
        bool is_other = strcmp(text_of(controller, "name"), leave->setup.bundle.name) != 0;
        n_others += is_other;
        n_up += is_other && controller_is_up(controller);
    }
    size_t n_ending = is_last_node(survey) ? 1 : 0;
    if (survey->ends_group && json_array_size(survey->clusters) > n_ending) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "controller_needed", .subject = leave->setup.bundle.name,
                    .message = "this host runs the only controller, which other nodes still need",
                    .hint = "Let those leave first, or add a controller on another host."));
    }
    if (survey->is_controller && !survey->ends_group && 2 * n_up <= n_others) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "controller_needed", .subject = leave->setup.bundle.name,
                    .message = "the controllers that stay would have no majority",
                    .hint =
                        "\"pgregent controller list\" shows which are down. Start them, or remove their hosts with \"pgregent node remove\"."));
    }
    return ERR_OK;
}

static bool blocks_on_shortage(struct cli *cli, const char *cluster)
{
    json_t *answer;
    return api_read(cli, text_printf("/v1/clusters/%s/spec", cluster), &answer, NULL) == ERR_OK &&
           strstr(text_of(answer, "specification"), "on_shortage: block") != NULL;
}

static bool commits_in_another_site(const json_t *cluster)
{
    return strcmp(text_of(json_object_get(cluster, "rule"), "site"), "other") == 0;
}

static bool is_passed_over_for_its_site(const json_t *cluster, const json_t *node)
{
    const json_t *primary = find_named(cluster, "nodes", text_of(cluster, "primary"));
    return commits_in_another_site(cluster) && strcmp(text_of(node, "site"), text_of(primary, "site")) == 0;
}

/* Can the cluster's commits do without this standby? */
static int check_standby(struct cli *cli, struct setup *setup, const json_t *cluster, struct error *err)
{
    const char *name = setup->bundle.cluster;
    int64_t n_others = 0, n_able = 0;
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        bool is_other = strcmp(text_of(node, "name"), setup->bundle.name) != 0 &&
                        strcmp(text_of(node, "name"), text_of(cluster, "primary")) != 0 &&
                        !is_passed_over_for_its_site(cluster, node);
        n_others += is_other;
        n_able +=
            is_other && is_set(node, "streaming") && !is_set(node, "delayed") && !is_set(node, "drained");
    }
    if (!primary_is_up(cluster) || !json_is_null(json_object_get(cluster, "pause"))) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "node_needed", .subject = setup->bundle.name,
                    .message = PHRASE(
                        "cluster %s is paused or has no working primary, and may need this node's data",
                        name),
                    .hint = PHRASE("Run \"pgregent explain %s\".", name)));
    }
    if (n_able >= number_of(json_object_get(cluster, "rule"), "acks")) {
        return ERR_OK;
    }
    if (blocks_on_shortage(cli, name)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "node_needed", .subject = setup->bundle.name,
                    .message = "commits would wait forever without this standby",
                    .hint =
                        "First add another, lower durability.acks, or set durability.on_shortage to degrade."));
    }
    if (n_able < n_others && !is_forced(cli)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "node_needed", .subject = setup->bundle.name,
                    .message = "commits rely on this standby, since another is out of service",
                    .hint = "Repair or remove that one first, or pass --force."));
    }
    plan_warn(setup,
              PROBLEM(.code = "commits_will_stall",
                      .message = text_printf("Commits will wait for %s.", commits_in_another_site(cluster)
                                                                              ? "local standbys, or for none"
                                                                          : n_able == 0 ? "no standby"
                                                                                        : "fewer standbys"),
                      .detail = "That takes durability.degrade_after, and so does this command."));
    return ERR_OK;
}

static int decide_for_node(struct cli *cli, struct leave *leave, const json_t *cluster, struct error *err)
{
    const struct bundle *bundle = &leave->setup.bundle;
    if (json_array_size(json_object_get(cluster, "nodes")) == 1) {
        leave->outcome = leave->outcome == OUTCOME_DEMOTED ? OUTCOME_ALONE : leave->outcome;
        return ERR_OK;
    }
    return strcmp(text_of(cluster, "primary"), bundle->name) != 0
               ? check_standby(cli, &leave->setup, cluster, err)
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "node_is_primary", .subject = bundle->name,
                             .message = PHRASE("%s is the primary, and cluster %s has other nodes",
                                               bundle->name, bundle->cluster),
                             .hint = PHRASE(
                                 "Run \"pgregent switchover %s\" first. To end the cluster, let the other hosts leave first.",
                                 bundle->cluster)));
}

/* No controller vouches for anything, so the server's own state has to show that it is safe. */
static int decide_without_cluster(const struct cli *cli, struct leave *leave, const struct survey *survey,
                                  struct error *err)
{
    const struct setup *setup = &leave->setup;
    bool is_primary = leave->outcome == OUTCOME_DEMOTED;
    const char *followers = is_primary ? leave_find_followers(leave) : "";
    if (*followers != '\0') {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "node_needed", .subject = setup->bundle.name,
                    .message = PHRASE("standbys still stream from this primary as " REPLICATION_ROLE ": %s",
                                      followers),
                    .hint = "Run \"pgregent leave\" on their hosts first."));
    }
    if (is_primary && !leave_knows_other_nodes(leave)) {
        leave->outcome = OUTCOME_ALONE;
        return ERR_OK;
    }
    bool was_never_added =
        leave->has_state && setup->host.fate != DATA_KEPT && !setup_has_done(setup, agent_step.name);
    if (is_forced(cli) || was_never_added ||
        (leave->outcome == OUTCOME_STANDBY && !leave_owns_upstream(leave))) {
        return ERR_OK;
    }
    if (survey->standing == STANDING_UNKNOWN) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "node_may_be_needed", .subject = setup->bundle.name,
                    .message = PHRASE(
                        "the cluster may still rely on this host, and the controllers cannot be asked: %.200s",
                        survey->trouble.message),
                    .hint = "Start them. If the host was removed, or they are gone for good, pass --force."));
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "node_may_be_needed", .subject = setup->bundle.name,
                .message = PHRASE("the controllers do not manage cluster %s, and %s", setup->bundle.cluster,
                                  is_primary ? "another node may be its primary"
                                             : "commits may wait for this standby"),
                .hint =
                    is_primary
                        ? "Adopt it again, or pass --force."
                        : "Give primary_conninfo a role of your own. Or take it out of the primary's synchronous_standby_names, and pass --force."));
}

static int decide_for_witness(const struct cli *cli, struct leave *leave, const struct survey *survey,
                              struct error *err)
{
    struct setup *setup = &leave->setup;
    leave->outcome = OUTCOME_UNTOUCHED;
    if (survey->standing == STANDING_UNKNOWN && !is_forced(cli) &&
        setup_has_done(setup, controller_step.name)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "controller_needed", .subject = setup->bundle.name,
                    .message = PHRASE(
                        "the controllers may need this witness for their majority, and cannot be asked: %.200s",
                        survey->trouble.message),
                    .hint =
                        "Start them. If the witness was removed, or they are gone for good, pass --force."));
    }
    return survey->standing >= STANDING_UNMANAGED ? check_group(leave, survey, err) : ERR_OK;
}

/* A primary stays one only if it is known to be the last node. */
static int decide(struct cli *cli, struct leave *leave, struct survey *survey, struct error *err)
{
    ask_controllers(cli, leave, survey);
    if (leave->setup.host.is_witness) {
        return decide_for_witness(cli, leave, survey, err);
    }
    leave->outcome = !leave_has_copy(leave)    ? OUTCOME_UNTOUCHED
                     : leave_is_standby(leave) ? OUTCOME_STANDBY
                                               : OUTCOME_DEMOTED;
    int rv = survey->standing == STANDING_NODE ? decide_for_node(cli, leave, survey->cluster, err)
             : survey->standing == STANDING_UNKNOWN || survey->standing == STANDING_UNMANAGED
                 ? decide_without_cluster(cli, leave, survey, err)
                 : ERR_OK;
    return rv == ERR_OK && survey->standing >= STANDING_UNMANAGED ? check_group(leave, survey, err) : rv;
}

/* --- Out of the cluster */

static bool has_request(const struct survey *survey)
{
    return survey->standing >= STANDING_UNMANAGED && !survey->ends_group;
}

static void plan_removal(struct leave *leave, const struct survey *survey)
{
    struct setup *setup = &leave->setup;
    const char *name = setup->bundle.name, *cluster = setup->bundle.cluster;
    if (has_request(survey)) {
        plan_add(setup, "Take this host out of the group:%s%s\nRevoke its certificates.",
                 survey->standing != STANDING_NODE ? ""
                 : is_last_node(survey)
                     ? text_printf("\nForget cluster %s, whose last node it is.", cluster)
                     : text_printf("\nRemove the node %s, and wait until no commit needs it.", name),
                 survey->is_controller ? text_printf("\nRemove the controller %s.", name) : "");
    }
    if (survey->is_controller && json_array_size(json_object_get(survey->group, "controllers")) == 3) {
        plan_warn(
            setup,
            PROBLEM(.code = "even_controllers",
                    .message = "The 2 controllers that stay have no quorum if either fails.",
                    .hint =
                        setup->host.is_witness
                            ? "To replace this witness, let the new one join first."
                            : "First run \"pgregent join --with-controller\" on a new host, or on one that has no controller."));
    }
    if (survey->standing == STANDING_UNKNOWN && leave->outcome != OUTCOME_ALONE) {
        plan_warn(
            setup,
            PROBLEM(.code = "leftovers_remain", .message = "The controllers are not told.",
                    .hint = text_printf(
                        "If they still list this host, run \"pgregent node remove %s %s\" on another one.",
                        cluster, name)));
    }
}

/* Until it is done, or its object is gone. */
static int insist(struct cli *cli, const char *target, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    int rv;
    do {
        rv = api_ask(cli, target, "", NULL, err);
    } while (rv == ERR_UNKNOWN && pause_within(start_ms, REQUEST_MS));
    return rv == ERR_NOT_FOUND ? ERR_OK : rv;
}

/* The controllers other than this host's, which stops answering for the group once it is removed. */
static const char *other_endpoints(const struct setup *setup)
{
    const char *list = "";
    for (char **it = text_split(setup->bundle.endpoints, ','); *it != NULL; it++) {
        if (strcmp(*it, host_and_port(setup->bundle.address, API_PORT)) != 0) {
            list = text_printf("%s%s%s", list, *list == '\0' ? "" : ",", *it);
        }
    }
    return list;
}

static int run_removal(struct cli *cli, struct leave *leave, const struct survey *survey, struct error *err)
{
    struct setup *setup = &leave->setup;
    const struct bundle *bundle = &setup->bundle;
    setup->bundle.endpoints = other_endpoints(setup);
    api_use_installed(cli, setup);
    int rv = file_put(CLI_FILE, credentials_cli_settings(bundle->endpoints), 0, 0, 0600,
                      err); /* For the next run. */
    if (rv == ERR_OK && survey->standing == STANDING_NODE) {
        rv = is_last_node(survey) ? insist(cli, text_printf("/v1/clusters/%s/forget", bundle->cluster), err)
                                  : api_remove_node(cli, bundle, err);
    }
    (void)FAILPOINT("leave.node");
    if (rv == ERR_OK && survey->is_controller) {
        api_relieve(cli, bundle->name);
        rv = insist(cli, text_printf("/v1/controllers/%s/remove", bundle->name), err);
    }
    (void)FAILPOINT("leave.controller");
    /* Once revoked, the next run could not learn that this is the last node. */
    rv = rv == ERR_OK && leave->outcome == OUTCOME_ALONE ? leave_save(leave, err) : rv;
    struct error why = {0};
    if (rv == ERR_OK && api_revoke(cli, bundle->name, &why) != ERR_OK) {
        plan_warn(
            setup,
            PROBLEM(.code = "leftovers_remain",
                    .message =
                        text_printf("The certificates of %s are still valid: %s.", bundle->name, why.message),
                    .hint = text_printf(
                        "When that is fixed, run \"pgregent node remove %s %s --force\" on another host.",
                        bundle->cluster, bundle->name)));
    }
    (void)FAILPOINT("leave.revoked");
    return rv;
}

/* --- The command */

/* The question may have waited for hours, so the decision is taken again. */
static int begin(struct cli *cli, struct leave *leave, const struct survey *planned, struct error *err)
{
    struct leave now = *leave;
    struct survey survey = *planned;
    now.setup.warnings = keep_json(json_array());
    now.setup.problems = keep_json(json_array());
    int rv = cli->options[OPTION_YES] == NULL ? decide(cli, &now, &survey, err) : ERR_OK;
    if (rv == ERR_OK && (now.outcome != leave->outcome || survey.standing != planned->standing ||
                         is_last_node(&survey) != is_last_node(planned))) {
        rv = error_set(err, ERR_REFUSED, "the cluster has changed since the plan was made");
    }
    if (rv == ERR_OK && has_request(&survey)) {
        plan_show_progress(&leave->setup, 1);
        rv = run_removal(cli, leave, &survey, err);
    }
    return rv == ERR_OK ? leave_save(leave, err) : rv;
}

/* @lines has, for each step, its number in the plan, or 0. */
static int run_steps(struct leave *leave, const size_t lines[STEPS_NR], struct error *err)
{
    int rv = ERR_OK;
    for (size_t i = 0; i < STEPS_NR && rv == ERR_OK; i++) {
        if (lines[i] != 0) {
            plan_show_progress(&leave->setup, lines[i]);
            rv = steps[i]->run(leave, err);
            (void)FAILPOINT(text_printf("leave.%s", steps[i]->name));
        }
    }
    return rv;
}

static void show_outcome(const struct leave *leave, size_t n_warned)
{
    const struct setup *setup = &leave->setup;
    plan_show_warnings(setup, n_warned);
    say("%s has left cluster %s\n", setup->bundle.name, setup->bundle.cluster);
    if (leave->outcome == OUTCOME_STANDBY || leave->outcome == OUTCOME_DEMOTED) {
        say_hint(
            stdout,
            "PostgreSQL is read-only. Run SELECT pg_promote() only if no client will take it for the cluster. "
            "This host still has the data and, in " LEFT_DIR "*, the passwords of pgregent's roles.");
    }
}

static int report_nothing(const struct cli *cli, const struct error *why)
{
    if ((path_exists(AGENT_FILE) && !agent_file_has_only_clone()) || path_exists(CONTROLLER_FILE)) {
        return complain_of(EXIT_REFUSED,
                           PROBLEM(why->reason_code, why->subject, why->message, why->detail,
                                   .hint = "To undo a set-up by hand, see docs/without-pgregent.md."));
    }
    json_t *answer = keep_json(json_pack("{s:n, s:n, s:[], s:[], s:[], s:b}", "cluster", "node", "plan",
                                         "warnings", "problems", "applied", 0));
    return plan_report(cli, answer, "this host is not set up; nothing to do");
}

static int prepare(struct cli *cli, struct leave *leave, struct survey *survey, bool *ret_is_begun,
                   struct error *err)
{
    setup_init(&leave->setup);
    int rv = read_wishes(cli, &leave->setup.wishes, err);
    rv = rv == ERR_OK && cli->options[OPTION_DRY_RUN] == NULL ? setup_lock(err) : rv;
    rv = rv == ERR_OK ? leave_load(leave, ret_is_begun, err) : rv;
    if (rv != ERR_OK || *ret_is_begun) {
        return rv;
    }
    leave->setup.bundle.endpoints = known_endpoints(cli, &leave->setup);
    rv = decide(cli, leave, survey, err);
    if (rv == ERR_OK) {
        plan_removal(leave, survey);
    }
    return rv;
}

int run_leave(struct cli *cli)
{
    struct leave leave = {0};
    struct setup *setup = &leave.setup;
    struct survey survey = {0};
    struct error err = {0};
    size_t lines[STEPS_NR];
    bool is_begun = false;
    int exit_code = require_root();
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    int rv = prepare(cli, &leave, &survey, &is_begun, &err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? report_nothing(cli, &err) : setup_complain(&err);
    }
    for (size_t i = 0; i < STEPS_NR; i++) {
        bool applies =
            !setup->host.is_witness || steps[i] == &leave_services_step || steps[i] == &leave_files_step;
        lines[i] = applies && steps[i]->plan(&leave) ? json_array_size(setup->plan) : 0;
    }
    json_t *answer = plan_describe(setup);
    size_t n_warned = json_array_size(setup->warnings);
    plan_show(cli, setup, "No data is deleted.");
    if (cli->options[OPTION_DRY_RUN] != NULL) {
        return plan_report(cli, answer, DRY_RUN_TEXT);
    }
    exit_code = plan_confirm(cli);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if ((!is_begun && begin(cli, &leave, &survey, &err) != ERR_OK) ||
        run_steps(&leave, lines, &err) != ERR_OK) {
        return setup_complain_midway(&err, "leave");
    }
    (void)json_object_set_new(answer, "applied", json_true());
    if (!print_answer(cli, answer)) {
        show_outcome(&leave, n_warned);
    }
    return EXIT_DONE;
}
