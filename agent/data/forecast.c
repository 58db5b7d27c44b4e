#include "agent/data/forecast.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "agent/data/places.h"
#include "agent/server/journal.h"
#include "base/clock.h"
#include "cluster/copy_obstacles.h"
#include "cluster/repository.h"

enum { SEARCH_MS = 2000 }; /* A switchover waits for the check. */

/* Returns the size of the data. */
static uint64_t check_files(struct job *job)
{
    struct names own;
    struct kept_problem problem;
    struct obstacle_search search = {.data = job->data, .kept = &own, .end_ms = clock_now_ms() + SEARCH_MS};
    journal_list_own_files(job, &own);
    obstacles_find(&search);
    names_release(&own);
    for (enum obstacle_kind kind = 0; kind < OBSTACLE_KINDS_NR; kind++) {
        if (obstacles_describe(&search, kind, &problem)) {
            job_warn(job, problem_borrow(&problem));
        }
    }
    if (search.is_partial) {
        job_say(job, "checked all directories, but had no time for all files");
    }
    return search.allocated_bytes;
}

/* As places_choose() will. */
static void check_disk(struct job *job, const char *link, const char *disk)
{
    char point[PATH_MAX];
    if (starts_with(TEXT("%s/", disk), TEXT("%s/", job->data))) {
        job_warn(job, PROBLEM(.code = "data_layout_unsupported",
                              .message = TEXT(
                                  "%s leads to %s inside the data directory, so the node cannot be cloned",
                                  link, disk),
                              .hint = "Move it out."));
    } else if (places_find_unmounted(disk, "/etc/fstab", "/proc/self/mounts", point) != NULL) {
        job_warn(job, PROBLEM(.code = "disk_not_mounted",
                              .message = TEXT(
                                  "%s is in /etc/fstab, but is not mounted, so a repair would wait", point),
                              .hint = "Mount it, or remove that entry."));
    } else if (!path_is_same(disk, TEXT("%s/%s", job->data, link)) && path_exists(disk) &&
               access(disk, W_OK) != 0) {
        job_warn(job,
                 PROBLEM(.code = "file_access_failed",
                         .message = TEXT("PostgreSQL cannot write to %s, where a clone puts %s", disk, link),
                         .hint = "Change its owner or mode."));
    }
}

/* Returns the room for the data and the tablespaces of a clone. */
static uint64_t check_disks(struct job *job)
{
    struct names links, devices = {0};
    char place[PATH_MAX];
    uint64_t free_bytes = places_count_free_bytes(job->data, &devices);
    if (journal_find_mount_point(job, place) != NULL) {
        job_warn(job, PROBLEM(.code = "data_layout_unsupported",
                              .message =
                                  TEXT("%s is a mount point, so the node cannot be rewound or cloned", place),
                              .hint = "Mount that disk elsewhere and link to it."));
    }
    places_list_links(job->data, &links);
    for (size_t i = 0; i < links.n; i++) {
        if (link_read(job->data, links.list[i], place)) {
            check_disk(job, links.list[i], places_find_disk(place));
            free_bytes += strcmp(links.list[i], "pg_wal") == 0 ? 0 : places_count_free_bytes(place, &devices);
        }
    }
    names_release(&links);
    names_release(&devices);
    return free_bytes;
}

void forecast_repairs(struct job *job)
{
    const uint64_t bytes = check_files(job), free_bytes = check_disks(job);
    const bool restores = job->version >= 14 && job->config->n_command == 0 &&
                          path_exists(TEXT("%s/" BACKUP_ID_IN_USE, job->config->state_dir));
    /* A repair under way has a second copy there already. */
    if (bytes > free_bytes && !restores && job->config->on_low_space != ON_LOW_SPACE_DISCARD &&
        !path_exists(job->work)) {
        job_warn(job, PROBLEM(.code = "no_disk_space",
                              .message = TEXT("a clone would not fit beside the old data: it has %" PRIu64
                                              " MB, and %" PRIu64 " MB are free",
                                              bytes >> 20, free_bytes >> 20),
                              .hint = "Enlarge the disk, or set clone.on_low_space: discard in agent.yaml."));
    }
}
