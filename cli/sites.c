#include "cli/sites.h"

#include <stdio.h>
#include <string.h>

#include "base/problem_json.h"
#include "cli/cli.h"

/* What is against any failover has its advice further up. */
static bool is_general(const json_t *cluster, struct problem why)
{
    const json_t *obstacle = json_object_get(json_object_get(cluster, "failover_ready"), "problem");
    return strcmp(problem_decode(obstacle).code, why.code) == 0;
}

static void show_site(const json_t *cluster, const json_t *site)
{
    const char *successor = text_of(site, "fails_over_to");
    struct problem why = problem_decode(json_object_get(site, "problem"));
    if (is_set(site, "down")) {
        say_in(stdout, COLOR_RED, "site %s does not answer", text_of(site, "name"));
        say("\n");
        return;
    }
    say("survives the loss of site %s: ", text_of(site, "name"));
    if (is_set(site, "loss_survived")) {
        say_in(stdout, *why.message == '\0' ? COLOR_GREEN : COLOR_YELLOW, "yes");
        say("%s%s%s", *successor == '\0' ? "" : ", by a failover to ", successor,
            *why.message == '\0' ? "" : ", but ");
    } else {
        say_in(stdout, COLOR_RED, "no");
        say(": ");
    }
    say_parts(stdout, is_general(cluster, why) ? PROBLEM(.message = why.message) : why);
}

static bool is_placed(const json_t *sites, const char *kind, const json_t *name)
{
    JSON_EACH (site, sites) {
        JSON_EACH (placed, json_object_get(site, kind)) {
            if (json_equal(placed, name)) {
                return true;
            }
        }
    }
    return false;
}

/* The answers are too hopeful if one of these is in a site after all. */
static void show_unplaced(const json_t *cluster, const char *kind)
{
    const char *heading = PHRASE("%s without a site, assumed to be elsewhere: ", kind);
    unsigned n = 0;
    JSON_EACH (item, json_object_get(cluster, kind)) {
        if (!is_placed(json_object_get(cluster, "sites"), kind, json_object_get(item, "name"))) {
            say("%s%s", n++ == 0 ? heading : ", ", text_of(item, "name"));
        }
    }
    say("%s", n == 0 ? "" : "\n");
}

void show_sites(const json_t *cluster)
{
    const json_t *sites = json_object_get(cluster, "sites");
    if (json_array_size(sites) == 0) {
        return;
    }
    say("\n");
    JSON_EACH (site, sites) {
        show_site(cluster, site);
    }
    show_unplaced(cluster, "nodes");
    show_unplaced(cluster, "controllers");
}
