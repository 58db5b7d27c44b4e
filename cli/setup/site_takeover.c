/* site takeover: this host's controller becomes a new group, and fails over without the lost majority (R16).
 *
 * The stamps come first, in the order of the nodes' names. So of two hosts that try at once, one is refused before it
 * has changed anything. All else is the controller's ordinary failover. */
#include <string.h>

#include "base/clock.h"
#include "cli/setup/internal.h"
#include "cluster/reasons.h"
#include "setup/succession/succession.h"
#include "yaml/tree.h"

#define TAKEOVER_KEY "takeover"
#define ASSUMPTION                                                                                           \
    "the other site has not changed durability or the nodes, forced a failover or taken over, "              \
    "without this controller, and will not"

enum {
    FORMAT_NEEDED = 3,
    ANSWER_MS = 2000,    /* For a controller of the other site. */
    PROOF_MS = 3000,     /* The controller may prove what the forecast doubts. */
    SURPRISE_MS = 15000, /* Or fail to prove what it has promised. */
    FAILOVER_MS = 120000,
    HOOKS_MS = 15000,
};

/* What survey() has decided. It stands among the finished steps until the command ends. */
static json_t *decisions(const struct setup *setup)
{
    return json_object_get(setup->done, TAKEOVER_KEY);
}

static const char *decided(const struct setup *setup, const char *key)
{
    return text_of(decisions(setup), key);
}

static bool has_doubts(const struct setup *setup)
{
    return json_array_size(json_object_get(decisions(setup), "doubts")) > 0;
}

static void use_controller(struct cli *cli, const char *endpoint)
{
    api_use_installed(cli, &(struct setup){.bundle.endpoints = endpoint});
}

static const char *own_endpoint(const struct setup *setup)
{
    return host_and_port(setup->bundle.address, API_PORT);
}

/* --- The survey */

static int check_host(const struct cli *cli, const struct setup *setup, struct error *err)
{
    if (cli->n_arguments == 1 && strcmp(cli->arguments[0], setup->bundle.cluster) != 0) {
        return error_set(err, ERR_INVALID, "this host belongs to cluster %s", setup->bundle.cluster);
    }
    if (path_exists(LEAVE_FILE) || !setup_has_done(setup, "invitation") ||
        setup_has_done(setup, REGROUP_KEY)) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "setup_unfinished", .message = "this host is not fully set up",
                                    .hint = "Run the command on another host of this site."));
    }
    return setup->host.is_controller && !setup->host.is_witness
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "takeover_impossible",
                                      .message = "a takeover needs a host with a controller and a node",
                                      .hint = "Run the command on such a host of this site."));
}

/* This controller may be the one that is cut off, or be in an election. */
static int check_majority(struct cli *cli, const struct setup *setup, const json_t *group, struct error *err)
{
    const json_t *controllers = json_object_get(group, "controllers");
    const uint64_t timeout_ms = cli->timeout_ms;
    bool has_leader = *text_of(group, "leader") != '\0';
    size_t n_voters = 0, n_answering = 0;
    cli->timeout_ms = timeout_ms != 0 ? timeout_ms : ANSWER_MS;
    JSON_EACH (controller, controllers) {
        json_t *its;
        use_controller(cli, text_of(controller, "api"));
        n_voters += is_set(controller, "voter");
        if (!has_leader && api_ask(cli, "/v1/controllers", NULL, &its, NULL) == ERR_OK) {
            n_answering += is_set(controller, "voter");
            has_leader = *text_of(its, "leader") != '\0';
        }
    }
    cli->timeout_ms = timeout_ms;
    use_controller(cli, own_endpoint(setup));
    return !has_leader && 2 * n_answering <= n_voters
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "takeover_needless",
                                      .message = "the controllers have a majority, so no takeover is needed",
                                      .hint = "Run \"pgregent status\"."));
}

/* The status gives the verdict of a majority, and there is none. */
static bool is_seen_down(const json_t *explanation, const char *controller, const char *node)
{
    JSON_EACH (opinion, json_object_get(explanation, "evidence")) {
        if (strcmp(text_of(opinion, "controller"), controller) == 0 &&
            strcmp(text_of(opinion, "node"), node) == 0) {
            return strcmp(text_of(opinion, "health"), "down") == 0;
        }
    }
    return false;
}

/* By name. Those that do not answer are left out. */
static json_t *inspect_servers(struct setup *setup, const json_t *cluster)
{
    json_t *servers = keep_json(json_object()), *server, *explanation;
    struct error why;
    (void)api_ask(setup->data, cluster_target(setup, "/explain"), NULL, &explanation, NULL);
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        const char *name = text_of(node, "name");
        if (is_seen_down(explanation, setup->bundle.name, name)) {
            continue;
        }
        if (succession_inspect(setup, node, &server, &why) == ERR_OK) {
            (void)json_object_set(servers, name, server);
        } else {
            plan_warn(setup,
                      PROBLEM(.code = "node_down", .subject = name,
                              .message = PHRASE("%s could not be inspected.", name), .detail = why.message));
        }
    }
    return servers;
}

static int read_cluster(struct cli *cli, const struct setup *setup, json_t **ret_group, json_t **ret_cluster,
                        json_t **ret_spec, struct error *err)
{
    json_t *answer;
    if (api_ask(cli, "/v1/controllers", NULL, ret_group, err) != ERR_OK ||
        api_ask(cli, cluster_target(setup, ""), NULL, ret_cluster, err) != ERR_OK ||
        api_ask(cli, cluster_target(setup, "/spec"), NULL, &answer, err) != ERR_OK) {
        const struct error why = *err;
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "takeover_impossible",
                    .message = "this host's controller does not show the cluster", .detail = why.message,
                    .hint = "Run \"systemctl start pgregentd\", or use another host of this site."));
    }
    if (number_of(*ret_group, "format") < FORMAT_NEEDED || number_of(*ret_cluster, "committed_epoch") == 0) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "takeover_impossible",
                    .message = "the cluster was not adopted yet, or its controllers were not all upgraded",
                    .hint = "Fail over by hand, as in docs/without-pgregent.md."));
    }
    const char *text = text_of(answer, "specification");
    int rv = tree_read(text, strlen(text), "specification", NULL, ret_spec, err);
    (void)keep_json(rv == ERR_OK ? *ret_spec : NULL);
    return rv;
}

static void warn_of_other_clusters(struct cli *cli, struct setup *setup, const char *former)
{
    json_t *clusters;
    if (api_ask(cli, "/v1/clusters", NULL, &clusters, NULL) == ERR_OK && json_array_size(clusters) > 1) {
        plan_warn(setup,
                  PROBLEM(.code = "foreign_stamp",
                          .message = "The group has other clusters, which are not taken over.",
                          .hint = PHRASE("Re-adopt each with \"pgregent apply --take-over %s\".", former)));
    }
}

/* An earlier run may have stamped some servers. Then it has to be finished, even if the majority is back. */
static int survey(struct cli *cli, struct setup *setup, struct error *err)
{
    const char *former = succession_group_of(file_text(TLS_DIR "/ca.crt")), *name;
    const char *group =
        decisions(setup) != NULL ? text_printf("%s", decided(setup, "group")) : succession_draw_group(former);
    json_t *controllers = NULL, *cluster = NULL, *spec = NULL, *server;
    bool has_begun = false;
    int rv = read_cluster(cli, setup, &controllers, &cluster, &spec, err);
    if (rv != ERR_OK) {
        return rv;
    }
    json_t *servers = inspect_servers(setup, cluster);
    json_object_foreach(servers, name, server)
    {
        rv = rv == ERR_OK ? succession_check_stamp(server, former, group, err) : rv;
        has_begun |= strcmp(text_of(server, "group"), group) == 0;
    }
    bool has_rival = rv != ERR_OK && strcmp(err->reason_code, REASON_TAKEN_OVER) == 0;
    if (!has_begun && !has_rival && check_majority(cli, setup, controllers, err) != ERR_OK) {
        return ERR_REFUSED;
    }
    if (rv == ERR_OK && json_object_size(servers) == 0) {
        rv = error_report(err, ERR_REFUSED,
                          PROBLEM(.code = "no_candidate", .message = "no server answers",
                                  .hint = "Start PostgreSQL on the hosts of this site."));
    }
    if (rv != ERR_OK) {
        return rv;
    }
    warn_of_other_clusters(cli, setup, former);
    const struct forecast forecast = succession_forecast(cluster, spec, servers);
    bool blocks = strcmp(text_of(json_object_get(spec, "durability"), "on_shortage"), "block") == 0;
    (void)json_object_set_new(setup->done, TAKEOVER_KEY,
                              json_pack("{s:s, s:s, s:O, s:O, s:s, s:b, s:s*, s:b, s:b, s:I}", "former",
                                        former, "group", group, "servers", servers, "doubts", forecast.doubts,
                                        "silent", forecast.silent, "keeps_primary", forecast.keeps_primary,
                                        "to", forecast.to, "blocks", blocks, "is_paused",
                                        json_is_object(json_object_get(cluster, "pause")), "epoch",
                                        (json_int_t)number_of(cluster, "epoch")));
    return ERR_OK;
}

/* --- The steps */

static bool plan_stamps(struct setup *setup)
{
    plan_add(setup,
             "Lock the old controllers out of %s. The other hosts close their PgBouncer until they join.",
             text_list_keys(json_object_get(decisions(setup), "servers")));
    return true;
}

static int run_stamps(struct setup *setup, struct error *err)
{
    json_t *servers = json_object_get(decisions(setup), "servers");
    int rv = ERR_OK;
    for (const char **name = text_sort_keys(servers); rv == ERR_OK && *name != NULL; name++) {
        rv = succession_claim(setup, json_object_get(servers, *name), decided(setup, "former"),
                              decided(setup, "group"), err);
    }
    return rv;
}

static bool plan_identity(struct setup *setup)
{
    plan_add(setup,
             "Create a new CA in " CA_DIR ", and give this host new certificates. PostgreSQL keeps its own.");
    if (!path_exists(CA_DIR "/server/ca.key")) {
        plan_warn(
            setup,
            PROBLEM(.code = "server_ca_changes",
                    .message = "Hosts that join as new ones will have server certificates from a new CA.",
                    .hint = "Before that, give clients that verify them the new " SERVER_CA_FILE "."));
    }
    return true;
}

static int run_identity(struct setup *setup, struct error *err)
{
    setup->bundle.endpoints = own_endpoint(setup);
    int rv = succession_retire(decided(setup, "former"), err);
    rv = rv == ERR_OK ? succession_make_ca(decided(setup, "former"), decided(setup, "group"), err) : rv;
    rv = rv == ERR_OK ? credentials_issue(&setup->bundle, err) : rv;
    return rv == ERR_OK ? succession_install(setup, err) : rv;
}

static bool plan_group(struct setup *setup)
{
    plan_add(setup, "Make the controller %s a group of one.%s%s", setup->bundle.name,
             is_set(decisions(setup), "is_paused") ? " That ends the cluster's pause." : "",
             is_set(decisions(setup), "blocks")
                 ? "\nIt sets on_shortage to degrade, so that commits do not wait for the lost standbys."
                 : "");
    return true;
}

static int run_group(struct setup *setup, struct error *err)
{
    int rv =
        succession_recover(setup, decided(setup, "former"), is_set(decisions(setup), "keeps_primary"), err);
    return rv == ERR_OK ? succession_launch(setup, err) : rv;
}

/* NULL: the controller chooses. */
static const char *forced_target(const struct setup *setup)
{
    const struct cli *cli = setup->data;
    return cli->options[OPTION_TO] != NULL ? cli->options[OPTION_TO]
                                           : json_string_value(json_object_get(decisions(setup), "to"));
}

static bool plan_failover(struct setup *setup)
{
    const char *to = forced_target(setup);
    const json_t *server =
        json_object_get(json_object_get(decisions(setup), "servers"), to == NULL ? "" : to);
    if (is_set(server, "is_primary")) {
        plan_add(setup, "Go on with %s as the primary.", to);
    } else {
        plan_add(setup, "Detach the standbys, and promote %s.", to == NULL ? "the most advanced" : to);
    }
    return true;
}

static int force(struct setup *setup, const json_t *cluster, struct error *err)
{
    char target[256];
    (void)snprintf(target, sizeof target, "%s", cluster_target(setup, "/failover"));
    target_add(target, sizeof target, "accept_data_loss", "true");
    target_add(target, sizeof target, "to", forced_target(setup));
    target_add(target, sizeof target, "committed_epoch",
               text_printf("%lld", (long long)number_of(cluster, "committed_epoch")));
    (void)json_object_set_new(decisions(setup), "was_forced", json_true());
    int rv = setup_save(setup, err);
    rv = rv == ERR_OK ? api_ask(setup->data, target, "", NULL, err) : rv;
    return rv != ERR_OK && strcmp(err->reason_code, "state_changed") == 0 ? ERR_OK : rv;
}

/* ERR_OK unless the failover waits for an operator, or @gives_up. */
static int explain(struct setup *setup, bool gives_up, struct error *err)
{
    json_t *answer;
    int rv = api_read(setup->data, cluster_target(setup, "/explain"), &answer, err);
    const struct problem why = problem_beside(answer, "reason");
    if (rv == ERR_OK && why.code != NULL && strcmp(why.code, "commits_unreachable") == 0) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = why.code, .subject = why.subject, .message = why.message,
                                    .hint = "Start the servers of this site, or pass --accept-data-loss."));
    }
    return rv == ERR_OK && gives_up ? error_report(err, ERR_TIMEOUT, why) : rv;
}

/* The controller has begun it without force. */
static int run_failover_step(struct setup *setup, struct error *err)
{
    const struct cli *cli = setup->data;
    const uint64_t start_ms = clock_now_ms(), patience_ms = has_doubts(setup) ? PROOF_MS : SURPRISE_MS;
    bool may_force = cli->options[OPTION_ACCEPT_DATA_LOSS] != NULL;
    use_controller(setup->data, own_endpoint(setup)); /* The certificates have changed. */
    for (;;) {
        json_t *cluster;
        int rv = api_read(setup->data, cluster_target(setup, ""), &cluster, err);
        const int64_t epoch = number_of(cluster, "committed_epoch");
        if (rv != ERR_OK ||
            (epoch == number_of(cluster, "epoch") && epoch > number_of(decisions(setup), "epoch"))) {
            return rv;
        }
        const char *step = text_of(json_object_get(cluster, "recovery"), "step");
        bool is_stuck = text_lists("begun,revoked", step) && clock_now_ms() - start_ms >= patience_ms;
        if (is_stuck && may_force) {
            may_force = false;
            rv = force(setup, cluster, err);
        } else if (is_stuck && cli->options[OPTION_ACCEPT_DATA_LOSS] == NULL) {
            rv = explain(setup, false, err);
        }
        rv = rv == ERR_OK && !pause_within(start_ms, FAILOVER_MS) ? explain(setup, true, err) : rv;
        if (rv != ERR_OK) {
            return rv;
        }
    }
}

static const struct step *const steps[] = {
    &(const struct step){TAKEOVER_KEY ".stamps", plan_stamps, run_stamps, false},
    &(const struct step){TAKEOVER_KEY ".identity", plan_identity, run_identity, false},
    &(const struct step){TAKEOVER_KEY ".group", plan_group, run_group, false},
    &(const struct step){TAKEOVER_KEY ".failover", plan_failover, run_failover_step, true}};
enum { STEPS_NR = sizeof steps / sizeof steps[0] };

void site_takeover_forget(struct setup *setup)
{
    for (size_t i = 0; i < STEPS_NR; i++) {
        (void)json_object_del(setup->done, steps[i]->name);
    }
    (void)json_object_del(setup->done, TAKEOVER_KEY);
}

/* --- What is said */

static void show_forecast(const struct setup *setup)
{
    struct table *table = table_new("NODE ROLE TIMELINE LSN");
    const char *silent = decided(setup, "silent"), *name;
    const json_t *item;
    json_object_foreach(json_object_get(decisions(setup), "servers"), name, item)
    {
        table_add(table, "%s", name);
        table_add(table, "%s", is_set(item, "is_primary") ? "primary" : "standby");
        table_add(table, "%lld", (long long)number_of(item, "timeline"));
        table_add(table, "%s", text_of(item, "lsn"));
    }
    table_print(table, "");
    if (*silent != '\0') {
        say("No answer from %s.\n", silent);
    }
    if (has_doubts(setup)) {
        say_in(stdout, COLOR_RED, "\nAcknowledged commits may be lost:");
        say(" those that none of the servers above has received.\n"
            "If the other site still runs, whatever it commits from now on is lost too.\n");
        JSON_EACH (doubt, json_object_get(decisions(setup), "doubts")) {
            say("  %s\n", json_string_value(doubt));
        }
        say("Power off the other site, or keep clients away from it.\n\n");
    } else {
        say_in(stdout, COLOR_GREEN, "\nNo acknowledged commit is lost,");
        say(" and the other site can commit nothing more, even if it still runs.\n"
            "This assumes that " ASSUMPTION ".\n\n");
    }
}

static json_t *describe(const struct setup *setup)
{
    json_t *answer = plan_describe(setup);
    (void)json_object_update_new(
        answer, json_pack("{s:O, s:b, s:O, s:s}", "servers", json_object_get(decisions(setup), "servers"),
                          "may_lose_commits", has_doubts(setup), "doubts",
                          json_object_get(decisions(setup), "doubts"), "assumption", ASSUMPTION));
    return answer;
}

/* Clients come first, so a token that cannot be had is no failure. */
static int finish(struct cli *cli, struct setup *setup, uint64_t lifetime_ms, json_t *answer,
                  struct error *err)
{
    json_t *cluster, *invitation = NULL;
    struct error why;
    uint64_t start_ms = clock_now_ms();
    int rv;
    do {
        rv = api_read(cli, cluster_target(setup, ""), &cluster, err);
    } while (rv == ERR_OK && !is_set(json_object_get(cluster, "recovery"), "over") &&
             pause_within(start_ms, HOOKS_MS));
    if (rv != ERR_OK) {
        return rv;
    }
    if (invitation_open(cli, setup, lifetime_ms, &invitation, &why) == ERR_OK) {
        (void)json_object_update(answer, invitation);
    } else {
        invitation = NULL;
        say_problem(stderr, "warning",
                    PROBLEM(.message = "there is no token for the other hosts", .detail = why.message,
                            .hint = "Run \"pgregent invite\" here when that is fixed."));
    }
    bool may_lose = has_doubts(setup) || is_set(decisions(setup), "was_forced") ||
                    is_set(json_object_get(cluster, "recovery"), "accept_loss");
    (void)json_object_update_new(answer,
                                 json_pack("{s:b, s:s, s:b}", "applied", 1, "primary",
                                           text_of(cluster, "primary"), "may_lose_commits", may_lose));
    if (!print_answer(cli, answer)) {
        say("%s is the primary of %s; %s\n", text_of(cluster, "primary"), setup->bundle.cluster,
            may_lose ? "acknowledged commits may have been lost" : "no acknowledged commit was lost");
        if (is_set(decisions(setup), "blocks")) {
            say_hint(stdout, "When the other site is back, apply \"on_shortage: block\" again.");
        }
        if (invitation != NULL) {
            invitation_show(invitation);
        }
    }
    (void)fflush(stdout);
    site_takeover_forget(setup);
    return setup_save(setup, err);
}

/* --- The command */

static int prepare(struct cli *cli, struct setup *setup, struct error *err)
{
    int rv = cli->options[OPTION_DRY_RUN] == NULL ? setup_lock(err) : ERR_OK;
    rv = rv == ERR_OK ? setup_load(setup, err) : rv;
    if (rv == ERR_NOT_FOUND) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "host_not_set_up",
                    .message = "this host was not set up by \"pgregent init\" or \"pgregent join\"",
                    .hint = "See \"The majority is lost for good\" in docs/lost-controllers.md."));
    }
    rv = rv == ERR_OK ? check_host(cli, setup, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    use_controller(cli, own_endpoint(setup));
    rv = setup_has_done(setup, steps[0]->name) ? ERR_OK : survey(cli, setup, err);
    const char *to = cli->options[OPTION_TO];
    if (rv == ERR_OK && to != NULL &&
        json_object_get(json_object_get(decisions(setup), "servers"), to) == NULL) {
        rv = error_set(err, ERR_INVALID, "--to: %.64s is not one of the nodes that answer", to);
    }
    return rv;
}

int run_site_takeover(struct cli *cli)
{
    struct setup setup;
    struct error err = {0};
    int ends[STEPS_NR];
    bool accepts_loss = cli->options[OPTION_ACCEPT_DATA_LOSS] != NULL;
    uint64_t lifetime_ms;
    if (cli->options[OPTION_TO] != NULL && !accepts_loss) {
        return complain(EXIT_USAGE, "--to needs --accept-data-loss");
    }
    int exit_code = read_lifetime(cli, &lifetime_ms);
    exit_code = exit_code == EXIT_DONE ? require_root() : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    setup_init(&setup);
    setup.data = cli;
    if (prepare(cli, &setup, &err) != ERR_OK) {
        return setup_complain(&err);
    }
    for (size_t i = 0; i < STEPS_NR; i++) {
        ends[i] = plan_step(&setup, steps[i]) ? (int)json_array_size(setup.plan) : -1;
    }
    plan_add(&setup, "Print a token, with which each other host has to run \"pgregent join\".");
    json_t *answer = describe(&setup);
    if (cli->output == OUTPUT_TEXT) {
        show_forecast(&setup);
    }
    plan_show(cli, &setup, NULL);
    if (cli->options[OPTION_DRY_RUN] != NULL) {
        return plan_report(cli, answer, DRY_RUN_TEXT);
    }
    if (has_doubts(&setup) && !accepts_loss) {
        return complain_of(EXIT_REFUSED,
                           PROBLEM(.code = "loss_not_accepted", .message = "a takeover may lose commits",
                                   .hint = "Bring the other site back, or pass --accept-data-loss."));
    }
    exit_code = accepts_loss ? confirm_loss(cli, "The takeover may discard acknowledged commits.")
                             : plan_confirm(cli);
    if (exit_code == EXIT_DONE && (plan_run(&setup, steps, ends, STEPS_NR, &err) != ERR_OK ||
                                   finish(cli, &setup, lifetime_ms, answer, &err) != ERR_OK)) {
        exit_code = strcmp(err.reason_code, REASON_TAKEN_OVER) == 0
                        ? setup_complain(&err)
                        : setup_complain_midway(&err, "site takeover");
    }
    return exit_code;
}
