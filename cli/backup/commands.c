/* The commands for backups and restores. */
#include "cli/backup/internal.h"
#include "cli/command.h"

const struct command backup_commands[] = {
    {.name = "backup setup",
     .purpose = PURPOSE_BACK_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(
         USE(REPO), USE(REPO_CONFIG), USE(STANZA), USE(KEEP), USE(EVERY),
         USE_AS(AT, "when a backup begins: 03:30 (local time), \"03:30 Europe/Berlin\"; default: 02:00 UTC"),
         USE(FULL_EVERY), USE(PROVE_EVERY),
         USE_AS(FORCE, "replace your own archive_command, or go on after a major upgrade"),
         USE_AS(DRY_RUN, "only test the repository, and show the plan"), USE(YES)),
     .run = run_backup_setup,
     .summary = "archive WAL to a repository, and take backups on a schedule",
     .more =
         "Run it as root on a database host. Each needs the package pgbackrest. It tests the repository from every\n"
         "host, shows its plan and asks. Then it turns archiving on, restarts the servers one at a time if they need\n"
         "that, and takes the first backup. Run it again to continue, or to change the options that you name.\n"
         "If the retention would delete backups at once, a script needs --yes."},
    {.name = "backup now",
     .purpose = PURPOSE_BACK_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(FULL)),
     .run = run_backup_now,
     .summary = "take a backup",
     .more =
         "It begins with an immediate checkpoint, and copies a standby if it can. The leader does the work, so\n"
         "interrupting the command stops nothing."},
    {.name = "backup list",
     .purpose = PURPOSE_BACK_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = query_without_arguments,
     .run = run_backup_list,
     .only_reads = true,
     .summary = "list the backups, and the times to which the cluster can be restored",
     .more = "It reads the repository anew, unless a backup is running or you may only view."},
    {.name = "backup prove",
     .purpose = PURPOSE_BACK_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .run = run_backup_prove,
     .summary = "test the newest backup by restoring it",
     .more =
         "A standby's host restores it beside its own data, replays the archive up to now, reads every table, and\n"
         "deletes the copy. Exits with 1 if that fails."},
    {.name = "backup off",
     .purpose = PURPOSE_BACK_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(USE(YES)),
     .run = run_backup_off,
     .summary = "stop archiving and taking backups",
     .more =
         "Restarts the servers one at a time. The repository stays as it is. Asks for confirmation on a terminal."},
    {.name = "restore",
     .purpose = PURPOSE_BACK_UP,
     .arguments = "[CLUSTER]",
     .most = 1,
     .find_omission = change_without_arguments,
     .options = OPTIONS(
         {OPTION_TO, "a time with its zone, an LSN, name:RESTORE_POINT or latest", "--to TARGET"},
         USE(BESIDE), USE(IN_PLACE), USE(STAGING), USE_AS(NODE, "where to make the copy; default: a standby"),
         USE(BACKUP), USE(TIMELINE),
         USE_AS(REPO, "this repository instead of the cluster's, as on new hosts"), USE(REPO_CONFIG),
         USE(STANZA), USE_AS(FORCE, "even if the backups are those of another cluster, which is gone"),
         USE_AS(DRY_RUN, "only check that the target can be restored"),
         USE_AS(YES, "replace the cluster's data without waiting for --confirm"), USE(CONFIRM),
         USE_AS(CANCEL, "remove the copy, and leave the cluster as it is"),
         USE_AS(RELEASE, "delete the data that earlier restores have kept")),
     .run = run_restore,
     .summary = "take the cluster back to a point in time, or start a copy of the past",
     .more =
         "One node first restores a copy beside its own data, while the cluster keeps serving. You can query that copy,\n"
         "and try another --to. Only after your confirmation does it replace the data of all nodes, which is kept.\n"
         "With --in-place, the cluster is down for the whole restore, you cannot check a copy first, and no data is kept.\n"
         "--confirm, --in-place and --release ask for confirmation on a terminal; a script needs --yes.\n"
         "The leader does the work: if you interrupt the command, run it without options to follow the rest.",
     .takes_any_text = true},
    {0},
};
