/* What was typed: finds the command, and checks its arguments and options. */
#include <ctype.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "base/address.h"
#include "base/units.h"
#include "cli/command.h"

enum { NAME_LENGTH_MAX = 40, REASON_LENGTH_MAX = 255 }; /* As in the API. */
enum { LONG_OPTION = 256 };                             /* getopt_long() returns characters below it. */

#define X(name, text, value, help)                                                                           \
    {(text), sizeof(value) > 1 ? required_argument : no_argument, NULL, LONG_OPTION + OPTION_##name},
static const struct option long_options[] = {OPTION_MAP(X){NULL, 0, NULL, 0}};
#undef X

/* The command that @words begin with. @ret_n_words: how many of them are its name. */
static const struct command *find_command(char *const *words, int *ret_n_words)
{
    const struct command *command, *found = NULL;
    size_t length = strlen(words[0]);
    *ret_n_words = 1;
    for (unsigned i = 0; (command = command_at(i)) != NULL; i++) {
        if (strcmp(command->name, words[0]) == 0) {
            found = command;
        } else if (words[1] != NULL && strncmp(command->name, words[0], length) == 0 &&
                   command->name[length] == ' ' && strcmp(command->name + length + 1, words[1]) == 0) {
            *ret_n_words = 2;
            return command;
        }
    }
    return found;
}

static bool has_option(const struct command *command, enum option_id id)
{
    const struct option_use *use = command->options;
    while (use != NULL && use->id != OPTION_NR && use->id != id) {
        use++;
    }
    return use != NULL && use->id == id;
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
            say_hint(stderr, "Run \"pgregent help\" or \"pgregent COMMAND --help\".");
            return false;
        }
        option = option == 'f'   ? OPTION_FILE
                 : option == 'h' ? OPTION_HELP
                 : option == 'v' ? OPTION_VERBOSE
                 : option == 'y' ? OPTION_YES
                                 : option - LONG_OPTION;
        if (option == OPTION_JSON) {
            cli->options[OPTION_OUTPUT] = "json";
            continue;
        }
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
static int check_values(const struct command *command, const struct cli *cli)
{
    static const enum option_id durations[] = {OPTION_DEADLINE, OPTION_FOR, OPTION_EVERY, OPTION_FULL_EVERY,
                                               OPTION_PROVE_EVERY};
    static const enum option_id addresses[] = {OPTION_PEER, OPTION_API};
    static const enum option_id names[] = {OPTION_TO, OPTION_TAKE_OVER};
    const char *reason = cli->options[OPTION_REASON];
    for (size_t i = 0; i < sizeof durations / sizeof durations[0]; i++) {
        const char *value = cli->options[durations[i]];
        const char *capital = value != NULL ? strchr(value, 'M') : NULL;
        uint64_t duration_ms;
        if (value != NULL && durations[i] != OPTION_DEADLINE && durations[i] != OPTION_FOR &&
            (!duration_parse(value, &duration_ms) ||
             (capital != NULL && !isalpha((unsigned char)capital[1])))) {
            return complain(EXIT_USAGE,
                            "--%s: expected an interval such as 30min, 12h, 30d or 2w, not \"%s\"%s",
                            long_options[durations[i]].name, value,
                            capital != NULL ? ": M could mean minutes or months" : "");
        }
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
        if (name != NULL && *name != '\0' && !command->takes_any_text && check_name(name) != EXIT_DONE) {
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
    for (enum option_id i = GLOBAL_OPTIONS; i < OPTION_NR; i++) {
        /* A script need not know which commands ask. */
        if (cli->options[i] != NULL && !has_option(command, i) && i != OPTION_YES) {
            return complain_of(
                EXIT_USAGE,
                PROBLEM(.message = PHRASE("\"%s\" has no option --%s", command->name, long_options[i].name),
                        .hint = PHRASE("Run \"pgregent %s --help\".", command->name)));
        }
    }
    if (cli->n_arguments < command->least || cli->n_arguments > command->most) {
        return complain(EXIT_USAGE, "usage: pgregent %s %s", command->name, command->arguments);
    }
    for (unsigned i = 0; !command->takes_any_text && i < cli->n_arguments; i++) {
        if (check_name(cli->arguments[i]) != EXIT_DONE) {
            return EXIT_USAGE;
        }
    }
    return check_values(command, cli);
}

/* A command that can ask goes as far as its question, so that the operator sees what it would do. */
static int heed_input(const struct command *command, struct cli *cli)
{
    const char *const *options = cli->options;
    if (command->only_reads || options[OPTION_DRY_RUN] != NULL || options[OPTION_YES] != NULL ||
        options[OPTION_ANSWER] != NULL /* Its input is another host's request. */) {
        return EXIT_DONE;
    }
    cli->is_declined = input_says_no();
    return cli->is_declined && !has_option(command, OPTION_YES) ? complain_of(EXIT_REFUSED, DECLINED)
                                                                : EXIT_DONE;
}

int main(int argc, char **argv)
{
    struct cli cli = {0};
    (void)setvbuf(stdin, NULL, _IONBF, 0); /* What follows a token or an answer is the next reader's. */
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
        show_help(NULL);
        return asks_help && argc > 1 ? EXIT_DONE : EXIT_USAGE;
    }
    int n_words;
    const struct command *command = find_command(argv + optind, &n_words);
    for (unsigned i = 0; command == NULL && command_at(i) != NULL; i++) {
        const struct command *longer = command_at(i);
        size_t length = strlen(argv[optind]);
        if (strncmp(longer->name, argv[optind], length) == 0 && longer->name[length] == ' ') {
            if (show_family(argv[optind], asks_help ? stdout : stderr)) {
                return asks_help ? EXIT_DONE : EXIT_USAGE;
            }
            if (!asks_help) {
                return complain(EXIT_USAGE, "usage: pgregent %s %s", longer->name, longer->arguments);
            }
            command = longer;
        }
    }
    if (command == NULL) {
        return complain_of(EXIT_USAGE, PROBLEM(.message = PHRASE("there is no command \"%s\"", argv[optind]),
                                               .hint = "Run \"pgregent help\" to list the commands."));
    }
    if (asks_help) {
        show_help(command);
        return EXIT_DONE;
    }
    for (int i = optind + n_words; i < argc; i++) {
        if (cli.n_arguments == ARGUMENTS_MAX) {
            return complain(EXIT_USAGE, "usage: pgregent %s %s", command->name, command->arguments);
        }
        cli.arguments[cli.n_arguments++] = argv[i];
    }
    int exit_code = check_usage(command, &cli);
    if (exit_code == EXIT_DONE && !command->skips_settings) {
        exit_code = settings_load(&cli);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = heed_input(command, &cli);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = supply_cluster(command, &cli);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = command->run(&cli);
    }
    if (exit_code != EXIT_DONE) {
        print_complaint(&cli);
    }
    client_close(&cli);
    return exit_code;
}
