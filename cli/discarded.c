/* What repairs have discarded: that part of `history`, and `node release`. */
#include "cli/cli.h"
#include "cli/recovery.h"

static void show_relations(const json_t *report)
{
    struct table *table = table_new("DATABASE RELATION COMMITS");
    JSON_EACH (relation, json_object_get(report, "relations")) {
        if (*text_of(relation, "database") != '\0') {
            table_add(table, "%s", text_of(relation, "database"));
        } else {
            table_add(table, "OID %lld", (long long)number_of(relation, "database_oid"));
        }
        if (*text_of(relation, "name") != '\0') {
            table_add(table, "%s", text_of(relation, "name"));
        } else {
            table_add(table, "filenode %lld", (long long)number_of(relation, "filenode"));
        }
        table_add(table, "%lld", (long long)number_of(relation, "commits"));
    }
    table_print(table, "\n");
    if (number_of(report, "more_relations") > 0) {
        say("and %lld more\n", (long long)number_of(report, "more_relations"));
    }
}

static bool has_details(const json_t *report)
{
    return number_of(report, "commits") > 0 || number_of(report, "prepared") > 0 ||
           *text_of(report, "incomplete") != '\0';
}

void show_discarded_writes(const json_t *recovery, bool omits_empty)
{
    JSON_EACH (report, json_object_get(recovery, "discarded")) {
        if (omits_empty && !has_details(report)) {
            continue;
        }
        say("\nAfter %s %lld, ", recovery_kind(recovery), (long long)number_of(recovery, "id"));
        say_lines(stdout, text_of(report, "summary"));
        if (!has_details(report)) {
            continue;
        }
        if (*text_of(report, "fork_lsn") != '\0') {
            say("%-15s %s on timeline %lld\n", "fork", text_of(report, "fork_lsn"),
                (long long)number_of(report, "timeline"));
        }
        show_member(report, "first_commit", "first commit");
        show_member(report, "last_commit", "last commit");
        show_member(report, "incomplete", "incomplete");
        if (*text_of(report, "wal_directory") != '\0') {
            say("%-15s %s on %s\n", "WAL kept in", text_of(report, "wal_directory"), text_of(report, "node"));
        }
        show_member(report, "wal_error", "WAL not kept");
        show_relations(report);
    }
}

int release_discarded_data(struct cli *cli, const char *cluster, const char *node)
{
    json_t *answer = NULL;
    int exit_code = confirm_loss(
        cli, "This deletes the former data that %s keeps, with the commits that a failover has discarded.",
        node);
    if (exit_code == EXIT_DONE) {
        exit_code = ask(cli, &answer, "", "/v1/clusters/%s/discarded/delete?node=%s", cluster, node);
    }
    if (exit_code == EXIT_DONE && !print_answer(cli, answer)) {
        const json_t *released = json_object_get(answer, "released");
        JSON_EACH (item, released) {
            say("%s is deleting %s\n", node, text_of(item, "path"));
        }
        if (json_array_size(released) == 0) {
            say("%s keeps no data from before a repair\n", node);
        }
    }
    json_decref(answer);
    return exit_code;
}
