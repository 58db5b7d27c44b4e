/* The commands that set up hosts and change the nodes of a cluster. */
#include "cli/command.h"
#include "cli/setup/internal.h"
#include "cli/setup/rotation.h"

static enum omission change_with_only_node(const struct cli *cli)
{
    return cli->n_arguments == 1 ? OMISSION_IN_CHANGE : OMISSION_NONE;
}

#define USE_FORCE_RULES                                                                                      \
    USE_AS(                                                                                                  \
        FORCE,                                                                                               \
        "go on even if a rule of pg_hba.conf locks PgBouncer or clients out, port 8008 is in use, or an SELinux label is unexpected")

static enum omission in_upgrade(const struct cli *cli)
{
    return cli->n_arguments == 0 && cli->options[OPTION_ANSWER] == NULL ? OMISSION_IN_CHANGE : OMISSION_NONE;
}

static int run_upgrade_or_answer(struct cli *cli)
{
    return cli->options[OPTION_ANSWER] != NULL ? answer_upgrade() : run_upgrade(cli);
}

const struct command setup_commands[] = {
    {.name = "init",
     .purpose = PURPOSE_SET_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .options = OPTIONS(USE(NAME), USE(ADDRESS), USE(NETWORK), USE(CLIENTS), USE(SITE), USE(DURABILITY_SITE),
                        USE(VIP), USE(DATA_DIR), USE(SERVICE),
                        USE_AS(NO_PGBOUNCER, "leave PgBouncer alone, on every host"), USE(PGBOUNCER_FOLLOWS),
                        USE(NO_IMPORT), USE(PATRONI_CONFIG), USE(LEAVE_OUT), USE_FORCE_RULES, USE(EXPIRES),
                        USE_AS(DRY_RUN, "only show the plan"), USE(YES)),
     .run = run_init,
     .summary = "set up the first host of a cluster, and print a token for the others",
     .more =
         "Run it as root where the primary runs, be it new or in use. CLUSTER defaults to main.\n"
         "It creates certificates, roles and pg_hba.conf lines, configures PgBouncer, and starts an agent and a\n"
         "controller. It first shows its plan, including any restart, and asks. To continue after an\n"
         "interruption, run it again."},
    {.name = "join",
     .purpose = PURPOSE_SET_UP,
     .arguments = "[TOKEN | BUNDLE]",
     .most = 1,
     .options = OPTIONS(USE(NAME), USE(ADDRESS), USE(SITE),
                        USE_AS(VIP, "on a host that is set up: the cluster's new virtual address"),
                        USE(WITNESS), USE(DATA_DIR), USE(SERVICE), USE(REPLACE_DATA), USE_FORCE_RULES,
                        USE(WITH_CONTROLLER), USE(NO_CONTROLLER), USE(NO_PGBOUNCER), USE(PGBOUNCER_FOLLOWS),
                        USE(SERVER_CERT), USE(SERVER_KEY), USE(NO_IMPORT), USE(PATRONI_CONFIG),
                        USE(LEAVE_OUT), USE_AS(DRY_RUN, "only show the plan"), USE(YES)),
     .run = run_join,
     .summary = "set up this host as a standby of a cluster, or as its witness",
     .more =
         "Run it as root. Without an argument it reads the token from standard input, where other users cannot\n"
         "see it. A running standby keeps its data, and an unused cluster is moved aside for a copy of the\n"
         "primary. The first three hosts also get a controller and PgBouncer, and so does one that evens out the\n"
         "controllers of the sites. It first shows its plan, and asks.\n"
         "To continue after an interruption, run it again without a token.\n"
         "After \"pgregent site takeover\", run it with the new token on each other host, which keeps its data.",
     .takes_any_text = true},
    {.name = "leave",
     .purpose = PURPOSE_SET_UP,
     .arguments = "",
     .options = OPTIONS(USE_AS(FORCE, "even if the cluster may still rely on this host"),
                        USE_AS(DATA_DIR, "the data directory, if /etc/pgregent is gone"),
                        USE_AS(SERVICE, "PostgreSQL's systemd unit, likewise"),
                        USE_AS(DRY_RUN, "only show the plan"), USE(YES)),
     .run = run_leave,
     .summary = "take this host out of its cluster, and undo init or join",
     .more =
         "Run it as root. It deletes no data. A standby stays read-only and stops following the primary. The\n"
         "primary leaves last, and keeps serving its clients. It first shows its plan, and asks. To continue\n"
         "after an interruption, run it again. Afterwards \"pgregent init\" or \"pgregent join\" works again."},
    {.name = "invite",
     .purpose = PURPOSE_SET_UP,
     .arguments = "",
     .options =
         OPTIONS(USE(EXPIRES), USE(REVOKE), USE(BUNDLE), USE_AS(NAME, "with --bundle: the new host's name"),
                 USE_AS(ADDRESS, "with --bundle: its address"), USE(SERVE)),
     .run = run_invite,
     .summary = "print a new token for \"pgregent join\", or write a bundle",
     .more =
         "Run it as root on the host that has the CA, where you ran \"pgregent init\". A token serves any number of\n"
         "hosts, on port 7434, until it expires or is replaced. A token or a bundle gives full access to the\n"
         "cluster and its data."},
    {.name = "container",
     .purpose = PURPOSE_SET_UP,
     .arguments = "",
     .run = run_container,
     .summary = "set up and start this container; the image runs this by itself",
     .more =
         "It takes the place of init, join and invite there, and reads its variables (docs/reference/containers.md). With an\n"
         "empty volume it joins the peers' cluster, or founds one if all peers are empty. It then answers them on\n"
         "port 7434, and ends only on an error. Exit code 2 means that the variables or the volume are wrong.",
     .skips_settings = true},
    {.name = "site takeover",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .options = OPTIONS(USE_AS(ACCEPT_DATA_LOSS, "take over even if acknowledged commits may be lost"),
                        USE_AS(TO, "with --accept-data-loss: the new primary, if the failover needs force"),
                        USE(EXPIRES), USE_AS(DRY_RUN, "only show the plan and what may be lost"), USE(YES)),
     .run = run_site_takeover,
     .summary = "go on in this site when the majority of the controllers is lost",
     .more =
         "Run it as root on one host that has a controller. That becomes a new group, locks the old controllers out,\n"
         "fails over, and prints a token for \"pgregent join\" on all other hosts. It first says whether commits may\n"
         "be lost, shows its plan, and asks. With --accept-data-loss, a script needs --yes. To continue after an\n"
         "interruption, run it again."},
    {.name = "rotate certificates",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .options = OPTIONS(
         USE(SERVER_NAMES), USE(SERVER_CA),
         USE_AS(SERVER_CERT, "with --server-ca: the path at which each host has its own certificate"),
         USE(SERVER_KEY), USE_AS(DRY_RUN, "with --server-ca: only check the files on all hosts"), USE(YES),
         USE_AS(SERVE, "renew what is due or left; the unit pgregent-rotation runs this"), USE(ANSWER)),
     .run = run_rotate_certificates,
     .summary = "give all hosts new certificates and keys",
     .more =
         "Run it as root on the host that has the CA, where you ran \"pgregent init\". It renews those of the\n"
         "controllers, the agents, root, PostgreSQL and PgBouncer, and disconnects no client. A host that is down\n"
         "gets them when it returns, and an interrupted run continues by itself. The old ones stay valid.\n"
         "It also works if all have expired. That host does the same by itself, five years before they end.\n"
         "With --server-ca it instead moves PostgreSQL and PgBouncer to certificates that you have put on each host.\n"
         "All hosts must be up for that. It checks the files first, and asks for confirmation on a terminal.",
     .skips_settings = true},
    {.name = "upgrade",
     .purpose = PURPOSE_OPERATE,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = in_upgrade,
     .options = OPTIONS(
         {OPTION_TO, "the new major release of PostgreSQL, such as 18", "--to RELEASE"},
         USE_AS(DRY_RUN, "only check and rehearse, and state the expected pause"),
         {OPTION_KEEP, "the standby that stays on the old release; default: a spare one", "--keep NODE|none"},
         USE(ACCEPT_LOSS), USE(YES), USE_AS(CANCEL, "give the upgrade up, if clients have not resumed yet"),
         USE(REVERT), USE(FINISH),
         USE_AS(ANSWER, "do root's part on this host; the unit pgregent-upgrade@ runs this")),
     .run = run_upgrade_or_answer,
     .summary = "upgrade PostgreSQL to another major release",
     .more =
         "Install the new release on every database host first. It checks all hosts, rehearses on a copy of the schema,\n"
         "shows its plan, and asks for confirmation on a terminal. Clients of PgBouncer then wait while pg_upgrade runs.\n"
         "A failure until they resume leads back to the old release, with nothing lost.\n"
         "The leader does the work: if you interrupt the command, run it without options to follow the rest."},
    {.name = "node add",
     .purpose = PURPOSE_SET_UP,
     .arguments = "[CLUSTER] NODE",
     .least = 1,
     .most = 2,
     .find_omission = change_with_only_node,
     .options = OPTIONS(USE_AS(ADDRESS, "the standby's address or host name; required"),
                        USE_AS(PORT, "PostgreSQL's port; default: 5432"), USE(DRY_RUN), USE(WAIT)),
     .run = run_node_add,
     .summary = "add a running standby to the specification",
     .more =
         "For a standby that was set up by hand or removed earlier. On a new host, run \"pgregent join\" instead.\n"
         "The rest of the specification stays as it is, even if another operator applies one meanwhile."},
    {.name = "node remove",
     .purpose = PURPOSE_SET_UP,
     .arguments = "[CLUSTER] NODE",
     .least = 1,
     .most = 2,
     .find_omission = change_with_only_node,
     .options =
         OPTIONS(USE(KEEP_CONTROLLER),
                 USE_AS(FORCE, "even if the cluster could never fail over, or only certificates are left"),
                 USE(DRY_RUN), USE(WAIT), USE(YES)),
     .run = run_node_remove,
     .summary = "remove a standby from the specification",
     .more =
         "Also removes the frontend and the controller of the same name, and revokes that host's certificates.\n"
         "The host may be down, and its data is not touched. Asks for confirmation on a terminal."},
    {.name = "forget",
     .purpose = PURPOSE_SET_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(RELEASE), USE(YES)),
     .run = run_forget,
     .summary = "stop managing a cluster",
     .more = "The servers keep running. Asks for confirmation on a terminal; a script needs --yes."},
    {.name = "tls",
     .purpose = PURPOSE_SET_UP,
     .arguments = "init DIR",
     .least = 2,
     .most = 2,
     .options = OPTIONS(USE(CONTROLLERS), USE(AGENTS), USE(GROUP)),
     .run = run_tls,
     .summary = "create a CA and certificates",
     .more =
         "Creates certificates for the controllers, an operator and a viewer. A second run adds those that are missing.\n"
         "To replace the CA of an existing group, for example after a key was stolen, pass its ID with --group:\n"
         "its servers accept no other group.",
     .takes_any_text = true},
    {0},
};
