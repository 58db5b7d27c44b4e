/* node add and node remove. Both can be repeated. */
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "cli/setup.h"

enum { POSTGRES_PORT = 5432, PORT_MOST = 65535 };

static int report(struct cli *cli, const struct spec_change *change, bool is_changed, const char *text)
{
    json_t *answer = keep_json(json_pack("{s:s, s:s, s:b}", "cluster", change->cluster, "node", change->node,
                                         "changed", is_changed && !change->is_trial));
    if (!print_answer(cli, answer)) {
        say("%s\n", text);
    }
    if (cli->options[OPTION_WAIT] == NULL) {
        return EXIT_DONE;
    }
    return change->members != NULL ? wait_for_cluster(cli, change->cluster, change->node, GOAL_STREAMING)
                                   : wait_for_cluster(cli, change->cluster, NULL, GOAL_IDLE);
}

int run_node_add(struct cli *cli)
{
    const char *address = cli->options[OPTION_ADDRESS], *port_text = cli->options[OPTION_PORT];
    char *end = NULL;
    long port = port_text == NULL ? POSTGRES_PORT : strtol(port_text, &end, 10);
    if (address == NULL || !address_is_host(address) || port < 1 || port > PORT_MOST ||
        (end != NULL && *end != '\0')) {
        return complain(EXIT_USAGE, "usage: pgregent node add CLUSTER NODE --address HOST [--port 1..65535]");
    }
    const struct spec_change change = {.cluster = cli->arguments[0],
                                       .node = cli->arguments[1],
                                       .members =
                                           text_printf("host: %s, port: %ld", quote_yaml(address), port),
                                       .is_forced = true, /* One more node is never worse. */
                                       .is_trial = cli->options[OPTION_DRY_RUN] != NULL};
    struct error err = {0};
    json_t *answer, *cluster;
    if (api_change_spec(cli, &change, &answer, &err) != ERR_OK ||
        api_read(cli, text_printf("/v1/clusters/%s", change.cluster), &cluster, &err) != ERR_OK) {
        return setup_complain(&err);
    }
    const json_t *node = find_named(cluster, "nodes", change.node);
    if (answer == NULL && (strcmp(text_of(node, "host"), address) != 0 || number_of(node, "port") != port)) {
        return complain(EXIT_REFUSED, "%s already has a node %s, at %s\nHINT: Choose another name.",
                        change.cluster, change.node,
                        host_and_port(text_of(node, "host"), (int)number_of(node, "port")));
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
                              change.cluster));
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
    if (!has_node && !has_controller) {
        return complain(EXIT_REFUSED, "%s has no node %s\nHINT: \"pgregent status %s\" lists the nodes.",
                        change.cluster, change.node, change.cluster);
    }
    if (strcmp(text_of(cluster, "primary"), change.node) == 0) {
        return complain(EXIT_REFUSED, "%s is the primary\nHINT: Run \"pgregent switchover %s\" first.",
                        change.node, change.cluster);
    }
    if (!has_node && !change.is_trial && !is_interactive(cli) && cli->options[OPTION_YES] == NULL) {
        return complain(EXIT_REFUSED, "%s is a controller, but no node of %s\nHINT: Pass --yes to remove it.",
                        change.node, change.cluster);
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
        return setup_complain(&err);
    }
    if (has_controller && !change.is_trial &&
        api_ask(cli, text_printf("/v1/controllers/%s/remove", change.node), "", NULL, &err) != ERR_OK) {
        return complain(EXIT_FAILED, "the node is removed, but its controller is not: %s", err.message);
    }
    return report(
        cli, &change, true,
        change.is_trial
            ? text_printf("would remove the %s", what)
            : text_printf(
                  "removed the %s\n  HINT: If its host is up, stop PostgreSQL and pgregent-agent there%s.",
                  what,
                  has_controller ? ", and pgregentd and PgBouncer, which follows no failover any more" : ""));
}
