/* Deletes one of the two servers. */
#include <libgen.h>
#include <string.h>
#include <unistd.h>

#include "agent/data/aside.h"
#include "agent/data/places.h"
#include "agent/deletion/deletion.h"
#include "agent/server/journal.h"
#include "agent/server/own_files.h"
#include "agent/upgrade/internal.h"

#define DEBIAN_CONFIG "/etc/postgresql/"

static const char *other_side(const char *side)
{
    return strcmp(side, OLD) == 0 ? NEW : OLD;
}

static void clear_other_disks(struct job *job, const char *side)
{
    struct names links;
    char place[PATH_MAX];
    const char *other = side_text(other_side(side), "data_dir");
    places_clear(job, job->data);
    /* pg_upgrade makes the directory of a tablespace before its link. */
    places_list_links(other, &links);
    for (size_t i = 0; i < links.n; i++) {
        if (strcmp(links.list[i], "pg_wal") != 0 && link_read(other, links.list[i], place)) {
            places_clear_place(job, job->data, links.list[i], place);
        }
    }
    names_release(&links);
    if (strcmp(side, NEW) == 0 && state_has("wal")) {
        places_clear_place(job, job->data, "pg_wal", json_text_at(upgrade_state, "wal"));
    }
}

/* Aims @job at the server. An operator may have started it, to read the commits that a return has discarded. */
static void begin_removal(struct job *job, const char *side, struct live_data *ret_live)
{
    side_aim(job, side);
    if (strcmp(side, side_in_use()) != 0) {
        aside_stop(job, job->data);
    }
    deletion_begin(job, job->data, ret_live);
    deletion_remove(job, ret_live, TEXT("%s/PG_VERSION", job->data));
    clear_other_disks(job, side);
}

void side_empty(struct job *job, const char *side)
{
    struct names own, entries;
    struct live_data live;
    begin_removal(job, side, &live);
    journal_list_own_files(job, &own);
    (void)directory_list(job->data, &entries);
    for (size_t i = 0; i < entries.n; i++) {
        if (!names_have(&own, entries.list[i])) {
            deletion_remove(job, &live, TEXT("%s/%s", job->data, entries.list[i]));
        }
    }
    names_release(&entries);
    names_release(&own);
    live_data_release(&live);
    side_aim(job, side_in_use());
}

static bool is_made_by_server(const char *name)
{
    return matches_any(ARGUMENTS("postmaster.*", "postgresql.auto.conf*", "*.signal", "backup_label*",
                                 "backup_manifest", "tablespace_map*", "current_logfiles", "log",
                                 "pgregent_incomplete.*", WORK_DIRECTORY),
                       name);
}

/* Removes the cluster's data, and the entries that are among @names; with NULL, all. What is live stays. */
static void remove_entries(struct job *job, const struct live_data *live, const char *directory,
                           const struct names *names)
{
    struct names entries;
    (void)directory_list(directory, &entries);
    for (size_t i = 0; i < entries.n; i++) {
        const char *name = entries.list[i], *path = TEXT("%s/%s", directory, name);
        if (own_files_is_reserved(name)) {
            deletion_remove(job, live, path);
        } else if (strcmp(name, "lost+found") != 0 && (names == NULL || names_have(names, name))) {
            deletion_remove_unless_live(job, live, path);
        }
        if (path_exists(path)) {
            job_say(job, "%s is left in place", path);
        }
    }
    names_release(&entries);
}

/* What the server has made in its data directory, and the configuration that the other one has a copy of. */
static void list_expendable(struct job *job, const char *other, struct names *ret_names)
{
    struct names own, entries;
    const bool has_config_apart = starts_with(job->config->config_file, DEBIAN_CONFIG);
    *ret_names = (struct names){0};
    journal_list_own_files(job, &own);
    (void)directory_list(job->data, &entries);
    for (size_t i = 0; i < entries.n; i++) {
        const char *name = entries.list[i];
        const bool is_from_initdb =
            has_config_apart &&
            matches_any(ARGUMENTS("postgresql.conf", "pg_hba.conf", "pg_ident.conf"), name);
        if (is_made_by_server(name) || is_from_initdb ||
            (names_have(&own, name) && path_exists(TEXT("%s/%s", other, name)))) {
            names_add(ret_names, name);
        }
    }
    names_release(&entries);
    names_release(&own);
}

void side_remove(struct job *job, const char *side)
{
    struct names names;
    struct live_data live;
    const char *other = other_side(side);
    /* The new directories were empty, and stay the upgrade's own until that server has been in service. */
    const bool is_draft = strcmp(side, NEW) == 0 && !state_has("is_reverted");
    begin_removal(job, side, &live);
    list_expendable(job, side_text(other, "data_dir"), &names);
    remove_entries(job, &live, job->data, is_draft ? NULL : &names);
    names_release(&names);
    if (starts_with(job->config->config_file, DEBIAN_CONFIG)) {
        char *directory = dirname(TEXT("%s", job->config->config_file));
        (void)directory_list(dirname(TEXT("%s", side_text(other, "config_file"))), &names);
        remove_entries(job, &live, directory, is_draft ? NULL : &names);
        names_release(&names);
        (void)rmdir(directory);
        (void)rmdir(dirname(directory));
        (void)rmdir(job->data); /* That of an RPM belongs to the package. */
    }
    live_data_release(&live);
    side_aim(job, side_in_use());
}
