#include "setup/patroni/keys.h"

#include <fnmatch.h>
#include <string.h>

#include "setup/host/text.h"
#include "setup/patroni/translate.h"

enum place {
    LOCAL = 1 << 0,
    DYNAMIC = 1 << 1,
    BOTH = LOCAL | DYNAMIC,
    EVERY_HOST = 1 << 2, /* A dynamic key that `join` considers too. */
    SHALLOW = 1 << 3,    /* What is below it is not listed. */
};

#define OF_STORE   "pgregent needs no such store"
#define OF_PROGRAM "they configure Patroni's own process"
#define OF_API     "the agent answers health checks on port 8008, over plain HTTP and without a login"
#define OF_SERVER  "the server keeps its present files, addresses and programs"
#define OF_LOGINS  "pgregent logs in with roles of its own"
#define OF_TIMING  "pgregent has its own timing: see detection in the specification"
#define OF_FENCING "with synchronous replication an old primary cannot acknowledge commits"
#define OF_COPIES  "the agent copies with pg_basebackup, or with clone.command of agent.yaml"
#define OF_SCRIPTS "these scripts NO LONGER RUN; hooks can take their place"
#define OF_ROLES   "each server keeps the parameters and rules of its present role, also after a failover"

/* The first row that matches decides for the key, and for all below it. */
static const struct row {
    const char *patterns; /* Separated by spaces. */
    unsigned places;
    enum patroni_fate fate;
    const char *outcome;
    void (*translate)(const struct patroni_key *key); /* In place of those two. */
} rows[] = {
#define LEFT_OUT(why) .outcome = (why), .fate = PATRONI_LEFT_OUT
#define AT_RISK(why)  .outcome = (why), .fate = PATRONI_AT_RISK
    /* Durability and failover */
    {"synchronous_mode", DYNAMIC, .translate = translate_mode},
    {"synchronous_mode_strict", DYNAMIC, .translate = translate_strictness},
    {"synchronous_node_count", DYNAMIC, .translate = translate_count},
    {"postgresql.parameters.synchronous_standby_names", BOTH, .translate = translate_standby_names},
    {"maximum_lag_on_failover", DYNAMIC, .translate = translate_lag},
    {"postgresql.use_pg_rewind postgresql.remove_data_directory_on_*", BOTH, .translate = translate_repair},
    {"postgresql.pre_promote", BOTH,
     AT_RISK("no script runs before a promotion, until you add a hook for veto or fence")},
    {"watchdog.mode", LOCAL, .translate = translate_watchdog},
    {"watchdog failsafe_mode", BOTH, LEFT_OUT(OF_FENCING)},
    {"standby_cluster", DYNAMIC | EVERY_HOST, .translate = translate_standby_cluster},
    {"citus", LOCAL, AT_RISK("pg_dist_node does not follow a failover, until you add the citus hook")},
    {"check_timeline", DYNAMIC, .outcome = "pgregent always checks the timeline", .fate = PATRONI_TRANSLATED},
    {"ttl loop_wait retry_timeout primary_race_backoff maximum_lag_on_syncnode primary_start_timeout "
     "primary_stop_timeout master_start_timeout master_stop_timeout postgresql.pg_ctl_timeout",
     BOTH, LEFT_OUT(OF_TIMING)},
    {"pause", DYNAMIC, LEFT_OUT("pgregent does not begin paused")},

    /* Tags */
    {"tags.nofailover tags.failover_priority", LOCAL, .translate = translate_failover_tag},
    {"tags.nosync tags.sync_priority", LOCAL, .translate = translate_sync_tag},
    {"tags.replicatefrom", LOCAL, .translate = translate_upstream},
    {"tags.nostream", LOCAL, LEFT_OUT("every standby streams")},
    {"tags.*", LOCAL, .translate = translate_other_tag},

    /* Slots */
    {"postgresql.use_slots", DYNAMIC, .translate = translate_use_of_slots},
    {"slots.* permanent_slots.* permanent_replication_slots.*", DYNAMIC | EVERY_HOST,
     .translate = translate_slot},
    {"ignore_slots", DYNAMIC, .translate = translate_ignored_slots},
    {"member_slots_ttl", DYNAMIC, .translate = translate_slot_lifetime},

    /* The server */
    {"postgresql.parameters postgresql.pg_hba postgresql.pg_ident", DYNAMIC,
     .translate = translate_elsewhere},
    {"postgresql.parameters.* postgresql.recovery_conf.*", BOTH, .translate = translate_own_parameter},
    {"postgresql.pg_hba postgresql.pg_ident", LOCAL, .translate = translate_own_rules},
    {"postgresql.*_standby_leader", BOTH, LEFT_OUT("pgregent has no standby clusters")},
    {"postgresql.parameters_* postgresql.pg_hba_* postgresql.pg_ident_*", BOTH, AT_RISK(OF_ROLES)},
    {"postgresql.data_dir postgresql.config_dir postgresql.bin_dir postgresql.listen postgresql.custom_conf",
     BOTH, .outcome = OF_SERVER, .fate = PATRONI_TRANSLATED},
    {"name scope postgresql.name postgresql.scope postgresql.connect_address postgresql.proxy_address", LOCAL,
     LEFT_OUT("the first line of this plan has the names and the address")},
    {"postgresql.authentication postgresql.superuser postgresql.replication postgresql.pg_rewind "
     "postgresql.pgpass postgresql.use_unix_socket*",
     BOTH, LEFT_OUT(OF_LOGINS)},
    {"postgresql.callbacks postgresql.before_stop", BOTH, LEFT_OUT(OF_SCRIPTS)},
    {"postgresql.create_replica_method* postgresql.basebackup", BOTH, LEFT_OUT(OF_COPIES)},
    {"postgresql.bin_name", BOTH, LEFT_OUT("the agent runs PostgreSQL's programs by their usual names")},

    /* Patroni itself */
    {"bootstrap.*", LOCAL | SHALLOW, LEFT_OUT("they only served to create the cluster")},
    {"namespace etcd etcd3 consul zookeeper exhibitor kubernetes raft max_timelines_history", BOTH,
     LEFT_OUT(OF_STORE)},
    {"restapi", LOCAL, LEFT_OUT(OF_API)},
    {"log ctl thread_pool_size thread_stack_size", LOCAL, LEFT_OUT(OF_PROGRAM)},
};

/* @ret_goes_on: an earlier row is about a key below @path. */
static const struct row *find_row(const char *path, enum place place, bool *ret_goes_on)
{
    const char *below = text_printf("%s.", path);
    *ret_goes_on = false;
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof rows[0]; row++) {
        for (char **pattern = text_split(row->patterns, ' '); (row->places & place) != 0 && *pattern != NULL;
             pattern++) {
            if (fnmatch(*pattern, path, 0) == 0) {
                return row;
            }
            *ret_goes_on |= starts_with(*pattern, below);
        }
    }
    return NULL;
}

/* Each method of create_replica_methods has a section of its name. */
static bool is_copy_method(const struct patroni_key *key)
{
    return strcmp(key->path, text_printf("postgresql.%s", key->name)) == 0 &&
           json_object_get(key->value, "command") != NULL;
}

static bool is_empty(const json_t *value)
{
    return json_is_null(value) || (json_is_object(value) && json_object_size(value) == 0) ||
           (json_is_array(value) && json_array_size(value) == 0) ||
           (json_is_string(value) && json_string_length(value) == 0);
}

static void apply(const struct patroni_key *key, const struct row *row)
{
    bool is_dynamic = key->config == key->facts->dynamic;
    if (is_dynamic && !key->facts->is_founder && (row == NULL || (row->places & EVERY_HOST) == 0)) {
        return;
    }
    if (row != NULL && row->translate != NULL) {
        row->translate(key);
    } else if (is_empty(key->value)) {
        patroni_decide(key, PATRONI_LEFT_OUT, "they are empty");
    } else if (row == NULL) {
        patroni_decide(key, PATRONI_LEFT_OUT,
                       is_copy_method(key) ? OF_COPIES
                       : is_dynamic        ? "pgregent does not know these dynamic keys"
                                           : "pgregent does not know these local keys");
    } else if ((row->places & SHALLOW) != 0) {
        patroni_note(key->account, row->fate, key->path, row->outcome);
    } else {
        patroni_decide(key, row->fate, row->outcome);
    }
}

/* @outer is the row of a key above, for what has none of its own. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as the table's patterns. */
static void walk(const struct patroni_key *key, enum place place, const struct row *outer)
{
    const char *name;
    json_t *value;
    json_object_foreach(key->value, name, value)
    {
        const struct patroni_key inner = patroni_descend(key, name, value);
        bool goes_on;
        const struct row *row = find_row(inner.path, place, &goes_on);
        if (goes_on && json_object_size(value) > 0) {
            walk(&inner, place, row);
        } else {
            apply(&inner, outer != NULL && (row == NULL || row > outer) ? outer : row);
        }
    }
}

/* Of Patroni's keys that protect anything, only those of Citus have variables. */
static void account_for_variables(json_t *variables, struct patroni_account *account)
{
    const char *name;
    json_t *value;
    json_object_foreach(variables, name, value)
    {
        bool goes_on;
        if (starts_with(name, "PATRONI_CITUS_")) {
            patroni_note(account, PATRONI_AT_RISK, "citus", find_row("citus", LOCAL, &goes_on)->outcome);
        }
        if (strcmp(name, "PATRONI_CONFIGURATION") != 0) {
            patroni_note(account, PATRONI_LEFT_OUT, patroni_show_key(name),
                         "variables of Patroni's unit, for its addresses, paths and logins");
        }
    }
}

struct patroni_account patroni_translate(const struct patroni_facts *facts)
{
    struct patroni_account account = {.sections = keep_json(json_object())};
    struct patroni_key key = {.facts = facts, .account = &account, .path = ""};
    for (size_t i = 0; i < PATRONI_FATES_NR; i++) {
        account.keys[i] = keep_json(json_object());
    }
    key.config = key.value = facts->dynamic;
    walk(&key, DYNAMIC, NULL);
    key.config = key.value = facts->local;
    walk(&key, LOCAL, NULL);
    account_for_variables(facts->variables, &account);
    translate_defaults(&key);
    return account;
}
