#include "setup/survey/layout.h"

#include <string.h>

#include "base/json_stream.h"

enum { GROUP_SIZE = 3, GROUP_MOST = 7 };

struct census {
    size_t n, n_own;     /* All controllers, and those in this host's site. */
    const char *largest; /* The site that has the most; "" if none has a site. */
    size_t n_largest;
    json_t *unplaced; /* The names of those without a site, as keys. */
};

static size_t count_in(const json_t *controllers, const char *site)
{
    size_t n = 0;
    for (size_t i = 0; *site != '\0' && i < json_array_size(controllers); i++) {
        n += strcmp(json_text_at(json_array_get(controllers, i), "site"), site) == 0;
    }
    return n;
}

static struct census take_census(const json_t *controllers, const char *own_site)
{
    struct census census = {.n = json_array_size(controllers),
                            .n_own = count_in(controllers, own_site),
                            .largest = "",
                            .unplaced = keep_json(json_object())};
    for (size_t i = 0; i < census.n; i++) {
        const json_t *controller = json_array_get(controllers, i);
        const char *site = json_text_at(controller, "site");
        if (*site == '\0') {
            (void)json_object_set_new(census.unplaced, json_text_at(controller, "name"), json_true());
        } else if (count_in(controllers, site) > census.n_largest) {
            census.largest = site;
            census.n_largest = count_in(controllers, site);
        }
    }
    return census;
}

static bool depends_on_one_site(const struct census *census)
{
    return census->n_largest > 0 && 2 * census->n_largest >= census->n;
}

bool layout_wants_controller(const json_t *controllers, const char *site)
{
    const struct census census = take_census(controllers, site);
    return census.n < GROUP_SIZE || (*site != '\0' && census.n < GROUP_MOST && depends_on_one_site(&census) &&
                                     census.n_own < census.n_largest);
}

static const char *suggest(const struct setup *setup, const json_t *controllers, const struct census *census)
{
    size_t n_second = 0;
    for (size_t i = 0; i < census->n; i++) {
        const char *site = json_text_at(json_array_get(controllers, i), "site");
        if (strcmp(site, census->largest) != 0 && count_in(controllers, site) > n_second) {
            n_second = count_in(controllers, site);
        }
    }
    if (census->n_largest + n_second < census->n) {
        return text_printf("Join another host with a controller outside %s.", census->largest);
    }
    if (n_second < census->n_largest) {
        return text_printf(
            "Give the other site as many controllers as %s, and run \"pgregent join --witness\" in "
            "a third.",
            census->largest);
    }
    return setup->host.is_controller && !setup->host.is_witness && census->n > GROUP_SIZE
               ? "Run \"pgregent join --witness\" in a third site next. If there is none, pass --no-controller "
                 "here, so that at least one site keeps a majority."
               : "Run \"pgregent join --witness\" in a third site.";
}

void layout_warn(struct setup *setup, const json_t *controllers)
{
    const char *site = setup->host.site;
    const struct census before = take_census(controllers, site);
    if (*site == '\0') {
        if (before.n_largest > 0) {
            plan_warn(setup, PROBLEM(.code = "site_not_given", .subject = setup->bundle.name,
                                     .message = "Other hosts have a site, but this one has none.",
                                     .hint = "Pass --site."));
        }
        return;
    }
    if (json_object_size(before.unplaced) > 0) {
        plan_warn(setup,
                  PROBLEM(.code = "site_not_given",
                          .message = text_printf("The controllers on these hosts have no site: %s.",
                                                 text_list_keys(before.unplaced)),
                          .hint = "Run \"pgregent init\" or \"pgregent join\" there again, with --site."));
        return;
    }
    json_t *all = keep_json(json_deep_copy(controllers));
    if (setup->host.is_controller) {
        (void)json_array_append_new(all, json_pack("{s:s}", "site", site));
    }
    const struct census after = take_census(all, site);
    bool is_one_site = after.n_own == after.n && !setup->host.is_witness;
    if (depends_on_one_site(&after) && !is_one_site) {
        plan_warn(setup,
                  PROBLEM(.code = "controllers_uneven", .subject = after.largest,
                          .message = text_printf("Site %s will have %zu of the %zu controllers.",
                                                 after.largest, after.n_largest, after.n),
                          .detail = "If it is lost, the others have no majority, and nothing fails over.",
                          .hint = suggest(setup, all, &after)));
    }
}
