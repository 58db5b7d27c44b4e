/* CLUSTER may be left out while the controllers manage a single cluster. */

#include "cli/command.h"
#include "cluster/reasons.h"

static int ask_for_name(const struct command *command, const json_t *clusters)
{
    char names[2048] = ""; /* 32 of the longest. */
    JSON_EACH (cluster, clusters) {
        text_join(names, sizeof names, ", ", text_of(cluster, "cluster"));
    }
    return complain_of(EXIT_USAGE, PROBLEM(.code = "cluster_name_needed",
                                           .message = TEXT("there are several clusters: %s", names),
                                           .hint = PHRASE("Give one as CLUSTER in \"pgregent %s %s\".",
                                                          command->name, command->arguments)));
}

static int insert_name(const struct command *command, struct cli *cli, enum omission omission,
                       const json_t *clusters)
{
    const json_t *only = json_array_get(clusters, 0);
    if (only == NULL) {
        return complain_of(EXIT_REFUSED,
                           PROBLEM(.code = "no_clusters", .message = "pgregent manages no clusters yet",
                                   .hint = "Run \"pgregent apply -f FILE\" to add one."));
    }
    if (json_array_size(clusters) > 1) {
        return ask_for_name(command, clusters);
    }
    /* A controller that is cut off may not have heard of a second cluster. */
    if (omission == OMISSION_IN_CHANGE && *text_of(only, "leader") == '\0') {
        return complain_of(EXIT_UNKNOWN,
                           PROBLEM(.code = REASON_NO_LEADER,
                                   .message = "there is no leader, so nothing was changed",
                                   .hint = "Run \"pgregent status\" to see which controllers are down."));
    }
    for (unsigned i = cli->n_arguments++; i > command->cluster_index; i--) {
        cli->arguments[i] = cli->arguments[i - 1];
    }
    (void)snprintf(cli->only_cluster, sizeof cli->only_cluster, "%s", text_of(only, "cluster"));
    cli->arguments[command->cluster_index] = cli->only_cluster;
    return EXIT_DONE;
}

int supply_cluster(const struct command *command, struct cli *cli)
{
    enum omission omission = command->find_omission == NULL ? OMISSION_NONE : command->find_omission(cli);
    json_t *clusters;
    if (omission == OMISSION_NONE) {
        return EXIT_DONE;
    }
    int exit_code = ask(cli, &clusters, NULL, "/v1/clusters");
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    /* The name of a cluster is never taken for that of a node, a hook's verb or an ID. */
    if (cli->n_arguments <= command->cluster_index ||
        find_by(clusters, "cluster", cli->arguments[command->cluster_index]) == NULL) {
        exit_code = insert_name(command, cli, omission, clusters);
    } else if (cli->n_arguments == command->least && command->least > 0) { /* It is NODE that is missing. */
        exit_code = complain(EXIT_USAGE, "usage: pgregent %s %s", command->name, command->arguments);
    }
    json_decref(clusters);
    return exit_code;
}
