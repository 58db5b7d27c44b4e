/* The table of commands. Parsing and --help are made from it, and man pages and completions from --help. */
#ifndef CLI_COMMAND_H
#define CLI_COMMAND_H

#include "cli/cli.h"

struct option_use {
    enum option_id id;
    const char *help;     /* NULL: as in OPTION_MAP. */
    const char *synopsis; /* Likewise. */
};

/* OPTIONS(USE(YES), USE_AS(PORT, "what it means for this command")), in the order of --help. */
#define USE(name)                                                                                            \
    {                                                                                                        \
        OPTION_##name, NULL, NULL                                                                            \
    }
#define USE_AS(name, help)                                                                                   \
    {                                                                                                        \
        OPTION_##name, (help), NULL                                                                          \
    }
#define OPTIONS(...) ((const struct option_use[]){__VA_ARGS__, {OPTION_NR, NULL, NULL}})

/* Does a command line look as if CLUSTER was left out? */
enum omission { OMISSION_NONE, OMISSION_IN_QUERY, OMISSION_IN_CHANGE };

/* The groups of --help. */
enum purpose {
    PURPOSE_SET_UP,
    PURPOSE_LOOK,
    PURPOSE_OPERATE,
    PURPOSE_CONFIGURE,
    PURPOSE_BACK_UP,
    PURPOSE_NR
};

/* For a command whose only argument is the cluster. */
enum omission query_without_arguments(const struct cli *cli);
enum omission change_without_arguments(const struct cli *cli);

struct command {
    const char *name; /* "status"; or two words, "node add", which go before "node". NULL ends a table. */
    enum purpose purpose;
    const char *arguments;
    unsigned least, most;                                  /* How many arguments follow the name. */
    const struct option_use *options;                      /* NULL: only those of all commands. */
    enum omission (*find_omission)(const struct cli *cli); /* NULL: it needs no cluster. */
    unsigned cluster_index; /* The place of CLUSTER among the arguments. run() finds it there. */
    int (*run)(struct cli *cli);
    const char *summary;
    const char *more;    /* NULL: the summary says it all. */
    bool only_reads;     /* Otherwise a no on standard input stops it. */
    bool takes_any_text; /* Otherwise each argument must be a name, which can stand in a URL. */
    bool
        skips_settings; /* settings_load() is left to run(), so the settings file may be missing or broken. */
};

extern const struct command operation_commands[]; /* commands.c */
extern const struct command backup_commands[];    /* backup/commands.c */
extern const struct command setup_commands[];     /* setup/commands.c */

/* --- cluster_name.c */

/* Puts the only cluster where its name was left out. EXIT_DONE, or another code after a message. */
int supply_cluster(const struct command *command, struct cli *cli);

/* --- help.c */

/* The commands of both tables, in the order of --help; NULL after the last. */
const struct command *command_at(unsigned index);
/* Lists the commands that begin with @word. false, without output: there are not several. */
bool show_family(const char *word, FILE *out);
/* @command NULL: the list of commands. */
void show_help(const struct command *command);

#endif
