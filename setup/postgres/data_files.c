#include "setup/postgres/data_files.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/copy_obstacles.h"

#define LOST_FOUND "lost+found"

enum { SEARCH_MS = 10000 };

static bool has_data(const struct setup *setup)
{
    return setup->host.fate == DATA_KEPT || setup_has_done(setup, unpack_step.name);
}

const char **data_files_list_places(const struct setup *setup)
{
    const char *data = setup->host.data_dir;
    size_t n_spaces = 0, n = 0;
    act_as(&setup->postgres);
    char **spaces = has_data(setup) ? list_directory(text_printf("%s/pg_tblspc", data)) : NULL;
    while (spaces != NULL && spaces[n_spaces] != NULL) {
        n_spaces++;
    }
    const char **places = keep_memory(calloc(n_spaces + 3, sizeof *places));
    places[n++] = data;
    for (size_t i = 0; has_data(setup) && i <= n_spaces; i++) {
        const char *link =
            i == n_spaces ? text_printf("%s/pg_wal", data) : text_printf("%s/pg_tblspc/%s", data, spaces[i]);
        char *target = realpath(link, NULL);
        if (target != NULL) {
            places[n++] = keep_memory(target);
        }
    }
    act_as(&root_account);
    return places;
}

/* -1 unless @place is postgres's, and has an empty lost+found of root's. That user could remove this one and make its own,
 * so it gains nothing by choosing @place. */
static int open_lost_found(const char *place, uid_t postgres)
{
    struct stat outer, inner;
    int parent = open(place, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int fd = openat(parent, LOST_FOUND, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    char **entries = fd < 0 ? NULL : list_directory(text_printf("/proc/self/fd/%d", fd));
    bool is_it = entries != NULL && *entries == NULL && fstat(parent, &outer) == 0 &&
                 fstat(fd, &inner) == 0 && outer.st_uid == postgres && inner.st_uid == 0 &&
                 inner.st_dev == outer.st_dev;
    (void)close_keeping_errno(parent, true);
    if (!is_it) {
        (void)close_keeping_errno(fd, true);
    }
    return is_it ? fd : -1;
}

static bool has_lost_found(const char *place, uid_t postgres)
{
    int fd = open_lost_found(place, postgres);
    return close_keeping_errno(fd, fd >= 0);
}

/* --- The warnings */

/* Called as postgres. */
static bool is_for_the_step(const char *path)
{
    struct account postgres;
    if (!ends_with(path, "/" LOST_FOUND) || !account_find("postgres", &postgres)) {
        return false;
    }
    act_as(&root_account);
    bool is = has_lost_found(path_parent(path), postgres.uid);
    act_as(&postgres);
    return is;
}

void data_files_warn(struct setup *setup)
{
    if (setup->host.fate != DATA_KEPT) {
        return;
    }
    struct names kept = {0};
    struct kept_problem problem;
    struct obstacle_search *search = keep_memory(calloc(1, sizeof *search));
    *search = (struct obstacle_search){.data = setup->host.data_dir,
                                       .kept = &kept,
                                       .ignores = is_for_the_step,
                                       .end_ms = clock_now_ms() + SEARCH_MS};
    act_as(&setup->postgres);
    /* Only the agent knows which of the operator's files it keeps. `pgregent check` has the rest. */
    for (char **name = list_directory(search->data); name != NULL && *name != NULL; name++) {
        if (!text_lists("base,global", *name) &&
            (!starts_with(*name, "pg_") || strchr(*name, '.') != NULL || strcmp(*name, "pg_log") == 0)) {
            names_add(&kept, *name);
        }
    }
    obstacles_find(search);
    act_as(&root_account);
    for (enum obstacle_kind kind = 0; kind < OBSTACLE_KINDS_NR; kind++) {
        if (obstacles_describe(search, kind, &problem)) {
            struct problem sentence = problem_borrow(&problem);
            sentence.message = text_printf("%s.", sentence.message);
            plan_warn(setup, sentence);
        }
    }
    names_release(&kept);
}

/* --- The step */

static bool plan_lost_found(struct setup *setup)
{
    json_t *paths = keep_json(json_object());
    for (const char **place = data_files_list_places(setup); *place != NULL; place++) {
        /* A new copy's directory may still be root's. */
        struct account owner = setup->postgres;
        if (!has_data(setup)) {
            (void)account_owning(*place, &owner);
        }
        if (has_lost_found(*place, owner.uid)) {
            (void)json_object_set_new_nocheck(paths, text_printf("%s/" LOST_FOUND, *place), json_true());
        }
    }
    if (json_object_size(paths) > 0) {
        plan_add(setup, "Give the empty %s to %s, so that rewinds and clones can read it.",
                 text_list_keys(paths), setup->postgres.name);
    }
    return json_object_size(paths) > 0;
}

static int run_lost_found(struct setup *setup, struct error *err)
{
    for (const char **place = data_files_list_places(setup); *place != NULL; place++) {
        int fd = open_lost_found(*place, setup->postgres.uid);
        if (!close_keeping_errno(fd, fd < 0 || fchown(fd, setup->postgres.uid, setup->postgres.gid) == 0)) {
            return path_error(err, "change the owner of", text_printf("%s/" LOST_FOUND, *place));
        }
    }
    return ERR_OK;
}

const struct step lost_found_step = {"lost_found", plan_lost_found, run_lost_found, true};
