#include "setup/patroni/local.h"

#include <glob.h>
#include <string.h>

#include "base/json_stream.h"
#include "setup/host/system.h"
#include "setup/host/text.h"
#include "setup/patroni/parse.h"
#include "setup/patroni/unit.h"

/* For a Patroni that no unit starts any more. */
static const char *const usual_paths[] = {
    "/etc/patroni/*.{yml,yaml}",                      /* Debian, the RPMs, autobase, Pigsty */
    "/etc/patroni.{yml,yaml}", "/pg/bin/patroni.yml", /* Pigsty */
    "{/run,/home/postgres}/postgres.yml",             /* Spilo */
};

struct search {
    const char *data_dir;
    struct patroni_local found; /* Its origin is NULL until then. */
    const char *rival;          /* Another one for the same server, which says something else. */
    struct error failure;       /* Of one that could not be read, and so may be the right one. */
};

/* In order, and ended by NULL. */
static char **match_paths(const char *pattern)
{
    struct text text;
    glob_t found = {0};
    text_begin(&text);
    (void)glob(pattern, GLOB_BRACE, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        text_add(&text, "%s\n", found.gl_pathv[i]);
    }
    globfree(&found);
    return text_split(text_end(&text), '\n');
}

static int refuse_unreadable(const char *origin, const char *why, struct error *err)
{
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "patroni_config_unreadable",
                .message = text_printf("could not read Patroni's configuration %s", origin), .detail = why,
                .hint = "Correct it, or pass --patroni-config with another path, or with none."));
}

static int add_text(json_t *config, const char *origin, const char *text, struct error *err)
{
    size_t line;
    json_t *later = patroni_parse(text, &line);
    patroni_overlay(config, later);
    return later != NULL
               ? ERR_OK
               : refuse_unreadable(origin, text_printf("It has an error near line %zu.", line), err);
}

static int add_file(json_t *config, const char *path, struct error *err)
{
    const char *text;
    struct error why;
    return file_get(path, &text, &why) == ERR_OK
               ? add_text(config, path, text, err)
               : refuse_unreadable(path, text_printf("%s.", why.message), err);
}

static int read_path(const char *path, json_t *variables, struct patroni_local *ret_local, struct error *err)
{
    *ret_local = (struct patroni_local){path, keep_json(json_object()), variables};
    if (!path_exists(text_printf("%s/.", path))) {
        return add_file(ret_local->config, path, err);
    }
    int rv = ERR_OK;
    unsigned n = 0;
    for (char **file = match_paths(text_printf("%s/*", path)); rv == ERR_OK && *file != NULL; file++) {
        if (ends_with(*file, ".yml") || ends_with(*file, ".yaml")) {
            rv = add_file(ret_local->config, *file, err);
            n++;
        }
    }
    return n > 0 ? rv : refuse_unreadable(path, "That directory has no YAML file.", err);
}

/* PATRONI_CONFIGURATION has a whole file, and Patroni then ignores the other variables. */
static int read_variables(const struct patroni_unit *unit, struct patroni_local *ret_local, struct error *err)
{
    *ret_local = (struct patroni_local){unit->name, keep_json(json_object()), unit->variables};
    return add_text(ret_local->config, text_printf("in %s", unit->name),
                    json_text_at(unit->variables, "PATRONI_CONFIGURATION"), err);
}

const char *patroni_data_dir(const struct patroni_local *local)
{
    const char *variable = json_text_at(local->variables, "PATRONI_POSTGRESQL_DATA_DIR");
    return *variable != '\0' ? variable
                             : json_text_at(json_object_get(local->config, "postgresql"), "data_dir");
}

static void consider(struct search *search, int code, const struct patroni_local *local,
                     const struct error *why)
{
    const char *data_dir = patroni_data_dir(local);
    if (code != ERR_OK) {
        search->failure = *why;
    } else if (strcmp(data_dir, search->data_dir) != 0 && !path_is_same(data_dir, search->data_dir)) {
        return;
    } else if (search->found.origin == NULL) {
        search->found = *local;
    } else if (!json_equal(search->found.config, local->config)) {
        search->rival = local->origin;
    } else {
        (void)json_object_update_missing(search->found.variables, local->variables);
    }
}

static void consider_paths(struct search *search, const char *pattern, json_t *variables)
{
    for (char **path = match_paths(pattern); *path != NULL; path++) {
        struct patroni_local local;
        struct error why;
        consider(search, read_path(*path, variables, &local, &why), &local, &why);
    }
}

static void consider_unit(struct search *search, const char *root, const struct patroni_unit *unit)
{
    const char *pattern = text_printf("%s%s", root, unit->path);
    struct patroni_local local;
    struct error why;
    if (*unit->path != '\0' && *match_paths(pattern) != NULL) {
        consider_paths(search, pattern, unit->variables);
    } else if (*unit->path == '\0' || json_object_get(unit->variables, "PATRONI_CONFIGURATION") != NULL) {
        consider(search, read_variables(unit, &local, &why), &local, &why);
    }
}

static json_t *find_variables(const char *root, const char *path)
{
    json_t *variables = keep_json(json_object());
    for (const struct patroni_unit *unit = patroni_list_units(root); unit->name != NULL; unit++) {
        for (char **own = match_paths(text_printf("%s%s", root, unit->path)); *own != NULL; own++) {
            (void)json_object_update(variables, path_is_same(*own, path) ? unit->variables : NULL);
        }
    }
    return variables;
}

int patroni_find_local(const char *root, const char *path, const char *data_dir,
                       struct patroni_local *ret_local, struct error *err)
{
    struct search search = {.data_dir = data_dir};
    if (path != NULL) {
        return read_path(path, find_variables(root, path), ret_local, err);
    }
    for (const struct patroni_unit *unit = patroni_list_units(root); unit->name != NULL; unit++) {
        consider_unit(&search, root, unit);
    }
    /* A copy in a usual place must not stand in for a unit's file that is damaged. */
    bool is_settled = search.found.origin != NULL || search.failure.code != ERR_OK;
    for (size_t i = 0; !is_settled && i < sizeof usual_paths / sizeof usual_paths[0]; i++) {
        consider_paths(&search, text_printf("%s%s", root, usual_paths[i]), keep_json(json_object()));
    }
    if (search.rival != NULL) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "patroni_config_ambiguous",
                                    .message = text_printf("both %s and %s configure Patroni for this server",
                                                           search.found.origin, search.rival),
                                    .hint = "Name the right one with --patroni-config."));
    }
    if (search.found.origin != NULL) {
        *ret_local = search.found;
        return ERR_OK;
    }
    return search.failure.code != ERR_OK
               ? error_report(err, ERR_REFUSED, error_problem(&search.failure))
               : error_set(err, ERR_NOT_FOUND, "no configuration of Patroni names %s", data_dir);
}
