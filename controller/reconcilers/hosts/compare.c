#include "controller/reconcilers/hosts/compare.h"

#include <string.h>

#include "base/json_stream.h"
#include "cluster/host_facts.h"
#include "controller/diagnosis/problem_list.h"

enum { SHOWN_MAX = 3 }; /* Of each harm, for each node. */

enum harm { HARMLESS, ERRORS, WRONG_ANSWERS };

#define GUIDE " See docs/os-upgrade.md."

static const struct kind {
    const char *key, *noun, *code;
    enum harm if_missing, if_different;
    const char *hint;
} kinds[] = {
    {"collation ", "collation", .code = "collation_differs", ERRORS, WRONG_ANSWERS,
     "Finish the upgrade of all hosts, or give this one the C library and ICU that built the indexes." GUIDE},
    {"order ", "the sort order of", .code = "collation_differs", ERRORS, WRONG_ANSWERS,
     "Give the host the same locales as the primary's, and restart PostgreSQL." GUIDE},
    {"locale ", "locale", .code = "locale_missing", ERRORS, HARMLESS,
     "Generate the locale there, and restart PostgreSQL."},
    {"library ", "library", .code = "library_missing", ERRORS, HARMLESS,
     "Install its package there, in the same version as on the other hosts."},
    {"extension ", "extension", .code = "extension_differs", HARMLESS, HARMLESS,
     "Install the same version of its package on all hosts."},
    {"dictionary ", "text search file", .code = "dictionary_differs", ERRORS, WRONG_ANSWERS,
     "Give all hosts the same file in tsearch_data."},
    /* A session whose time zone is missing goes on in another one. */
    {"zone ", "time zone", .code = "time_zone_differs", WRONG_ANSWERS, HARMLESS,
     "Install the same tzdata on all hosts. Old names may need tzdata-legacy."},
    {"unread ", "the agent's", .code = "host_not_compared", HARMLESS, HARMLESS,
     "The agent has to log in to every database as a superuser. Read the node's PostgreSQL log."},
};

static const json_t *find_fact(const struct core *core, const json_t *nodes, uint32_t node, const char *key)
{
    const json_t *entry =
        node < NODES_MAX ? json_object_get(nodes, core->record.nodes[node].spec.name) : NULL;
    return json_object_get(json_object_get(entry, "facts"), key);
}

static bool is_pending(const struct core *core, const json_t *nodes, uint32_t node)
{
    return json_is_true(
        json_object_get(json_object_get(nodes, core->record.nodes[node].spec.name), "pending"));
}

/* Is no other node in service better off? Then the fault must not cost the cluster its failover or its readers. */
static bool is_shared(const struct core *core, const json_t *nodes, const char *key, const json_t *fact)
{
    bool is =
        json_text_is(find_fact(core, nodes, core->record.primary, key), "has", json_text_at(fact, "has")) &&
        find_fact(core, nodes, core->record.primary, key) != NULL;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const json_t *other = find_fact(core, nodes, i, key);
        is &= other == NULL || host_fact_is_faulty(other) ||
              json_text_is(other, "has", json_text_at(fact, "has")) || core->record.nodes[i].drained ||
              is_pending(core, nodes, i);
    }
    return is;
}

/* "collation en_US.utf8 is 2.41 on its host, but 2.36 in the catalog of database shop". False: nothing is wrong. */
static bool describe(const char *what, const json_t *fact, const json_t *primary_fact,
                     char ret_text[PHRASE_SIZE])
{
    const char *has = json_text_at(fact, "has"), *name = json_text_at(fact, "database");
    const char *database = *name != '\0' ? PHRASE(" (database %s)", name) : "";
    if (json_object_get(fact, "error") != NULL) {
        (void)text_format(ret_text, PHRASE_SIZE, "it cannot use %s%s", what, database);
    } else if (host_fact_is_faulty(fact)) {
        (void)text_format(ret_text, PHRASE_SIZE,
                          "%s%s is version %s on its host, but the indexes were built with %s", what,
                          database, has, json_text_at(fact, "wants"));
    } else if (json_object_get(fact, "wants") == NULL && *json_text_at(primary_fact, "has") != '\0' &&
               !json_text_is(primary_fact, "has", has)) {
        (void)text_format(ret_text, PHRASE_SIZE, "%s%s differs from the primary's: %s instead of %s", what,
                          database, has, json_text_at(primary_fact, "has"));
    } else {
        return false;
    }
    return true;
}

struct host_fitness hosts_compare(const struct core *core, const json_t *nodes, uint32_t node,
                                  json_t *problems)
{
    static const char *const harms[] = {"", " can fail queries or logins", " can give wrong answers"};
    const char *name = core->record.nodes[node].spec.name, *key;
    const bool is_primary = node == core->record.primary;
    struct host_fitness fitness = {.is_pending = is_pending(core, nodes, node)};
    unsigned n_shown[WRONG_ANSWERS + 1] = {0};
    json_t *fact;
    json_object_foreach(json_object_get(json_object_get(nodes, name), "facts"), key, fact)
    {
        const struct kind *kind = kinds, *end = kinds + sizeof kinds / sizeof kinds[0];
        char why[PHRASE_SIZE];
        while (kind < end && !starts_with(key, kind->key)) {
            kind++;
        }
        if (kind == end || !describe(PHRASE("%s %s", kind->noun, key + strlen(kind->key)), fact,
                                     find_fact(core, nodes, core->record.primary, key), why)) {
            continue;
        }
        const char *error = json_text_at(fact, "error"), *refresh = json_text_at(fact, "refresh");
        const enum harm harm = *error != '\0' ? kind->if_missing : kind->if_different;
        const bool is_avoidable = harm != HARMLESS && !is_shared(core, nodes, key, fact);
        const bool is_unfit = is_avoidable && !is_primary;
        const char *message = PHRASE("%s%s%s: %s", is_primary ? "primary " : "", name, harms[harm], why);
        if (is_unfit && (*fitness.fault == '\0' || (harm == WRONG_ANSWERS && !fitness.is_wrong))) {
            (void)text_format(fitness.fault, sizeof fitness.fault, "%s", message);
            fitness.is_wrong = harm == WRONG_ANSWERS;
        }
        if (fitness.is_pending || n_shown[harm]++ >= SHOWN_MAX) {
            continue;
        }
        problem_list_add(
            problems, is_primary && harm == WRONG_ANSWERS ? REPORT_ERROR : REPORT_WARNING, name,
            PROBLEM(
                kind->code, name, message,
                PHRASE("%s%s%s", error, *error != '\0' ? ". " : "",
                       is_unfit       ? "It gets no readers, and is the last choice in a failover."
                       : is_avoidable ? "You can also switch over to a standby that has no such warning."
                                      : ""),
                *refresh != '\0' && !is_unfit
                    ? PHRASE("Rebuild the indexes that use it, then run \"%s\" in that database. Until then, "
                             "queries can miss rows and unique indexes can take duplicates." GUIDE,
                             refresh)
                    : kind->hint));
    }
    return fitness;
}
