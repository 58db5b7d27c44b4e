/* --help. The man page and the completions are generated from it, so its layout is an interface. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cli/command.h"

#define X(name, text, value, help) {"--" text " " value, (help)},
static const struct {
    const char *synopsis, *text;
} option_helps[] = {OPTION_MAP(X)};
#undef X

const struct command *command_at(unsigned index)
{
    static const struct command *const tables[] = {operation_commands, backup_commands, setup_commands};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        for (const struct command *command = tables[i]; command->name != NULL; command++) {
            if (index-- == 0) {
                return command;
            }
        }
    }
    return NULL;
}

static void show_option(struct option_use use)
{
    (void)printf("  %-25s  %s\n", use.synopsis != NULL ? use.synopsis : option_helps[use.id].synopsis,
                 use.help != NULL ? use.help : option_helps[use.id].text);
}

static void show_overview(void)
{
    static const char *const titles[PURPOSE_NR] = {[PURPOSE_LOOK] = "see the state",
                                                   [PURPOSE_OPERATE] = "operate the cluster",
                                                   [PURPOSE_CONFIGURE] = "change settings",
                                                   [PURPOSE_BACK_UP] = "back up and restore",
                                                   [PURPOSE_SET_UP] = "set up and remove hosts"};
    (void)printf("Usage: pgregent COMMAND [ARGUMENT...] [OPTION...]\n");
    for (enum purpose purpose = 0; purpose < PURPOSE_NR; purpose++) {
        const struct command *command;
        (void)printf("\nCommands to %s:\n", titles[purpose]);
        for (unsigned i = 0; (command = command_at(i)) != NULL; i++) {
            if (command->purpose == purpose) {
                (void)printf("  %-19s  %s\n", command->name, command->summary);
            }
        }
    }
    (void)printf("\nRun \"pgregent COMMAND --help\" for details.\n\nOptions of all commands:\n");
    for (enum option_id id = 0; id < GLOBAL_OPTIONS; id++) {
        show_option((struct option_use){.id = id});
    }
    (void)printf(
        "\nThe first six can also be set in the environment, or else in ~/.config/pgregent.yaml.\n"
        "Without that file, /etc/pgregent/cli.yaml is used if you may read it.\n"
        "\nCLUSTER can be left out if the controllers manage only one. A word in its place that is the name of a\n"
        "cluster always means that cluster.\n"
        "\nWithout a terminal, a command that deletes data or discards commits is refused unless you pass --yes.\n"
        "Without --yes, no command changes anything if its standard input begins with the line n or no.\n"
        "\nEnvironment:\n"
        "  PGREGENT_ENDPOINTS  the same as --endpoints\n"
        "  PGREGENT_CA         the same as --ca\n"
        "  PGREGENT_CERT       the same as --cert\n"
        "  PGREGENT_KEY        the same as --key\n"
        "  PGREGENT_OUTPUT     the same as --output\n"
        "  PGREGENT_TIMEOUT    the same as --timeout\n"
        "  NO_COLOR            turns colors off\n"
        "\nExit codes:\n"
        "  0  done\n"
        "  1  failed\n"
        "  2  wrong usage\n"
        "  3  refused, and nothing was changed\n"
        "  4  no answer from a leader; a change may have been made\n");
}

bool show_family(const char *word, FILE *out)
{
    const struct command *command;
    const char *prefix = PHRASE("%s ", word);
    unsigned n = 0;
    for (unsigned i = 0; (command = command_at(i)) != NULL; i++) {
        n += starts_with(command->name, prefix);
    }
    if (n < 2) {
        return false;
    }
    (void)fprintf(out, "Usage: pgregent %s COMMAND [ARGUMENT...] [OPTION...]\n\nCommands:\n", word);
    for (unsigned i = 0; (command = command_at(i)) != NULL; i++) {
        if (starts_with(command->name, prefix)) {
            (void)fprintf(out, "  %-19s  %s\n", command->name, command->summary);
        }
    }
    (void)fprintf(out, "\nRun \"pgregent %s COMMAND --help\" for details.\n", word);
    return true;
}

void show_help(const struct command *command)
{
    if (command == NULL) {
        show_overview();
        return;
    }
    (void)printf("Usage: pgregent %s%s%s\n\n%c%s.\n", command->name, *command->arguments == '\0' ? "" : " ",
                 command->arguments, toupper((unsigned char)*command->summary), command->summary + 1);
    if (command->more != NULL) {
        (void)printf("\n%s\n", command->more);
    }
    if (command->options != NULL) {
        (void)printf("\nOptions:\n");
        for (const struct option_use *use = command->options; use->id != OPTION_NR; use++) {
            show_option(*use);
        }
    }
    (void)printf("\n");
    const struct command *other;
    size_t length = strlen(command->name);
    for (unsigned i = 0; (other = command_at(i)) != NULL; i++) {
        if (strncmp(other->name, command->name, length) == 0 && other->name[length] == ' ') {
            (void)printf("See also \"pgregent %s --help\".\n", other->name);
        }
    }
    (void)printf("Run \"pgregent help\" for the options that all commands share.\n");
}
