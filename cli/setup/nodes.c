/* node add and node remove. Both can be repeated. */
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "cli/setup/internal.h"

enum { POSTGRES_PORT = 5432, PORT_MOST = 65535 };

static int report(struct cli *cli, const struct spec_change *change, bool is_changed, const char *text,
                  const char *hint)
{
    json_t *answer = keep_json(json_pack("{s:s, s:s, s:b}", "cluster", change->cluster, "node", change->node,
                                         "changed", is_changed && !change->is_trial));
    if (!print_answer(cli, answer)) {
        say_parts(stdout, PROBLEM(.message = text, .hint = hint));
    }
    json_t *refusal; /* A host that has removed itself can no longer ask. */
    if (cli->options[OPTION_WAIT] == NULL ||
        (api_ask(cli, "/v1/whoami", NULL, &refusal, NULL) != ERR_OK && api_rejects(refusal))) {
        return EXIT_DONE;
    }
    return change->members != NULL ? wait_for_cluster(cli, change->cluster, change->node, GOAL_STREAMING)
                                   : wait_for_cluster(cli, change->cluster, NULL, GOAL_SETTLED);
}

/* A host that comes back gets its certificates back, since the checks need its agent. */
static int add_node(struct cli *cli, const struct spec_change *change, const char *address,
                    json_t **ret_answer, struct error *err)
{
    json_t *cluster;
    int rv = api_read(cli, text_printf("/v1/clusters/%s", change->cluster), &cluster, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const json_t *node = find_named(cluster, "nodes", change->node);
    int64_t issued_s = node != NULL && strcmp(text_of(node, "host"), address) != 0
                           ? 0
                           : find_revoked_agent(cli, change->cluster, change->node, address);
    bool restores = issued_s != 0 && !change->is_trial;
    rv = restores ? api_restore(cli, change->node, issued_s, err) : ERR_OK;
    rv = rv == ERR_OK ? api_change_spec(cli, change, ret_answer, err) : rv;
    if (restores && rv != ERR_OK) {
        (void)api_revoke(cli, change->node, NULL); /* Refused if the node was added after all. */
    } else if (issued_s != 0) {
        say_in(stderr, COLOR_NONE, "the certificates of %s were revoked when it was removed, and %s\n",
               change->node,
               restores ? "are valid again" : "fail the checks until the command runs without --dry-run");
    }
    return rv;
}

int run_node_add(struct cli *cli)
{
    const char *address = cli->options[OPTION_ADDRESS], *port_text = cli->options[OPTION_PORT];
    char *end = NULL;
    long port = port_text == NULL ? POSTGRES_PORT : strtol(port_text, &end, 10);
    if (address == NULL || !address_is_host(address) || port < 1 || port > PORT_MOST ||
        (end != NULL && *end != '\0')) {
        return complain(EXIT_USAGE,
                        "usage: pgregent node add [CLUSTER] NODE --address HOST [--port 1..65535]");
    }
    const struct spec_change change = {.cluster = cli->arguments[0],
                                       .node = cli->arguments[1],
                                       .members =
                                           text_printf("host: %s, port: %ld", quote_yaml(address), port),
                                       .is_forced = true, /* One more node is never worse. */
                                       .is_trial = cli->options[OPTION_DRY_RUN] != NULL};
    struct error err = {0};
    json_t *answer = NULL, *cluster;
    if (add_node(cli, &change, address, &answer, &err) != ERR_OK ||
        api_read(cli, text_printf("/v1/clusters/%s", change.cluster), &cluster, &err) != ERR_OK) {
        return setup_complain(&err);
    }
    const json_t *node = find_named(cluster, "nodes", change.node);
    if (answer == NULL && (strcmp(text_of(node, "host"), address) != 0 || number_of(node, "port") != port)) {
        return complain_of(
            EXIT_REFUSED,
            PROBLEM(.code = "name_taken", .subject = change.node,
                    .message = PHRASE("%s already has a node %s, at %s", change.cluster, change.node,
                                      host_and_port(text_of(node, "host"), (int)number_of(node, "port"))),
                    .hint = "Choose another name."));
    }
    if (answer != NULL && cli->output == OUTPUT_TEXT) {
        show_findings(cli, answer);
    }
    if (change.is_trial && has_errors(json_object_get(answer, "findings"))) {
        return complain(EXIT_REFUSED, "%s does not pass the checks", change.node);
    }
    return report(cli, &change, answer != NULL,
                  text_printf("%s %s %s", change.node,
                              answer == NULL    ? "is already a node of"
                              : change.is_trial ? "would be added to"
                                                : "was added to",
                              change.cluster),
                  NULL);
}

static int revoke_only(struct cli *cli, const struct spec_change *change)
{
    struct error err = {0};
    if (!change->is_forced || change->keeps_frontend) {
        return complain_of(
            EXIT_REFUSED,
            PROBLEM(.code = "unknown_node", .subject = change->node,
                    .message = PHRASE("%s has no node %s", change->cluster, change->node),
                    .hint = PHRASE(
                        "\"pgregent status %s\" lists the nodes. To revoke the certificates of a host that is gone, pass --force.",
                        change->cluster)));
    }
    if (change->is_trial) {
        return report(cli, change, true, text_printf("would revoke the certificates of %s", change->node),
                      NULL);
    }
    int exit_code = confirm(cli, "This revokes the certificates of %s.", change->node);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    return api_revoke(cli, change->node, &err) == ERR_OK
               ? report(cli, change, true, text_printf("revoked the certificates of %s", change->node), NULL)
               : setup_complain(&err);
}

/* The node is gone whatever happens here, so a failure is only a warning. Returns the hint. */
static const char *revoke_removed(struct cli *cli, const struct spec_change *change, bool is_witness)
{
    struct error err = {0};
    if (change->keeps_frontend) {
        return "If its host is up, stop PostgreSQL and pgregent-agent there. Its certificates stay valid.";
    }
    bool is_revoked = api_revoke(cli, change->node, &err) == ERR_OK;
    if (!is_revoked) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = text_printf("the certificates of %s are still valid: %s", change->node,
                                                   err.message),
                            .hint = "When that is fixed, run this command again with --force."));
    }
    if (container_is_here()) {
        return "Stop its container for good, and delete its volume, which has the data and the keys of the CAs.";
    }
    if (is_witness) {
        return "If its host is up, run \"pgregent leave\" there. It still has the passwords of pgregent's roles: "
               "wipe its disks, or run \"pgregent rotate passwords\".";
    }
    return text_printf(
        "If its host is up, run \"pgregent leave\" there, or stop PostgreSQL, PgBouncer and pgregent's "
        "services. %s has the data and the passwords of pgregent's roles: wipe its disks, or change "
        "those as in docs/rotation.md.",
        is_revoked ? "Its certificates are revoked, but it still" : "It still");
}

/* The controller's hint is for an operator who has edited the specification. */
static int complain_of_removal(const struct spec_change *change, const struct error *err)
{
    if (strcmp(err->reason_code, "specification_unsafe") != 0) {
        return setup_complain(err);
    }
    struct problem problem = error_problem(err);
    problem.hint =
        PHRASE("If %s is gone for good, pass --force, and then let a new host join.", change->node);
    return complain_of(EXIT_REFUSED, problem);
}

int run_node_remove(struct cli *cli)
{
    const struct spec_change change = {.cluster = cli->arguments[0],
                                       .node = cli->arguments[1],
                                       .keeps_frontend = cli->options[OPTION_KEEP_CONTROLLER] != NULL,
                                       .is_forced = cli->options[OPTION_FORCE] != NULL,
                                       .is_trial = cli->options[OPTION_DRY_RUN] != NULL};
    struct error err = {0};
    json_t *cluster, *answer;
    if (api_read(cli, text_printf("/v1/clusters/%s", change.cluster), &cluster, &err) != ERR_OK) {
        return setup_complain(&err);
    }
    bool has_node = find_named(cluster, "nodes", change.node) != NULL;
    bool has_controller = !change.keeps_frontend && find_named(cluster, "controllers", change.node) != NULL;
    bool is_witness = is_set(find_named(cluster, "controllers", change.node), "witness");
    if (!has_node && !has_controller) {
        return revoke_only(cli, &change);
    }
    if (strcmp(text_of(cluster, "primary"), change.node) == 0) {
        return complain_of(EXIT_REFUSED,
                           PROBLEM(.code = "node_is_primary", .subject = change.node,
                                   .message = PHRASE("%s is the primary", change.node),
                                   .hint = PHRASE("Run \"pgregent switchover %s\" first.", change.cluster)));
    }
    if (!has_node && !change.is_trial && !is_interactive(cli) && cli->options[OPTION_YES] == NULL) {
        return complain_of(
            EXIT_REFUSED,
            PROBLEM(.code = "not_confirmed",
                    .message = PHRASE(
                        "removing the controller %s needs a confirmation, and there is no terminal to ask on",
                        change.node),
                    .hint = "Pass --yes to remove it."));
    }
    const char *what = text_printf("%s %s",
                                   !has_controller ? "node"
                                   : has_node      ? "node and controller"
                                                   : "controller",
                                   change.node);
    int exit_code = change.is_trial ? EXIT_DONE : confirm(cli, "This removes the %s.", what);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (api_change_spec(cli, &change, &answer, &err) != ERR_OK) {
        return complain_of_removal(&change, &err);
    }
    if (has_controller && !change.is_trial) {
        api_relieve(cli, change.node);
        if (api_ask(cli, text_printf("/v1/controllers/%s/remove", change.node), "", NULL, &err) != ERR_OK) {
            (void)error_wrap(&err, "the node is removed, but its controller is not");
            return complain_of(EXIT_FAILED, error_problem(&err));
        }
    }
    return change.is_trial ? report(cli, &change, true, text_printf("would remove the %s", what), NULL)
                           : report(cli, &change, true, text_printf("removed the %s", what),
                                    revoke_removed(cli, &change, is_witness));
}
