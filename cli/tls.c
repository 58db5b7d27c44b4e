/* Certificates: the one command that asks no controller. */
#include <stdio.h>
#include <string.h>

#include "base/certificates.h"
#include "cli/cli.h"

int run_tls(struct cli *cli)
{
    const char *directory = cli->arguments[1], *controllers = cli->options[OPTION_CONTROLLERS];
    const char *group = cli->options[OPTION_GROUP], *agents = cli->options[OPTION_AGENTS];
    struct error err = {0};
    if (strcmp(cli->arguments[0], "init") != 0 || (controllers == NULL && agents == NULL && group == NULL)) {
        return complain(
            EXIT_USAGE,
            "usage: pgregent tls init DIR --controllers NAME=ADDRESS,... [--agents CLUSTER/NODE,...]");
    }
    if (((group != NULL || controllers == NULL) && certificates_make_ca(directory, group, &err) != ERR_OK) ||
        (controllers != NULL && certificates_init(directory, controllers, &err) != ERR_OK) ||
        (agents != NULL && certificates_issue_agents(directory, agents, &err) != ERR_OK)) {
        return complain_of(err.code == ERR_INVALID   ? EXIT_USAGE
                           : err.code == ERR_REFUSED ? EXIT_REFUSED
                                                     : EXIT_FAILED,
                           error_problem(&err));
    }
    json_t *answer = json_pack("{s:s}", "directory", directory);
    if (!print_answer(cli, answer)) {
        say("the certificates are in %s\n", directory);
        say_hint(stdout, "Keep ca.key secret: it can sign more certificates.");
    }
    json_decref(answer);
    return EXIT_DONE;
}
