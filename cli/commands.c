/* The commands that operate a cluster. */
#include <string.h>

#include "cli/command.h"
#include "cli/config.h"
#include "cli/drift.h"

enum omission query_without_arguments(const struct cli *cli)
{
    return cli->n_arguments == 0 ? OMISSION_IN_QUERY : OMISSION_NONE;
}

enum omission change_without_arguments(const struct cli *cli)
{
    return cli->n_arguments == 0 ? OMISSION_IN_CHANGE : OMISSION_NONE;
}

/* Without --wait it shows all clusters. */
static enum omission omission_in_status(const struct cli *cli)
{
    return cli->options[OPTION_WAIT] != NULL ? query_without_arguments(cli) : OMISSION_NONE;
}

static enum omission omission_in_check(const struct cli *cli)
{
    return cli->options[OPTION_FILE] == NULL ? query_without_arguments(cli) : OMISSION_NONE;
}

static enum omission omission_in_history(const struct cli *cli)
{
    const char *word = cli->n_arguments == 0 ? "" : cli->arguments[0];
    return cli->n_arguments < 2 && word[strspn(word, "0123456789")] == '\0' ? OMISSION_IN_QUERY
                                                                            : OMISSION_NONE;
}

static enum omission omission_in_hooks(const struct cli *cli)
{
    bool begins_with_verb = (cli->n_arguments == 2 && strcmp(cli->arguments[0], "retry") == 0) ||
                            (cli->n_arguments == 3 && strcmp(cli->arguments[0], "run") == 0);
    return begins_with_verb ? OMISSION_IN_CHANGE : query_without_arguments(cli);
}

static enum omission omission_in_node(const struct cli *cli)
{
    return cli->n_arguments == 2 ? OMISSION_IN_CHANGE : OMISSION_NONE;
}

static enum omission omission_in_set(const struct cli *cli)
{
    return cli->n_arguments == 0 || strchr(cli->arguments[0], '=') != NULL ? OMISSION_IN_CHANGE
                                                                           : OMISSION_NONE;
}

/* The name of a parameter looks like that of a cluster. */
static enum omission omission_in_unset(const struct cli *cli)
{
    (void)cli;
    return OMISSION_IN_CHANGE;
}

static enum omission omission_in_get(const struct cli *cli)
{
    (void)cli;
    return OMISSION_IN_QUERY;
}

#define USE_RESTART_AT USE_AS(AT, "restart them at this time: 02:30, \"2027-01-31 02:30\" or +2h")
#define CHANGE_OPTIONS                                                                                       \
    USE_AS(DRY_RUN, "show what would change on each node, and whether that needs a restart"), USE(RESTART),  \
        USE_RESTART_AT, USE_AS(FORCE, "even if the rules lock out clients or PgBouncer")

const struct command operation_commands[] = {
    {.name = "status",
     .purpose = PURPOSE_LOOK,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = omission_in_status,
     .options = OPTIONS(USE(WATCH), USE(WAIT)),
     .run = run_status,
     .only_reads = true,
     .summary = "show whether the database accepts writes and is protected",
     .more =
         "Without CLUSTER, shows all clusters. Exits with 0 if the leader answers, whatever their state.\n"
         "--wait first follows any failover, rewind, re-clone or change that is under way. It exits with 1 if that\n"
         "fails or stops making progress."},
    {.name = "explain",
     .purpose = PURPOSE_LOOK,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = query_without_arguments,
     .run = run_explain,
     .only_reads = true,
     .summary = "show what pgregent is doing or waiting for, and why",
     .more =
         "Also shows what each controller observes on each server, and what a forced failover would lose now."},
    {.name = "history",
     .purpose = PURPOSE_LOOK,
     .arguments = "[CLUSTER] [ID]",
     .most = 2,
     .find_omission = omission_in_history,
     .run = run_history,
     .only_reads = true,
     .summary = "list failovers and switchovers",
     .more =
         "Says for each why it happened, how long writes stopped, and whether acknowledged commits were lost.\n"
         "With an ID, also shows the time of each step, the standbys' WAL positions and the hooks."},
    {.name = "events",
     .purpose = PURPOSE_LOOK,
     .arguments = "[CLUSTER]",
     .most = 1,
     .options = OPTIONS(USE(FOLLOW)),
     .run = run_events,
     .only_reads = true,
     .summary = "list recent events and hook runs, oldest first",
     .more =
         "--follow prints the present state, then each event. If its controller fails, it resumes on another\n"
         "one, and says so if events were missed. With --json, each event is one line."},
    {.name = "ui",
     .purpose = PURPOSE_LOOK,
     .arguments = "",
     .options = OPTIONS(USE(PORT), USE(LISTEN), USE(URL), USE(NO_BROWSER)),
     .run = run_ui,
     .only_reads = true,
     .summary = "show the clusters in a web browser",
     .more = "Serves the page on 127.0.0.1 until interrupted, and makes its requests with your certificate.\n"
             "Prints an address with a secret token, and opens it if the terminal is on a desktop.\n"
             "From another machine, forward the port with ssh -L. In a container, pass --listen 0.0.0.0,\n"
             "and the published port in --url."},
    {.name = "switchover",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(TO), USE(AT), USE(CANCEL), USE(DEADLINE), USE(DRY_RUN), USE(SKIP_HOOK), USE(WAIT),
                        USE(YES)),
     .run = run_switchover,
     .summary = "move the primary to a standby, without losing commits",
     .more =
         "Returns when the new primary accepts writes; with --wait, when the old one is a standby too.\n"
         "If a step fails or the deadline passes before the promotion, pgregent rolls back to the old primary and\n"
         "exits with 1. Asks for confirmation on a terminal.\n"
         "--at takes local time unless you give a zone. The switchover is checked when it is due, and dropped if it is\n"
         "refused, over a minute late, or the primary has changed."},
    {.name = "restart",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(PENDING), USE(NODE), USE(DRY_RUN),
                        USE_AS(CANCEL, "stop after the node that is being restarted"), USE(YES)),
     .run = run_restart,
     .summary = "restart the servers one at a time, in a safe order",
     .more =
         "Shows its plan, and asks for confirmation on a terminal. Standbys go first, unless a limit such as\n"
         "max_connections falls. The primary is restarted in place, while the poolers queue its clients.\n"
         "The leader does the work: if you interrupt the command, run it again to follow the rest.\n"
         "Exits with 1 if a server does not come back. No further server is restarted then."},
    {.name = "config set",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER] [NAME=VALUE...]",
     .most = ARGUMENTS_MAX - 1,
     .find_omission = omission_in_set,
     .options = OPTIONS(USE_AS(HBA, "add this line of pg_hba.conf, above the other declared ones"),
                        USE_AS(IDENT, "add this line of pg_ident.conf"), USE(NODE), USE(ON), CHANGE_OPTIONS),
     .run = run_config_set,
     .summary = "declare parameters or an access rule for all servers",
     .more =
         "Each server checks the change. Then one standby tries it, and the others follow. If a server fails or\n"
         "refuses logins, all go back, and the command exits with 1. Write values as in postgresql.conf.\n"
         "The leader does the work: if you interrupt the command, run it again to follow the rest.\n"
         "A rule with --on follows each switchover and failover. One with --node stays on that node.",
     .takes_any_text = true},
    {.name = "config unset",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER] [NAME...]",
     .most = ARGUMENTS_MAX - 1,
     .find_omission = omission_in_unset,
     .options = OPTIONS(USE_AS(HBA, "remove this line of pg_hba.conf"),
                        USE_AS(IDENT, "remove this line of pg_ident.conf"),
                        USE_AS(NODE, "remove what was declared for this node"),
                        USE_AS(ON, "with --hba: remove what was declared for this role"), CHANGE_OPTIONS),
     .run = run_config_unset,
     .summary = "remove declared parameters or an access rule",
     .more = "Each server returns to what its own files say. Exits with 3 if something is not declared.",
     .takes_any_text = true},
    {.name = "config get",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER] [NAME...]",
     .most = ARGUMENTS_MAX - 1,
     .find_omission = omission_in_get,
     .options = OPTIONS(USE_AS(NODE, "what this node gets, with its overrides")),
     .run = run_config_get,
     .only_reads = true,
     .summary = "print the declared settings",
     .more = "With names, prints only their values, one on each line. Exits with 3 if one is not declared.",
     .takes_any_text = true},
    {.name = "config edit",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE_AS(FILE, "take the settings from this file, or - for standard input (short: -f)"),
                        CHANGE_OPTIONS),
     .run = run_config_edit,
     .summary = "change the declared settings in an editor",
     .more =
         "Runs $VISUAL or $EDITOR on what \"pgregent config get\" prints, and then continues like \"config set\".\n"
         "What another operator has changed meanwhile is kept. With -f, the file replaces all that is declared."},
    {.name = "config diff",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = query_without_arguments,
     .options = OPTIONS(USE(NODE)),
     .run = run_config_diff,
     .only_reads = true,
     .summary = "show where the servers' settings differ",
     .more =
         "Names the nodes that lack the declared version or need a restart, and each parameter or rule in\n"
         "which a candidate differs from the primary. Values that may be secrets are not shown."},
    {.name = "config adopt",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(CHANGE_OPTIONS),
     .run = run_config_adopt,
     .summary = "declare the primary's values and rules where the nodes differ",
     .more = "Continues like \"config set\". Says what it leaves out, such as values that may be secrets."},
    {.name = "config history",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = query_without_arguments,
     .run = run_config_history,
     .only_reads = true,
     .summary = "list the latest changes of the declared settings",
     .more = "Shows who changed what and when, and why a change was rolled back."},
    {.name = "stop",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(YES)),
     .run = run_stop,
     .summary = "shut down all servers, without a failover",
     .more =
         "Pauses the cluster, and stops the primary before the standbys, so that they have all its WAL.\n"
         "Asks for confirmation on a terminal. If you interrupt the command, run it again to follow the rest.\n"
         "Exits with 1 if a server could not be stopped."},
    {.name = "start",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .run = run_start,
     .summary = "start the servers that are not running, as after stop",
     .more =
         "Waits until the primary commits, then ends the pause that stop began. An earlier pause is kept.\n"
         "If you interrupt the command, run it again to follow the rest. Exits with 1 if a node is missing."},
    {.name = "failover",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(TO), USE(ACCEPT_DATA_LOSS), USE(WAIT), USE(YES)),
     .run = run_failover,
     .summary = "replace a failed primary",
     .more =
         "Returns when the new primary accepts writes; with --wait, when the old one is a standby too.\n"
         "It is refused if acknowledged commits could be lost. Starting the primary or the missing standby then loses\n"
         "nothing. If that is impossible, --accept-data-loss states the possible loss and proceeds.\n"
         "Asks for confirmation on a terminal. With --accept-data-loss, or if the primary is up, a script needs --yes."},
    {.name = "pause",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER] --reason TEXT",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(REASON), USE(FOR)),
     .run = run_pause,
     .summary = "suspend failover and repairs, for maintenance",
     .more = "pgregent keeps monitoring the servers. It does not promote, start or repair one, and leaves\n"
             "synchronous_standby_names as it is. It still creates a slot that a standby lacks."},
    {.name = "resume",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .run = run_resume,
     .summary = "end a pause"},
    {.name = "node",
     .purpose = PURPOSE_OPERATE,
     .arguments = "rejoin|reclone|fence|unfence|drain|release [CLUSTER] NODE",
     .least = 2,
     .most = 3,
     .find_omission = omission_in_node,
     .cluster_index = 1,
     .options = OPTIONS(USE(UNDO), USE(WAIT), USE(YES)),
     .run = run_node,
     .summary = "repair a standby, or take it out of service",
     .more =
         "rejoin   make it follow the primary, with pg_rewind if it has diverged\n"
         "reclone  replace its data with a new base backup\n"
         "fence    keep clients off it\n"
         "unfence  let clients connect again\n"
         "drain    exclude it from the synchronous set and from promotion, and move its readers away\n"
         "release  delete the former data that it has kept after a forced failover\n"
         "\n"
         "These run in the background unless you pass --wait. rejoin, reclone and fence ask for confirmation on a terminal.\n"
         "A script needs --yes for reclone and release, and for rejoin of a node that is held, fenced or waits for a repair."},
    {.name = "hooks",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER] [run NAME EVENT | retry NAME]",
     .most = 4,
     .find_omission = omission_in_hooks,
     .options = OPTIONS(USE(WAIT)),
     .run = run_hooks,
     .summary = "list the results of hooks, or run one",
     .more =
         "run    run a hook for switch, resume, replicas or notify (\"pgregent check\" runs the check hooks)\n"
         "retry  run a failed hook again"},
    {.name = "archive acknowledge",
     .purpose = PURPOSE_BACK_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(YES)),
     .run = run_archive_acknowledge,
     .summary = "stop reporting a gap in the WAL archive",
     .more =
         "Run it after a new base backup, or after closing the gap by hand. Asks for confirmation on a terminal."},
    {.name = "check",
     .purpose = PURPOSE_LOOK,
     .arguments = "[CLUSTER | -f FILE]",
     .most = 1,
     .find_omission = omission_in_check,
     .options = OPTIONS(USE(FILE), USE(VERBOSE)),
     .run = run_check,
     .only_reads = true,
     .summary = "check the prerequisites, and show how to fix what is missing",
     .more = "Prints the problems by their cause, and a summary.\n"
             "Exits with 3 if there are errors; warnings do not count.\n"
             "It does not say whether the cluster serves or could fail over now: \"pgregent status\" does."},
    {.name = "apply",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "-f FILE",
     .options = OPTIONS(USE(FILE), USE(DRY_RUN), USE(FORCE), USE(TAKE_OVER), USE(RESTART), USE_RESTART_AT,
                        USE(VERBOSE), USE(WAIT), USE(YES)),
     .run = run_apply,
     .summary = "apply a cluster specification",
     .more =
         "Shows the differences, then applies them. The first time, pgregent adopts the running cluster.\n"
         "A change of the section postgresql is followed to its end, as by \"pgregent config set\".\n"
         "--force and --take-over ask for confirmation on a terminal. To end a node's hold, a script needs --yes."},
    {.name = "spec",
     .purpose = PURPOSE_CONFIGURE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = query_without_arguments,
     .run = run_spec,
     .only_reads = true,
     .summary = "print the current specification, in the form that apply reads"},
    {.name = "controller",
     .purpose = PURPOSE_OPERATE,
     .arguments = "list | add NAME | remove NAME | transfer [NAME]",
     .least = 1,
     .most = 2,
     .options = OPTIONS(USE(PEER), USE(API), USE(YES)),
     .run = run_controller,
     .summary = "list or change the group of controllers",
     .more = "list      show each controller with its role, health and version\n"
             "add       add a running controller that has an empty data_dir; needs --peer and --api\n"
             "remove    remove a controller, whether it runs or not; asks for confirmation on a terminal\n"
             "transfer  make another controller the leader"},
    {.name = "rotate passwords",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(YES)),
     .run = run_rotate_passwords,
     .summary = "change the passwords of pgregent's roles and PgBouncer consoles",
     .more =
         "For hosts from init and join. Clients notice nothing, and failover stays available. A host that is down\n"
         "gets the passwords when it is back. Asks for confirmation on a terminal.\n"
         "The leader does the work, which continues if you interrupt the command. Exits with 1 if a step waits for\n"
         "over a minute."},
    {0},
};
