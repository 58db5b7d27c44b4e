#include "agent/discarded/set_aside.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "agent/data/aside.h"
#include "agent/data/places.h"
#include "agent/data/room.h"
#include "agent/server/journal.h"

/* It names the directory while the files are on their way there. */
#define INTENT_PATH(job) TEXT("%s/set-aside", (job)->work)

/* The primary has grown since the fork, and the clone has to run, too. */
#define GROWTH 1.2

const char *set_aside_find_obstacle(struct job *job, char ret_why[PHRASE_SIZE])
{
    struct names links;
    struct room room = {0};
    char place[PATH_MAX];
    *ret_why = '\0';
    for (const char *const *name = ARGUMENTS("base", "global", "pg_wal/."); *name != NULL; name++) {
        const char *path = TEXT("%s/%s", job->data, *name);
        (void)room_add(&room, path, tree_measure(path).allocated_bytes);
    }
    places_list_links(job->data, &links);
    for (size_t i = 0; i < links.n; i++) {
        if (!link_read(job->data, links.list[i], place)) {
            continue;
        }
        if (starts_with(place, TEXT("%s/", job->data))) {
            (void)text_format(ret_why, PHRASE_SIZE, "%s is inside the data directory", place);
        } else if (strcmp(links.list[i], "pg_wal") != 0) {
            (void)room_add(&room, place, places_measure_tablespace(job, place));
        }
    }
    if (room_is_short(&room, GROWTH, 1, 0)) {
        (void)text_format(ret_why, PHRASE_SIZE,
                          "a second copy needs %" PRIu64 " MB, and %s has %" PRIu64 " MB free",
                          room.needed_bytes >> 20, room.path, room.free_bytes >> 20);
    }
    if (journal_find_mount_point(job, place) != NULL) {
        (void)text_format(ret_why, PHRASE_SIZE, "%s is a mount point inside the data directory", place);
    }
    names_release(&links);
    room_release(&room);
    return *ret_why != '\0' ? ret_why : NULL;
}

static void forget_intent(struct job *job)
{
    job_require(job, (unlink(INTENT_PATH(job)) == 0 || errno == ENOENT) && path_sync(job->work), "remove",
                INTENT_PATH(job));
}

void set_aside(struct job *job)
{
    char name[PATH_MAX], kept[PATH_MAX];
    text_append(aside_make_directory(job, name), sizeof name, KEPT_BY_FAILOVER "%u", job->epoch);
    journal_make_directory(job);
    job_require(job, file_replace(INTENT_PATH(job), aside_number_name(name, kept), true), "write",
                INTENT_PATH(job));
    aside_keep_as(job, kept);
    forget_intent(job);
}

void set_aside_resume(struct job *job)
{
    char kept[PATH_MAX];
    if (*file_head(INTENT_PATH(job), kept, sizeof kept) == '\0') {
        return;
    }
    if (!journal_has_server(job)) { /* Otherwise the files have moved back. */
        aside_keep_as(job, kept);
    }
    forget_intent(job);
}
