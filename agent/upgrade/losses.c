/* What an upgrade or a return would lose on this node, and what else its plan has to say. */
#include <string.h>

#include "agent/upgrade/internal.h"
#include "base/json_each.h"

enum { SHOWN_MAX = 40 }; /* The lists are stored in the Raft log. */

#define SLOTS_SQL(what, condition)                                                                           \
    "SELECT " what " FROM pg_replication_slots WHERE NOT temporary AND " condition " ORDER BY slot_name"
#define IS_OPERATORS_SLOT_SQL "NOT starts_with(slot_name, 'pgregent_')"

static void add_rows(struct job *job, json_t *list, const char *sql)
{
    json_t *rows = upgrade_list(job, sql);
    (void)json_array_extend(list, rows);
    json_decref(rows);
}

static void add_rows_of_all(struct job *job, json_t *list, const char *sql)
{
    const char *text;
    json_t *found = json_object(), *ignored;
    upgrade_ask_all(job, sql, found);
    json_object_foreach(found, text, ignored)
    {
        (void)json_array_append_new(list, json_printable(text));
    }
    json_decref(found);
}

json_t *losses_shorten(json_t *list)
{
    const size_t n = json_array_size(list);
    while (json_array_size(list) > SHOWN_MAX) {
        (void)json_array_remove(list, SHOWN_MAX);
    }
    if (n > SHOWN_MAX) {
        (void)json_array_append_new(list, json_sprintf("%zu more of these kinds", n - SHOWN_MAX));
    }
    return list;
}

static void list_on_primary(struct job *job, json_t *losses)
{
    if (job->version >= 17) {
        add_rows(
            job, losses,
            SLOTS_SQL(
                "format('the logical replication slot %s, which %s', slot_name, CASE WHEN invalidation_reason"
                " IS NULL THEN 'has no consumer and is behind' ELSE 'is invalid' END)",
                IS_STALE_SLOT_SQL));
    } else {
        add_rows(job, losses,
                 SLOTS_SQL("'the logical replication slot ' || slot_name", "slot_type = 'logical'"));
        add_rows(job, losses, "SELECT 'the progress of the subscription ' || subname FROM pg_subscription");
    }
    add_rows(
        job, losses,
        "SELECT 'the replication origin ' || roname FROM pg_replication_origin WHERE roname !~ '^pg_[0-9_]+$'");
}

/* The copies of the primary's slots are made again. */
static void list_on_standby(struct job *job, json_t *losses)
{
    struct primary primary;
    upgrade_choose_login(job, &primary);
    PGresult *theirs =
        primary_ask_rows(job, &primary, "postgres", "SELECT slot_name FROM pg_replication_slots");
    if (theirs == NULL) {
        primary_fail(job, &primary, "could not list the slots of", NULL);
    }
    PGresult *own = upgrade_ask(job, "postgres", SLOTS_SQL("slot_name, slot_type", IS_OPERATORS_SLOT_SQL));
    for (int i = 0; i < PQntuples(own); i++) {
        bool is_copy = false;
        for (int k = 0; k < PQntuples(theirs); k++) {
            is_copy |= strcmp(PQgetvalue(own, i, 0), PQgetvalue(theirs, k, 0)) == 0;
        }
        if (!is_copy) {
            (void)json_array_append_new(losses, json_sprintf("the %s replication slot %s on %s",
                                                             PQgetvalue(own, i, 1), PQgetvalue(own, i, 0),
                                                             job->node));
        }
    }
    PQclear(own);
    PQclear(theirs);
}

json_t *losses_list(struct job *job)
{
    json_t *losses = json_array();
    (state_has_role(ROLE_PRIMARY) ? list_on_primary : list_on_standby)(job, losses);
    return losses;
}

void losses_require_named(struct job *job)
{
    json_t *losses = losses_list(job);
    JSON_EACH (loss, losses) {
        bool is_named = false;
        JSON_EACH (named, json_object_get(upgrade_state, "losses")) {
            is_named |= json_equal(loss, named) != 0;
        }
        if (!is_named) {
            job_refuse(job,
                       PROBLEM(.code = REASON_UPGRADE_LOSES,
                               .message = PHRASE("the upgrade would also lose %s", json_string_value(loss)),
                               .detail = "The plan has not named that.", .hint = "Run the command again."));
        }
    }
    json_decref(losses);
}

/* Without the slots, which the command takes from the status of that moment. */
json_t *losses_list_of_return(struct job *job)
{
    json_t *losses = json_array();
    add_rows(
        job, losses,
        "SELECT format('the rows that the subscription %s has received since the upgrade, which its publisher"
        " does not send again', subname) FROM pg_subscription");
    add_rows_of_all(
        job, losses,
        "SELECT format('the rows of the unlogged table %s in database %I', oid::regclass, current_database())"
        " FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'");
    return losses;
}

/* --- Warnings */

void losses_warn_of_primary(struct job *job)
{
    json_t *warnings = json_array();
    add_rows(
        job, warnings,
        SLOTS_SQL(
            "format('The physical replication slot %s begins anew, so its consumer needs a new base backup.',"
            " slot_name)",
            "slot_type = 'physical' AND " IS_OPERATORS_SLOT_SQL));
    add_rows(job, warnings,
             "SELECT 'The commit timestamps of earlier transactions are not carried over.'"
             " WHERE current_setting('track_commit_timestamp')::bool");
    JSON_EACH (warning, warnings) {
        upgrade_warn(job, json_string_value(warning));
    }
    json_decref(warnings);
}
