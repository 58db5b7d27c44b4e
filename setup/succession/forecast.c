/* What a takeover may lose. It errs on the side of doubt: controller/core/record_takeover.c has the exact rule. */

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/position.h"
#include "setup/succession/succession.h"

static bool is_primary(const json_t *server)
{
    return json_is_true(json_object_get(server, "is_primary"));
}

static void doubt(struct forecast *forecast, const char *text)
{
    (void)json_array_append_new(forecast->doubts, json_string(text));
}

static bool is_ahead(const json_t *server, const json_t *other)
{
    uint64_t timeline = json_count_at(server, "timeline"), lsn = 0, other_lsn = 0;
    (void)lsn_parse(json_text_at(server, "lsn"), &lsn);
    (void)lsn_parse(json_text_at(other, "lsn"), &other_lsn);
    if (timeline != json_count_at(other, "timeline")) {
        return timeline > json_count_at(other, "timeline");
    }
    /* A primary goes on writing while its standbys are asked. */
    return is_primary(server) != is_primary(other) ? is_primary(server) : lsn > other_lsn;
}

/* Unless it has been given a new role since, a node that awaits a clone may be on an abandoned timeline. */
static bool is_quarantined(const json_t *cluster, const json_t *server)
{
    return json_text_is(find_named(cluster, "nodes", json_text_at(server, "name")), "duty", "reclone") &&
           json_count_at(server, "epoch") <= json_count_at(cluster, "epoch");
}

static const json_t *find_best(const json_t *cluster, json_t *servers)
{
    const json_t *best = NULL, *server;
    const char *name;
    json_object_foreach(servers, name, server)
    {
        if (best == NULL ||
            (is_quarantined(cluster, server) != is_quarantined(cluster, best) ? is_quarantined(cluster, best)
                                                                              : is_ahead(server, best))) {
            best = server;
        }
    }
    return best;
}

/* Could the last known primary acknowledge a commit without a standby outside its site? */
static bool has_weak_rule(const json_t *cluster)
{
    const json_t *rule = json_object_get(cluster, "rule");
    const char *site = json_text_at(find_named(cluster, "nodes", json_text_at(cluster, "primary")), "site");
    bool is_weak = json_count_at(rule, "acks") == 0 || json_count_at(rule, "in_force") != 1;
    JSON_EACH (name, json_object_get(rule, "names")) {
        is_weak |= !json_is_string(name) ||
                   json_text_is(find_named(cluster, "nodes", json_string_value(name)), "site", site);
    }
    return is_weak;
}

static void judge_silent(struct forecast *forecast, const json_t *cluster, const json_t *spec,
                         const json_t *servers)
{
    const json_t *durability = json_object_get(spec, "durability");
    const char *site = NULL;
    bool spans_sites = false;
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        const char *name = json_text_at(node, "name");
        const json_t *specified = find_named(spec, "nodes", name);
        bool is_bystander = json_text_is(specified, "sync", "false") &&
                            json_text_is(specified, "promote", "never") &&
                            !json_text_is(cluster, "primary", name);
        if (json_object_get(servers, name) == NULL && !is_bystander) {
            forecast->silent = text_printf("%s%s%s", forecast->silent, site == NULL ? "" : ", ", name);
            spans_sites |= site != NULL && !json_text_is(node, "site", site);
            site = json_text_at(node, "site");
        }
    }
    if (json_text_is(durability, "acks", "0")) {
        doubt(forecast, "Commits wait for no standby, because durability.acks is 0.");
    } else if (site == NULL) {
        return;
    } else if (!json_text_is(durability, "site", "other") ||
               !json_text_is(durability, "on_shortage", "block")) {
        doubt(forecast,
              text_printf(
                  "%s may commit alone, because durability lacks \"site: other\" or \"on_shortage: block\".",
                  forecast->silent));
    } else if (spans_sites) {
        doubt(forecast, text_printf("%s are in different sites, and may commit together.", forecast->silent));
    } else if (!forecast->keeps_primary && has_weak_rule(cluster)) {
        doubt(forecast, text_printf("%s was not yet proven to wait for another site.",
                                    json_text_at(cluster, "primary")));
    }
}

/* Returns whether the controller knows all of them, and has one that it may promote. */
static bool judge_servers(struct forecast *forecast, const json_t *cluster, const json_t *spec,
                          json_t *servers)
{
    const uint64_t epoch = json_count_at(cluster, "committed_epoch");
    bool is_outdated = json_count_at(cluster, "epoch") != epoch, has_candidate = false;
    const json_t *server;
    const char *name;
    json_object_foreach(servers, name, server)
    {
        const json_t *node = find_named(cluster, "nodes", name);
        bool is_sound = false;
        is_outdated |= json_count_at(server, "epoch") > epoch;
        if (is_primary(server) != json_text_is(cluster, "primary", name)) {
            doubt(forecast, text_printf("%s runs as a %s, which this controller does not expect.", name,
                                        is_primary(server) ? "primary" : "standby"));
        } else if (json_text_is(node, "duty", "reclone")) {
            doubt(forecast, text_printf("%s has to be re-cloned, so its WAL proves nothing.", name));
        } else {
            is_sound = true;
        }
        has_candidate |= is_sound && !json_is_true(json_object_get(node, "drained")) &&
                         !json_text_is(node, "role", "fenced") &&
                         !json_text_is(find_named(spec, "nodes", name), "promote", "never");
    }
    if (is_outdated) {
        doubt(forecast, "A failover has begun whose end this controller has not heard of.");
    }
    if (!has_candidate && !forecast->keeps_primary) {
        doubt(forecast, "No node that answers may be promoted without force.");
    }
    return !is_outdated && has_candidate;
}

struct forecast succession_forecast(const json_t *cluster, const json_t *spec, json_t *servers)
{
    const json_t *best = find_best(cluster, servers);
    struct forecast forecast = {
        .doubts = keep_json(json_array()),
        .silent = "",
        .keeps_primary = is_primary(best) && json_text_is(cluster, "primary", json_text_at(best, "name")) &&
                         json_count_at(cluster, "epoch") == json_count_at(cluster, "committed_epoch")};
    judge_silent(&forecast, cluster, spec, servers);
    bool can_choose = judge_servers(&forecast, cluster, spec, servers);
    forecast.to = can_choose && !is_primary(best) ? NULL : json_text_at(best, "name");
    return forecast;
}
