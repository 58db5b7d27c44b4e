/* What was typed: the table of commands, their options, and --help made from both. */
#include <ctype.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "base/address.h"
#include "base/units.h"
#include "cli/cli.h"

#define BIT(option) (UINT32_C(1) << OPTION_##option)

enum { NAME_LENGTH_MAX = 40, REASON_LENGTH_MAX = 255 }; /* As in the API. */
_Static_assert(OPTION_NR <= 32, "a set of options is a uint32_t");

struct command {
    const char *name;
    const char *arguments;
    unsigned least, most; /* How many arguments. */
    uint32_t options;
    int (*run)(struct cli *cli);
    const char *summary;
    const char *more; /* Empty: the summary says it all. */
};

static const struct command commands[] = {
    {"status", "[CLUSTER]", 0, 1, BIT(WATCH) | BIT(WAIT), run_status,
     "show whether the database accepts writes and is protected",
     "Exits with 0 if the leader answers, whatever the state of the cluster.\n"
     "--wait first follows any failover, rewind, re-clone or change that is under way. It exits with 1 if that\n"
     "fails or stops making progress."},
    {"explain", "CLUSTER", 1, 1, 0, run_explain, "show what pgregent is doing or waiting for, and why",
     "Also shows what each controller observes on each server, and what a forced failover would lose now."},
    {"history", "CLUSTER [ID]", 1, 2, 0, run_history, "list failovers and switchovers",
     "With an ID, shows its cause, the time of each step, the standbys' WAL positions and the hooks."},
    {"events", "[CLUSTER]", 0, 1, 0, run_events, "list recent events and hook runs, oldest first", ""},
    {"switchover", "CLUSTER", 1, 1,
     BIT(TO) | BIT(DEADLINE) | BIT(DRY_RUN) | BIT(SKIP_HOOK) | BIT(WAIT) | BIT(YES), run_switchover,
     "move the primary to a standby, without losing commits",
     "Returns when the new primary accepts writes; with --wait, when the old one is a standby too.\n"
     "If a step fails or the deadline passes before the promotion, pgregent rolls back to the old primary and\n"
     "exits with 1. Asks for confirmation on a terminal."},
    {"failover", "CLUSTER", 1, 1, BIT(TO) | BIT(ACCEPT_DATA_LOSS) | BIT(WAIT) | BIT(YES), run_failover,
     "replace a failed primary",
     "Returns when the new primary accepts writes; with --wait, when the old one is a standby too.\n"
     "It is refused if acknowledged commits could be lost. --accept-data-loss states the possible loss and proceeds.\n"
     "Asks for confirmation on a terminal. With --accept-data-loss, or if the primary is up, a script needs --yes."},
    {"pause", "CLUSTER", 1, 1, BIT(REASON) | BIT(FOR), run_pause,
     "suspend failover and repairs, for maintenance",
     "pgregent keeps monitoring the servers, but changes nothing on them."},
    {"resume", "CLUSTER", 1, 1, 0, run_resume, "end a pause", ""},
    {"node", "rejoin|reclone|fence|unfence|drain CLUSTER NODE", 3, 3, BIT(UNDO) | BIT(WAIT) | BIT(YES),
     run_node, "repair a standby, or take it out of service",
     "rejoin   make it follow the primary, with pg_rewind if it has diverged\n"
     "reclone  replace its data with a new base backup of the primary\n"
     "fence    keep clients off it\n"
     "unfence  let clients connect again\n"
     "drain    exclude it from the synchronous set and from promotion\n"
     "\n"
     "These run in the background unless you pass --wait. rejoin, reclone and fence ask for confirmation on a terminal."},
    {"hooks", "CLUSTER [run NAME EVENT | retry NAME]", 1, 4, BIT(WAIT), run_hooks,
     "list the results of hooks, or run one",
     "run    run a hook for switch, resume, replicas or notify (\"pgregent check\" runs the check hooks)\n"
     "retry  run a failed hook again"},
    {"check", "CLUSTER | -f FILE", 0, 1, BIT(FILE) | BIT(VERBOSE), run_check,
     "check the prerequisites, and show how to fix what is missing",
     "Prints the problems and a summary. Exits with 3 if there are errors; warnings do not count."},
    {"apply", "-f FILE", 0, 0,
     BIT(FILE) | BIT(DRY_RUN) | BIT(FORCE) | BIT(TAKE_OVER) | BIT(VERBOSE) | BIT(WAIT) | BIT(YES), run_apply,
     "apply a cluster specification",
     "Shows the differences, then applies them. The first time, pgregent adopts the running cluster.\n"
     "--force and --take-over ask for confirmation on a terminal."},
    {"spec", "CLUSTER", 1, 1, 0, run_spec, "print the current specification, in the form that apply reads",
     ""},
    {"forget", "CLUSTER", 1, 1, BIT(RELEASE) | BIT(YES), run_forget, "stop managing a cluster",
     "The servers keep running. Asks for confirmation on a terminal."},
    {"controller", "list | add NAME | remove NAME | transfer [NAME]", 1, 2, BIT(PEER) | BIT(API) | BIT(YES),
     run_controller, "list or change the group of controllers",
     "list      show each controller with its role, health and version\n"
     "add       add a running controller that has an empty data_dir; needs --peer and --api\n"
     "remove    remove a controller, whether it runs or not; asks for confirmation on a terminal\n"
     "transfer  make another controller the leader"},
    {"tls", "init DIR", 2, 2, BIT(CONTROLLERS) | BIT(GROUP), run_tls, "create a CA and certificates",
     "Creates certificates for the controllers, an operator and a viewer. A second run adds those that are missing.\n"
     "To replace the CA of an existing group, for example after a key was stolen, pass its ID with --group:\n"
     "its servers accept no other group."},
};
enum { COMMANDS_NR = sizeof commands / sizeof commands[0] };

#define X(name, text, value, help)                                                                           \
    {(text), sizeof(value) > 1 ? required_argument : no_argument, NULL, OPTION_##name},
static const struct option long_options[] = {OPTION_MAP(X){NULL, 0, NULL, 0}};
#undef X
#define X(name, text, value, help) {"--" text " " value, (help)},
static const struct {
    const char *synopsis, *text;
} option_helps[] = {OPTION_MAP(X)};
#undef X

static void show_options(uint32_t options)
{
    for (int i = 0; i < OPTION_NR; i++) {
        if ((options & UINT32_C(1) << i) != 0) {
            (void)printf("  %-26s %s\n", option_helps[i].synopsis, option_helps[i].text);
        }
    }
}

static int show_help(const struct command *command)
{
    if (command != NULL) {
        (void)printf("Usage: pgregent %s %s\n\n%c%s.\n%s%s%s", command->name, command->arguments,
                     toupper((unsigned char)*command->summary), command->summary + 1,
                     *command->more == '\0' ? "" : "\n", command->more, *command->more == '\0' ? "" : "\n");
        if (command->options != 0) {
            (void)printf("\nOptions:\n");
            show_options(command->options);
        }
        (void)printf("\nRun \"pgregent help\" for the options that all commands share.\n");
        return EXIT_DONE;
    }
    (void)printf("Usage: pgregent COMMAND [ARGUMENT...] [OPTION...]\n\nCommands:\n");
    for (int i = 0; i < COMMANDS_NR; i++) {
        (void)printf("  %-11s %s\n", commands[i].name, commands[i].summary);
    }
    (void)printf("\nRun \"pgregent COMMAND --help\" for details.\n\nOptions of all commands:\n");
    show_options((UINT32_C(1) << GLOBAL_OPTIONS) - 1);
    (void)printf(
        "\nThe first six can also be set in ~/.config/pgregent.yaml, or as PGREGENT_ENDPOINTS and so on.\n"
        "Set NO_COLOR to turn colors off.\n\n"
        "Exit codes: 0 done; 1 failed; 2 wrong usage; 3 refused, nothing was changed; 4 no answer from a "
        "leader.\n");
    return EXIT_DONE;
}

static const struct command *find_command(const char *name)
{
    for (int i = 0; i < COMMANDS_NR; i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return &commands[i];
        }
    }
    return NULL;
}

static int check_name(const char *name)
{
    if (*name == '\0' || name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-@")] != '\0') {
        return complain(EXIT_USAGE, "\"%s\" is not a name: names consist of a-z, 0-9, _ and -", name);
    }
    size_t length = strcspn(name, "@"); /* A hook may be NAME@CONTROLLER. */
    if (length > NAME_LENGTH_MAX || strlen(name + length) > NAME_LENGTH_MAX + 1) {
        return complain(EXIT_USAGE, "\"%s\" is too long: the limit for a name is %d characters", name,
                        NAME_LENGTH_MAX);
    }
    return EXIT_DONE;
}

static int add_skipped_hook(struct cli *cli, const char *name)
{
    size_t used = strlen(cli->skipped_hooks), room = sizeof cli->skipped_hooks - used;
    if ((size_t)snprintf(cli->skipped_hooks + used, room, "%s%s", used == 0 ? "" : ",", name) >= room) {
        return complain(EXIT_USAGE, "--skip-hook: too many names: the limit is %zu bytes in all",
                        sizeof cli->skipped_hooks - 1);
    }
    return check_name(name);
}

/* Options may stand anywhere. false: what is wrong has been told. */
static bool read_options(int argc, char **argv, struct cli *cli)
{
    int option;
    while ((option = getopt_long(argc, argv, "f:hvy", long_options, NULL)) != -1) {
        if (option == '?') {
            (void)fputs("  HINT: Run \"pgregent help\" or \"pgregent COMMAND --help\".\n", stderr);
            return false;
        }
        option = option == 'f'   ? OPTION_FILE
                 : option == 'h' ? OPTION_HELP
                 : option == 'v' ? OPTION_VERBOSE
                 : option == 'y' ? OPTION_YES
                                 : option;
        const char *value = optarg == NULL ? "" : optarg, *earlier = cli->options[option];
        if (option == OPTION_SKIP_HOOK) {
            if (add_skipped_hook(cli, value) != EXIT_DONE) {
                return false;
            }
        } else if (option >= GLOBAL_OPTIONS && earlier != NULL && strcmp(earlier, value) != 0) {
            /* A global option may override that of a shell alias. */
            (void)complain(EXIT_USAGE, "--%s is given twice, with different values",
                           long_options[option].name);
            return false;
        }
        cli->options[option] = value;
    }
    return true;
}

/* What the controllers would refuse, or an older one would silently cut or ignore. */
static int check_values(const struct cli *cli)
{
    static const enum option_id durations[] = {OPTION_DEADLINE, OPTION_FOR};
    static const enum option_id addresses[] = {OPTION_PEER, OPTION_API};
    static const enum option_id names[] = {OPTION_TO, OPTION_TAKE_OVER};
    const char *reason = cli->options[OPTION_REASON];
    for (size_t i = 0; i < sizeof durations / sizeof durations[0]; i++) {
        const char *value = cli->options[durations[i]];
        uint64_t duration_ms;
        if (value != NULL && !duration_parse(value, &duration_ms)) {
            return complain(EXIT_USAGE, "--%s: expected a duration such as 500ms, 30s or 5min, not \"%s\"",
                            long_options[durations[i]].name, value);
        }
    }
    for (size_t i = 0; i < sizeof addresses / sizeof addresses[0]; i++) {
        const char *value = cli->options[addresses[i]];
        char host[80];
        uint16_t port;
        if (value != NULL && !address_parse(value, host, sizeof host, &port)) {
            return complain(EXIT_USAGE, "--%s: expected host:port or [address]:port, not \"%s\"",
                            long_options[addresses[i]].name, value);
        }
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *name = cli->options[names[i]];
        if (name != NULL && *name != '\0' && check_name(name) != EXIT_DONE) {
            return EXIT_REFUSED; /* As for any name that the controllers do not know. */
        }
    }
    if (reason != NULL && strlen(reason) > REASON_LENGTH_MAX) {
        return complain(EXIT_USAGE, "--reason is too long: %zu bytes, and the limit is %d", strlen(reason),
                        REASON_LENGTH_MAX);
    }
    if (reason != NULL && strpbrk(reason, "\r\n") != NULL) {
        return complain(EXIT_USAGE, "--reason must be a single line");
    }
    if (cli->options[OPTION_DRY_RUN] != NULL && cli->options[OPTION_WAIT] != NULL) {
        return complain(EXIT_USAGE, "--wait cannot be combined with --dry-run, which starts nothing");
    }
    return EXIT_DONE;
}

static int check_usage(const struct command *command, const struct cli *cli)
{
    for (int i = GLOBAL_OPTIONS; i < OPTION_NR; i++) {
        if (cli->options[i] != NULL && (command->options & UINT32_C(1) << i) == 0) {
            return complain(EXIT_USAGE, "\"%s\" has no option --%s\nHINT: Run \"pgregent %s --help\".",
                            command->name, long_options[i].name, command->name);
        }
    }
    if (cli->n_arguments < command->least || cli->n_arguments > command->most) {
        return complain(EXIT_USAGE, "usage: pgregent %s %s", command->name, command->arguments);
    }
    bool asks_controller = command->run != run_tls; /* In a path, where only names can stand. */
    for (unsigned i = 0; asks_controller && i < cli->n_arguments; i++) {
        if (check_name(cli->arguments[i]) != EXIT_DONE) {
            return EXIT_USAGE;
        }
    }
    return check_values(cli);
}

int main(int argc, char **argv)
{
    struct cli cli = {0};
    if (!read_options(argc, argv, &cli)) {
        return EXIT_USAGE;
    }
    if (cli.options[OPTION_VERSION] != NULL) {
        (void)printf("pgregent %s\n", PGREGENT_VERSION);
        return EXIT_DONE;
    }
    bool asks_help = cli.options[OPTION_HELP] != NULL || optind == argc || strcmp(argv[optind], "help") == 0;
    if (asks_help && optind < argc && strcmp(argv[optind], "help") == 0) {
        optind++;
    }
    if (optind == argc) {
        (void)show_help(NULL);
        return asks_help && argc > 1 ? EXIT_DONE : EXIT_USAGE;
    }
    const struct command *command = find_command(argv[optind]);
    if (command == NULL) {
        return complain(EXIT_USAGE,
                        "there is no command \"%s\"\nHINT: Run \"pgregent help\" to list the commands.",
                        argv[optind]);
    }
    if (asks_help) {
        return show_help(command);
    }
    for (int i = optind + 1; i < argc; i++) {
        if (cli.n_arguments == ARGUMENTS_MAX) {
            return complain(EXIT_USAGE, "usage: pgregent %s %s", command->name, command->arguments);
        }
        cli.arguments[cli.n_arguments++] = argv[i];
    }
    int exit_code = check_usage(command, &cli);
    if (exit_code == EXIT_DONE) {
        exit_code = settings_load(&cli);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = command->run(&cli);
    }
    client_close(&cli);
    return exit_code;
}
