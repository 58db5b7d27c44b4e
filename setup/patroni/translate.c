#include "setup/patroni/translate.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/json_stream.h"
#include "cluster/declaration.h"
#include "setup/host/text.h"
#include "setup/patroni/parse.h"

/* The limits of the specification and of agent.yaml. */
enum { ACKS_MOST = 15, PRIORITY_MOST = 1000000, IGNORED_MOST = 8, TAGS_MOST = 16, TAG_BYTES_MOST = 126 };
enum { SLOT_NAME_MOST = 63, IDLE_MOST_S = 365 * 24 * 3600 };

#define AS_BY_DEFAULT "they ask for what pgregent does anyway"
#define NO_EFFECT     "they had no effect"
#define UNREADABLE    "the default applies, because pgregent cannot read the value"

/* --- Values, as Patroni takes them */

static bool is_word(const json_t *value, const char *word)
{
    return json_is_string(value) && strcasecmp(json_string_value(value), word) == 0;
}

static bool is_on(const json_t *value)
{
    return json_is_true(value) || json_integer_value(value) == 1 || is_word(value, "on") ||
           is_word(value, "true") || is_word(value, "yes") || is_word(value, "1");
}

/* Most tags go by Python's truth, in which "false" with quotes is true. */
static bool is_truthy(const json_t *value)
{
    return json_is_true(value) || json_number_value(value) != 0 ||
           json_string_length(value) + json_array_size(value) + json_object_size(value) > 0;
}

/* @ret_unit is what follows the number. If it is NULL, nothing may. */
static bool read_number(const json_t *value, long long *ret_number, const char **ret_unit)
{
    const char *text =
        json_is_number(value) ? text_printf("%.0f", json_number_value(value)) : json_string_value(value);
    char *end = NULL;
    *ret_number = text == NULL ? 0 : strtoll(text, &end, 0);
    if (end == text) {
        return false;
    }
    if (ret_unit != NULL) {
        *ret_unit = text_trim(end);
    }
    return ret_unit != NULL || *text_trim(end) == '\0';
}

static const json_t *dynamic(const struct patroni_key *key, const char *path)
{
    return patroni_get(key->facts->dynamic, path);
}

/* The local file overrides the section "postgresql". */
static const json_t *effective(const struct patroni_key *key, const char *path)
{
    const json_t *local = patroni_get(key->facts->local, path);
    return local != NULL ? local : dynamic(key, path);
}

/* Returns the assignment, for the account. */
static const char *set(const struct patroni_key *key, const char *section, const char *name,
                       const char *value)
{
    json_t *sections = key->account->sections;
    if (json_object_get(sections, section) == NULL) {
        (void)json_object_set_new(sections, section, json_object());
    }
    (void)json_object_set_new(json_object_get(sections, section), name, json_string(value));
    return strcmp(section, "node") == 0 ? text_printf("%s: %s for this node", name, value)
                                        : text_printf("%s.%s: %s", section, name, value);
}

static void translated(const struct patroni_key *key, const char *outcome)
{
    patroni_decide(key, PATRONI_TRANSLATED, outcome);
}

static void left_out(const struct patroni_key *key, const char *why)
{
    patroni_decide(key, PATRONI_LEFT_OUT, why);
}

/* --- Durability */

static bool picks_standbys(const struct patroni_key *key)
{
    return is_on(dynamic(key, "synchronous_mode"));
}

static bool is_synchronous(const struct patroni_key *key)
{
    return picks_standbys(key) || is_word(dynamic(key, "synchronous_mode"), "quorum");
}

void translate_mode(const struct patroni_key *key)
{
    if (is_synchronous(key)) {
        translated(key, set(key, "durability", "method", picks_standbys(key) ? "first" : "any"));
    } else {
        left_out(key, "commits will wait for one standby, unless you set durability.acks: 0");
    }
}

void translate_strictness(const struct patroni_key *key)
{
    if (is_on(key->value) && is_synchronous(key)) {
        translated(key, set(key, "durability", "on_shortage", "block"));
    } else {
        left_out(key, NO_EFFECT);
    }
}

/* Patroni too waits for no more standbys than there are. All at once would stop commits until the last has joined. */
static const char *want_acks(const struct patroni_key *key, long long count, bool blocks)
{
    key->account->acks = count < 1 ? 1 : count > ACKS_MOST ? ACKS_MOST : (int)count;
    return count <= 1 ? "durability.acks: 1"
                      : text_printf("durability.acks: %d, reached as the standbys join%s", key->account->acks,
                                    blocks ? "; commits then WAIT while fewer are up" : "");
}

void translate_count(const struct patroni_key *key)
{
    long long count;
    if (!is_synchronous(key) || json_is_null(key->value)) {
        left_out(key, NO_EFFECT);
    } else if (read_number(key->value, &count, NULL)) {
        translated(key, want_acks(key, count, is_on(dynamic(key, "synchronous_mode_strict"))));
    } else {
        patroni_decide(key, PATRONI_AT_RISK, UNREADABLE);
    }
}

/* Without synchronous_mode, Patroni passes it on, and PostgreSQL never waits for fewer. */
void translate_standby_names(const struct patroni_key *key)
{
    const char *list = json_is_string(key->value) ? text_trim(json_string_value(key->value)) : "";
    if (is_synchronous(key) || *list == '\0' || key->value != effective(key, key->path)) {
        left_out(key, NO_EFFECT);
        return;
    }
    if (!key->facts->is_founder) {
        left_out(key, "durability of the specification decides");
        return;
    }
    const char *names = strchr(list, '(');
    long long count = names == NULL ? 1 : strtoll(list + strcspn(list, "0123456789("), NULL, 10);
    (void)set(key, "durability", "method", strncasecmp(list, "any ", strlen("any ")) == 0 ? "any" : "first");
    translated(key, text_printf("%s, %s", set(key, "durability", "on_shortage", "block"),
                                want_acks(key, count, true)));
    if (strchr(list, '*') == NULL) {
        patroni_decide(
            key, PATRONI_AT_RISK,
            "any standby may acknowledge a commit, not only the listed ones, until it gets sync: false");
    }
}

void translate_lag(const struct patroni_key *key)
{
    long long bytes;
    if (!read_number(key->value, &bytes, NULL) || bytes < 0 || bytes > (1LL << 50)) {
        patroni_decide(key, json_is_null(key->value) ? PATRONI_LEFT_OUT : PATRONI_AT_RISK, UNREADABLE);
        return;
    }
    const char *size =
        bytes % (1 << 20) == 0 ? text_printf("%lldMB", bytes >> 20) : text_printf("%lldB", bytes);
    (void)set(key, "reads", "max_lag", "16MB"); /* Its default, which would otherwise follow. */
    translated(key, set(key, "failover", "max_lag", size));
}

/* Without these, Patroni leaves a diverged server as it is, with the commits that only it has. */
static bool repairs_unasked(const struct patroni_key *key)
{
    return is_truthy(effective(key, "postgresql.use_pg_rewind")) ||
           is_truthy(effective(key, "postgresql.remove_data_directory_on_diverged_timelines"));
}

void translate_repair(const struct patroni_key *key)
{
    if (repairs_unasked(key) || !key->facts->is_founder) {
        left_out(key, "the agent rewinds or re-clones a diverged server, as rejoin.on_loss permits");
    } else {
        translated(key, set(key, "rejoin", "on_loss", "hold"));
    }
}

void translate_watchdog(const struct patroni_key *key)
{
    if (is_word(key->value, "required") || is_word(key->value, "require")) {
        patroni_decide(key, PATRONI_AT_RISK,
                       "no watchdog resets the host; synchronous replication fences instead");
    } else {
        left_out(key, "with synchronous replication an old primary cannot acknowledge commits");
    }
}

bool patroni_is_standby_cluster(const json_t *config)
{
    return is_truthy(patroni_get(config, "standby_cluster.host")) ||
           is_truthy(patroni_get(config, "standby_cluster.port")) ||
           is_truthy(patroni_get(config, "standby_cluster.restore_command"));
}

void translate_standby_cluster(const struct patroni_key *key)
{
    if (patroni_is_standby_cluster(key->config)) {
        patroni_decide(
            key, PATRONI_AT_RISK,
            "this server only copies another cluster, and would become a node that can be the primary");
    } else {
        left_out(key, NO_EFFECT);
    }
}

/* --- Tags */

static const json_t *tag(const struct patroni_key *key, const char *name)
{
    return patroni_get(key->facts->local, text_printf("tags.%s", name));
}

/* The Boolean tag has precedence. */
static bool is_barred(const struct patroni_key *key, const char *boolean, const char *priority)
{
    long long number = 0;
    return tag(key, boolean) != NULL ? is_truthy(tag(key, boolean))
                                     : read_number(tag(key, priority), &number, NULL) && number <= 0;
}

static bool never_leads(const struct patroni_key *key)
{
    return is_barred(key, "nofailover", "failover_priority");
}

/* A delayed standby has both keys already. */
static const char *bar(const struct patroni_key *key, const char *name, const char *value)
{
    return key->facts->is_delayed ? "the node is a delayed standby" : set(key, "node", name, value);
}

static void translate_priority(const struct patroni_key *key)
{
    long long number;
    if (ends_with(key->name, "_priority") && read_number(key->value, &number, NULL) && number > 0) {
        translated(key, set(key, "node", "priority",
                            text_printf("%lld", number < PRIORITY_MOST ? number : PRIORITY_MOST)));
    } else {
        translated(key, AS_BY_DEFAULT);
    }
}

void translate_failover_tag(const struct patroni_key *key)
{
    if (never_leads(key)) {
        translated(key, bar(key, "promote", "never"));
    } else {
        translate_priority(key);
    }
}

/* In synchronous mode, Patroni promotes such a node only on request. */
static const char *make_asynchronous(const struct patroni_key *key)
{
    const char *outcome = bar(key, "sync", "false");
    return is_synchronous(key) && !never_leads(key) && !key->facts->is_delayed
               ? text_printf("sync: false and %s", set(key, "node", "promote", "prefer-not"))
               : outcome;
}

void translate_sync_tag(const struct patroni_key *key)
{
    if (is_barred(key, "nosync", "sync_priority")) {
        translated(key, make_asynchronous(key));
    } else if (strcmp(key->name, "sync_priority") == 0 && tag(key, "failover_priority") != NULL) {
        left_out(key, "a node has one priority, which is failover_priority");
    } else {
        translate_priority(key);
    }
}

/* A cascading standby has never acknowledged a commit. */
void translate_upstream(const struct patroni_key *key)
{
    if (json_string_length(key->value) == 0 || key->facts->is_founder) {
        left_out(key, NO_EFFECT);
        return;
    }
    const char *upstream = json_text_at(key->facts->nodes, json_string_value(key->value));
    translated(key, make_asynchronous(key));
    if (*upstream != '\0' && (never_leads(key) || key->facts->is_delayed)) {
        translated(key, set(key, "node", "replicate_from", quote_yaml(upstream)));
    } else {
        left_out(key,
                 "it streams from the primary: replicate_from needs promote: never and a joined upstream");
    }
}

static bool is_printable(const char *text)
{
    while (*text >= ' ' && *text <= '~') {
        text++;
    }
    return *text == '\0';
}

/* A balancer may ask for any of them. */
void translate_other_tag(const struct patroni_key *key)
{
    const json_t *value = key->value;
    const char *text =
        json_is_string(value) ? json_string_value(value) : keep_memory(json_dumps(value, JSON_ENCODE_ANY));
    if (strcmp(key->name, "noloadbalance") == 0) {
        translated(key, is_truthy(value) ? set(key, "node", "no_reads", "true") : AS_BY_DEFAULT);
    } else if (strcmp(key->name, "clonefrom") == 0) {
        left_out(key, "pgregent chooses the source of a clone");
    } else if (json_is_object(value) || json_is_array(value) || json_is_null(value) || !is_printable(text) ||
               strcmp(patroni_show_key(key->name), key->name) != 0 ||
               declaration_is_secret(key->name, text) || strlen(key->name) + strlen(text) > TAG_BYTES_MOST ||
               json_object_size(json_object_get(key->account->sections, "tags")) == TAGS_MOST) {
        left_out(key, "health.tags of agent.yaml takes 16 short texts, and no secret");
    } else {
        (void)set(key, "tags", quote_yaml(key->name), quote_yaml(text));
        translated(key, "health.tags of agent.yaml");
    }
}

/* --- Slots */

static bool uses_slots(const struct patroni_key *key)
{
    const json_t *value = dynamic(key, "postgresql.use_slots");
    return value == NULL || is_on(value);
}

void translate_use_of_slots(const struct patroni_key *key)
{
    translated(key, uses_slots(key) ? AS_BY_DEFAULT : set(key, "slots", "mode", "off"));
}

void translate_slot(const struct patroni_key *key)
{
    const json_t *type = json_object_get(key->value, "type");
    bool is_logical = type != NULL ? is_word(type, "logical") : json_object_get(key->value, "plugin") != NULL;
    if (!uses_slots(key)) {
        left_out(key, NO_EFFECT);
    } else if (is_logical && !key->facts->is_founder) {
        left_out(key, "nothing advances Patroni's copy of this slot here, so DROP it: it delays VACUUM");
    } else if (is_logical && json_object_get(key->facts->failover_slots, key->name) == NULL) {
        patroni_decide(key, PATRONI_AT_RISK,
                       "a logical slot is lost in a failover, unless it is a failover slot of PostgreSQL 17");
    } else {
        translated(key, "the standbys keep a copy of each such slot that the primary has");
    }
}

void translate_ignored_slots(const struct patroni_key *key)
{
    const char *list = "";
    size_t n = 0;
    for (size_t i = 0; i < json_array_size(key->value) && n < IGNORED_MOST; i++) {
        const char *name = json_text_at(json_array_get(key->value, i), "name");
        if (*name != '\0' && strlen(name) <= SLOT_NAME_MOST &&
            name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_")] == '\0') {
            list = text_printf("%s%s%s", list, n++ == 0 ? "" : ", ", quote_yaml(name));
        }
    }
    if (n > 0) {
        translated(key, set(key, "slots", "ignore", text_printf("[%s]", list)));
    }
    if (n == 0 || n < json_array_size(key->value)) {
        left_out(key,
                 "slots.ignore takes only 8 names; pgregent drops no consumer's slot on the primary anyway");
    }
}

void translate_slot_lifetime(const struct patroni_key *key)
{
    const char *unit = "";
    long long number;
    bool is_read = read_number(key->value, &number, &unit);
    long long factor = *unit == '\0' || strcmp(unit, "s") == 0 ? 1
                       : strcmp(unit, "min") == 0              ? 60
                       : strcmp(unit, "h") == 0                ? 3600
                       : strcmp(unit, "d") == 0                ? 24 * 3600
                                                               : 0;
    if (is_read && factor > 0 && number > 0 && number <= IDLE_MOST_S / factor) {
        translated(
            key, set(key, "slots", "idle_timeout", text_printf("%lld%s", number, factor == 1 ? "s" : unit)));
    } else {
        left_out(key, "slots.idle_timeout takes from 1s to 365d");
    }
}

/* --- The server's own files */

void translate_elsewhere(const struct patroni_key *key)
{
    (void)key;
}

/* Patroni writes recovery_conf only on a standby. */
void translate_own_parameter(const struct patroni_key *key)
{
    const char *name = declaration_fold_name(text_printf("%s", key->name));
    if (json_object_get(key->facts->settings, name) != NULL) {
        translated(key, "they stay in this server's own files");
    } else if (strcmp(name, "recovery_min_apply_delay") == 0 && is_truthy(key->value)) {
        patroni_decide(key, PATRONI_AT_RISK, "this server would replay without a delay");
    } else {
        left_out(key, "this server's files lack them; add to postgresql.conf what it needs as a standby");
    }
}

/* They replaced the cluster's rules on this host, whereas declared rules go above a file's own. */
void translate_own_rules(const struct patroni_key *key)
{
    const json_t *declared = json_object_get(key->facts->declared, key->name + strlen("pg_"));
    bool is_same = true;
    for (size_t i = 0; i < json_array_size(declared); i++) {
        const char *own = json_string_value(json_array_get(key->value, i));
        is_same &= own != NULL && strcmp(text_trim(own), json_string_value(json_array_get(declared, i))) == 0;
    }
    if (is_same || json_array_size(key->value) == 0) {
        translated(key, "they stay in this server's own files");
    } else {
        patroni_decide(key, PATRONI_AT_RISK,
                       "the cluster's declared rules go above these, and may admit more");
    }
}

void translate_defaults(const struct patroni_key *key)
{
    const json_t *node = json_object_get(key->account->sections, "node");
    if (key->facts->is_founder && key->facts->local != NULL && !repairs_unasked(key)) {
        patroni_note(key->account, PATRONI_TRANSLATED, "postgresql.use_pg_rewind",
                     set(key, "rejoin", "on_loss", "hold"));
    }
    /* Patroni's default priority is 1, so that it prefers a synchronous standby that may be promoted. */
    if (picks_standbys(key) && !never_leads(key) && json_object_get(node, "priority") == NULL) {
        patroni_note(key->account, PATRONI_TRANSLATED, "tags.failover_priority",
                     text_printf("%s, as by Patroni's default", set(key, "node", "priority", "1")));
    }
}
