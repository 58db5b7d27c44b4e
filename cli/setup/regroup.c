/* join, on a host that is set up already: it moves to the group that has taken over from its own (R16). The node keeps
 * its data and its place in the specification, and the controllers repair it like any other. */
#include <string.h>

#include "cli/setup/internal.h"
#include "cluster/reasons.h"
#include "cluster/stamp.h"
#include "setup/succession/succession.h"

/* It stands among the finished steps until the command ends. */
static const char *former_group(const struct setup *setup)
{
    return text_of(setup->done, REGROUP_KEY);
}

static bool plan_move(struct setup *setup)
{
    plan_add(setup, "Leave the old group of controllers, whose Raft log and CA are moved aside. Install new "
                    "certificates, except for PostgreSQL.");
    return true;
}

static int run_move(struct setup *setup, struct error *err)
{
    int rv = succession_retire(former_group(setup), err);
    rv = rv == ERR_OK ? succession_drop_log(former_group(setup), err) : rv;
    return rv == ERR_OK ? succession_install(setup, err) : rv;
}

static bool plan_launch(struct setup *setup)
{
    plan_add(setup, "Restart pgregent's services.%s",
             !setup->host.is_witness ? " If the server has diverged, it is then rewound or re-cloned.\n"
                                       "The agent keeps the WAL that this discards."
                                     : "");
    return true;
}

static int run_launch(struct setup *setup, struct error *err)
{
    api_use_installed(setup->data, setup);
    return succession_launch(setup, err);
}

static bool plan_return(struct setup *setup)
{
    plan_add(setup, "Wait until %s is in service, and add it to cluster %s if it is missing there.",
             setup->bundle.name, setup->bundle.cluster);
    return true;
}

static int run_return(struct setup *setup, struct error *err)
{
    return node_step.run(setup, err);
}

static const struct step move_step = {REGROUP_KEY ".move", plan_move, run_move, false};
static const struct step launch_step = {REGROUP_KEY ".launch", plan_launch, run_launch, false};
static const struct step return_step = {REGROUP_KEY ".return", plan_return, run_return, false};

static const struct step *const steps[] = {&move_step,   &launch_step,    &member_step,
                                           &return_step, &endpoints_step, &routes_step};
enum { STEPS_NR = sizeof steps / sizeof steps[0] };

/* They may have read a new stamp in the other site although this host has none: it has no server, or the new group cannot
 * log in here. */
static bool controllers_know_of_takeover(const struct cli *cli, const struct setup *setup)
{
    struct cli asker = *cli;
    json_t *cluster = NULL;
    asker.curl = NULL;
    api_use_installed(&asker, setup);
    (void)api_ask(&asker, cluster_target(setup, ""), NULL, &cluster, NULL);
    client_close(&asker);
    const json_t *first = json_array_get(json_object_get(cluster, "problems"), 0);
    return strcmp(text_of(first, "reason_code"), REASON_TAKEN_OVER) == 0;
}

/* ERR_NOT_FOUND: the host stays in its group. An ordinary run does without a token, which may have expired. */
static int accept_invitation(struct cli *cli, struct setup *setup, struct error *err)
{
    const char *own = succession_group_of(file_text(TLS_DIR "/ca.crt"));
    const bool is_taken_over = succession_has_begun(setup, own) || controllers_know_of_takeover(cli, setup);
    struct bundle bundle;
    if (cli->n_arguments == 0 && !is_taken_over) {
        return ERR_NOT_FOUND;
    }
    int rv = read_own_invitation(cli, setup, &bundle, err);
    if (rv != ERR_OK && !is_taken_over) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = "the token or bundle cannot be used, so this host stays in its group",
                            .detail = err->message));
        return ERR_NOT_FOUND;
    }
    const char *group = rv == ERR_OK ? succession_group_of(bundle_file(&bundle, "ca.crt")) : "";
    if (rv != ERR_OK || strcmp(group, own) == 0) {
        return rv != ERR_OK ? rv : ERR_NOT_FOUND;
    }
    if (!group_succeeds(group, own) || strcmp(bundle.cluster, setup->bundle.cluster) != 0) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "host_already_set_up", .subject = setup->bundle.name,
                    .message = "the token is from controllers that have not taken over from this host's",
                    .hint = "To join them as a new node, first run \"pgregent leave\"."));
    }
    setup->bundle.files = bundle.files;
    setup->bundle.endpoints = bundle.endpoints;
    setup->host.is_founder = setup->host.defers_adoption = false;
    site_takeover_forget(setup); /* Another host was faster. */
    for (size_t i = 0; i < STEPS_NR; i++) {
        (void)json_object_del(setup->done, steps[i]->name);
    }
    (void)json_object_set_new(setup->done, REGROUP_KEY, json_string(own));
    return ERR_OK;
}

static int run_steps(struct cli *cli, struct setup *setup, const int ends[STEPS_NR], struct error *err)
{
    api_use_installed(cli, setup);
    int rv = plan_run(setup, steps, ends, STEPS_NR, err);
    (void)json_object_del(setup->done, REGROUP_KEY);
    return rv == ERR_OK ? setup_save(setup, err) : rv;
}

static int regroup(struct cli *cli, struct setup *setup)
{
    struct error err = {0};
    int ends[STEPS_NR];
    api_use_installed(cli, setup);
    for (size_t i = 0; i < STEPS_NR; i++) {
        bool applies = !setup->host.is_witness || (steps[i] != &return_step && steps[i] != &routes_step);
        ends[i] = applies && plan_step(setup, steps[i]) ? (int)json_array_size(setup->plan) : -1;
    }
    json_t *answer = plan_describe(setup);
    plan_show(cli, setup, NULL);
    if (cli->options[OPTION_DRY_RUN] != NULL) {
        return plan_report(cli, answer, DRY_RUN_TEXT);
    }
    int exit_code = plan_confirm(cli);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (run_steps(cli, setup, ends, &err) != ERR_OK) {
        return setup_complain_midway(&err, "join");
    }
    (void)json_object_set_new(answer, "applied", json_true());
    return plan_report(cli, answer,
                       text_printf("%s has joined the controllers that took over", setup->bundle.name));
}

int run_join(struct cli *cli)
{
    struct setup setup;
    struct error err = {0};
    setup_init(&setup);
    setup.data = cli;
    if (path_exists(LEAVE_FILE) || setup_load(&setup, NULL) != ERR_OK ||
        !setup_has_done(&setup, "invitation")) {
        return run_setup(cli, false);
    }
    int rv = setup_has_done(&setup, REGROUP_KEY) ? ERR_OK : accept_invitation(cli, &setup, &err);
    if (rv == ERR_NOT_FOUND) {
        return run_setup(cli, false);
    }
    rv = rv == ERR_OK && cli->options[OPTION_DRY_RUN] == NULL ? setup_lock(&err) : rv;
    return rv == ERR_OK ? regroup(cli, &setup) : setup_complain(&err);
}
