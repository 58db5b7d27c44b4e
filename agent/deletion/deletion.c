#include "agent/deletion/deletion.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "agent/kept_list.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/repository.h"
#include "cluster/repository_options.h"
#include "cluster/upgrade.h"

static void add_releases(const struct job *job, struct live_data *live)
{
    json_t *upgrade = json_load_file(TEXT("%s/" UPGRADE_STATE_FILE, job->config->state_dir), 0, NULL);
    for (const char *const *side = ARGUMENTS("old", "new"); upgrade != NULL && *side != NULL; side++) {
        const char *data = json_text_at(json_object_get(upgrade, *side), "data_dir");
        if (*data != '\0') {
            live_data_add_server(live, data);
        }
    }
    json_decref(upgrade);
}

static void add_repository(const struct job *job, struct live_data *live)
{
    char *options = file_load(TEXT("%s/" PGBACKREST_CONFIG, job->config->state_dir));
    const char *path = text_after(options != NULL ? options : "", "\nrepo1-path=");
    for (const char *const *part = ARGUMENTS("archive", "backup"); *path == '/' && *part != NULL; part++) {
        live_data_add_tree(live, TEXT("%.*s/%s", (int)strcspn(path, "\n"), path, *part));
    }
    free(options);
}

void deletion_begin(const struct job *job, const char *owner, struct live_data *ret_live)
{
    json_t *kept = kept_list_read(job->config->state_dir, "");
    live_data_open(ret_live, owner);
    live_data_add_server(ret_live, job->config->data_dir);
    JSON_EACH (path, kept) {
        live_data_add_server(ret_live, json_string_value(path));
    }
    json_decref(kept);
    add_releases(job, ret_live);
    add_repository(job, ret_live);
}

/* A mount point is left empty. */
static void remove_tree(struct job *job, const char *path)
{
    job_require(job, tree_remove(path) || errno == EBUSY, "remove", path);
}

void deletion_remove(struct job *job, const struct live_data *live, const char *path)
{
    char why[PHRASE_SIZE];
    if (live_data_find_conflict(live, path, why) != NULL) {
        job_try_later(job, LIVE_DATA_PROBLEM(path, why));
    }
    remove_tree(job, path);
}

void deletion_remove_unless_live(struct job *job, const struct live_data *live, const char *path)
{
    char why[PHRASE_SIZE];
    if (live_data_find_conflict(live, path, why) == NULL) {
        remove_tree(job, path);
    }
}

void deletion_remove_directory(struct job *job, const char *directory)
{
    struct live_data live;
    if (path_exists(directory)) {
        deletion_begin(job, directory, &live);
        deletion_remove(job, &live, directory);
        live_data_release(&live);
    }
}

/* `backup setup` stores no retention of its own for a repository that has backups. The leader says "keeps_all" in the days
 * after a restore. */
bool deletion_allows_expiry(const struct job *job, const json_t *definition)
{
    const json_t *options = json_object_get(definition, "options"),
                 *more = json_object_get(definition, "more");
    const char *automatic = json_object_get(more, "backup:expire-auto") != NULL
                                ? json_text_at(more, "backup:expire-auto")
                                : json_text_at(options, "expire-auto");
    return options_have_retention(options) && !json_flag_at(job->arguments, "keeps_all") &&
           !(strcmp(automatic, "n") == 0 && json_text_is(job->arguments, "kind", "backup"));
}
