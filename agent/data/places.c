#include "agent/data/places.h"

#include <inttypes.h>
#include <errno.h>
#include <libgen.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/deletion/deletion.h"
#include "agent/server/journal.h"
#include "agent/worker/program.h"

void places_require_movable(struct job *job)
{
    char path[PATH_MAX];
    if (journal_find_mount_point(job, path) != NULL) {
        job_refuse(job, PROBLEM(.code = "data_layout_unsupported",
                                .message = TEXT("%s is a mount point inside the data directory", path),
                                .hint = "Mount that disk elsewhere and link to it."));
    }
}

static void read_mount_points(const char *table, const char *place, struct names *ret_points)
{
    char real[PATH_MAX];
    FILE *file = setmntent(table, "re");
    *ret_points = (struct names){0};
    for (const struct mntent *mount; file != NULL && (mount = getmntent(file)) != NULL;) {
        /* Only these are resolved: another mount point may hang. */
        const char *point = path_normalize(TEXT("/%s", mount->mnt_dir));
        if (*mount->mnt_dir == '/' && starts_with(TEXT("%s/", place), TEXT("%s/", point))) {
            names_add(ret_points, realpath(point, real) != NULL ? real : point);
        }
    }
    if (file != NULL) {
        (void)endmntent(file);
    }
}

const char *places_find_unmounted(const char *place, const char *wanted, const char *mounted,
                                  char ret_path[PATH_MAX])
{
    struct names expected, present;
    const char *found = NULL;
    read_mount_points(wanted, place, &expected);
    for (size_t i = 0; found == NULL && i < expected.n; i++) {
        read_mount_points(mounted, expected.list[i], &present);
        if (!names_have(&present, expected.list[i])) {
            found = text_format(ret_path, PATH_MAX, "%s", expected.list[i]);
        }
        names_release(&present);
    }
    names_release(&expected);
    return found;
}

void places_require_mounted(struct job *job, const char *place)
{
    char point[PATH_MAX];
    if (access(place, W_OK) != 0) {
        job_try_later(
            job,
            PROBLEM(.code = "disk_not_mounted",
                    .message = TEXT("cannot write to '%s': is its disk mounted?", place),
                    .hint =
                        "If it is a tablespace, each host needs that directory, owned by PostgreSQL's user."));
    }
    if (places_find_unmounted(place, "/etc/fstab", "/proc/self/mounts", point) != NULL) {
        job_try_later(job, PROBLEM(.code = "disk_not_mounted",
                                   .message = TEXT("%s is in /etc/fstab, but is not mounted", point),
                                   .hint = "Mount it, or remove that entry."));
    }
}

static void read_places(const struct job *job, struct names *ret_places)
{
    char line[PATH_MAX];
    FILE *file = fopen(TEXT("%s/places", job->work), "re");
    *ret_places = (struct names){0};
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        /* A line that a crash cut short would name a directory of others. */
        if (ends_with(line, "\n") && *line == '/' && starts_with(strrchr(line, '/'), PLACE_PREFIX)) {
            line[strlen(line) - 1] = '\0';
            names_add(ret_places, line);
        }
    }
    if (file != NULL) {
        (void)fclose(file);
    }
}

char *places_find_disk(char *place)
{
    char *earlier = strstr(place, PLACE_PREFIX);
    if (earlier != NULL) {
        *earlier = '\0';
    }
    return place;
}

char *places_name(struct job *job, const char *link, const char *location, char ret_place[PATH_MAX])
{
    char disk[PATH_MAX];
    uint32_t suffix = 0;
    if (*job->place == '\0' || !link_read(job->place, link, disk)) {
        (void)text_format(disk, sizeof disk, "%s", location);
    }
    if (job->is_joining) { /* As pg_basebackup would. */
        (void)program_run(job, &(struct program){.arguments = ARGUMENTS("mkdir", "-p", "-m", "700",
                                                                        places_find_disk(disk))});
    }
    places_require_mounted(job, places_find_disk(disk));
    if (starts_with(TEXT("%s/", disk), TEXT("%s/", job->data))) {
        job_refuse(job,
                   PROBLEM(.code = "data_layout_unsupported",
                           .message = TEXT("%s leads to %s, which is inside the data directory", link, disk),
                           .hint = "Move it out."));
    }
    job_require(job, getrandom(&suffix, sizeof suffix, 0) == sizeof suffix, "name a directory in", disk);
    return text_format(ret_place, PATH_MAX, "%s" PLACE_PREFIX "%08" PRIx32, disk, suffix);
}

char *places_choose(struct job *job, const char *link, const char *location, char ret_place[PATH_MAX])
{
    places_record(job, places_name(job, link, location, ret_place));
    return ret_place;
}

void places_record(struct job *job, const char *place)
{
    const char *list = TEXT("%s/places", job->work);
    FILE *file = fopen(list, "ae");
    bool is_written = file != NULL && fprintf(file, "%s\n", place) > 0;
    if (file != NULL) {
        is_written &= fclose(file) == 0;
    }
    job_require(job, is_written && path_sync(list) && path_sync(job->work), "write", list);
}

uint64_t places_count_free_bytes(const char *directory, struct names *devices)
{
    struct stat status;
    struct statvfs disk;
    if (stat(directory, &status) != 0 || statvfs(directory, &disk) != 0 ||
        names_have(devices, TEXT("%ju", (uintmax_t)status.st_dev))) {
        return 0;
    }
    names_add(devices, TEXT("%ju", (uintmax_t)status.st_dev));
    return (uint64_t)disk.f_bavail * disk.f_frsize;
}

uint64_t places_measure_tablespace(const struct job *job, const char *place)
{
    struct names names;
    uint64_t bytes = 0;
    (void)directory_list(place, &names);
    for (size_t i = 0; i < names.n; i++) {
        if (starts_with(names.list[i], TEXT("PG_%u_", job->version))) {
            bytes += tree_measure(TEXT("%s/%s", place, names.list[i])).allocated_bytes;
        }
    }
    names_release(&names);
    return bytes;
}

void places_list_links(const char *directory, struct names *ret_links)
{
    struct names spaces;
    *ret_links = (struct names){0};
    if (path_is_link(TEXT("%s/pg_wal", directory))) {
        names_add(ret_links, "pg_wal");
    }
    (void)directory_list(TEXT("%s/pg_tblspc", directory), &spaces);
    for (size_t i = 0; i < spaces.n; i++) {
        if (path_is_link(TEXT("%s/pg_tblspc/%s", directory, spaces.list[i]))) {
            names_add(ret_links, TEXT("pg_tblspc/%s", spaces.list[i]));
        }
    }
    names_release(&spaces);
}

/* An operator who repaired the node by hand may have given a place to the present server. */
void places_forget(struct job *job, bool removes)
{
    struct names places;
    struct live_data live;
    read_places(job, &places);
    if (removes && places.n > 0) {
        deletion_begin(job, "", &live);
        for (size_t i = 0; i < places.n; i++) {
            deletion_remove_unless_live(job, &live, places.list[i]);
        }
        live_data_release(&live);
    }
    names_release(&places);
    job_require(job, tree_remove(TEXT("%s/places", job->work)), "clean", job->work);
}

/* Kept data may be from before a major upgrade. */
static unsigned find_version(const struct job *job, const char *directory)
{
    char text[16];
    const unsigned version =
        (unsigned)strtoul(file_head(TEXT("%s/PG_VERSION", directory), text, sizeof text), NULL, 10);
    return version != 0 ? version : job->version;
}

/* The disk may hold other files too, among them the places of the clone. */
void places_clear_place(struct job *job, const char *directory, const char *link, const char *place)
{
    const char *prefix = TEXT("PG_%u_", find_version(job, directory));
    const bool is_wal = strcmp(link, "pg_wal") == 0;
    struct names names;
    struct live_data live;
    deletion_begin(job, directory, &live);
    (void)directory_list(place, &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.list[i];
        if (is_wal ? live_data_is_wal_name(name) : starts_with(name, prefix)) {
            deletion_remove_unless_live(job, &live, TEXT("%s/%s", place, name));
        }
    }
    names_release(&names);
    live_data_release(&live);
    if (starts_with(strrchr(place, '/'), PLACE_PREFIX)) {
        (void)rmdir(place);
    }
}

void places_clear_link(struct job *job, const char *directory, const char *link)
{
    char place[PATH_MAX];
    if (link_read(directory, link, place)) {
        places_clear_place(job, directory, link, place);
    }
}

void places_clear(struct job *job, const char *directory)
{
    struct names links;
    places_list_links(directory, &links);
    for (size_t i = 0; i < links.n; i++) {
        places_clear_link(job, directory, links.list[i]);
    }
    names_release(&links);
}

void places_set_link(struct job *job, const char *link, const char *place)
{
    const char *draft = TEXT("%s/link", job->work), *parent = dirname(TEXT("%s", link));
    job_require(job,
                (mkdir(parent, 0700) == 0 || errno == EEXIST) && tree_remove(draft) &&
                    symlink(place, draft) == 0 && rename(draft, link) == 0 && path_sync(parent),
                "create", link);
}

/* --- The memory of the links: a line "LINK DISK" for each */

#define DISKS_FILE "disks"

void places_remember(const char *data, const char *state_dir)
{
    static char known[4 * PATH_MAX] = "?";
    char text[sizeof known] = "", place[PATH_MAX];
    struct names links;
    places_list_links(data, &links);
    for (size_t i = 0; i < links.n; i++) {
        if (link_read(data, links.list[i], place) && strchr(place, '\n') == NULL) {
            text_append(text, sizeof text, "%s %s\n", links.list[i], places_find_disk(place));
        }
    }
    names_release(&links);
    /* A directory that is being moved or deleted tells nothing. */
    if (strcmp(text, known) != 0 && path_exists(TEXT("%s/pg_wal", data)) &&
        path_exists(TEXT("%s/pg_tblspc", data)) && path_exists(TEXT("%s/PG_VERSION", data)) &&
        file_replace(TEXT("%s/" DISKS_FILE, state_dir), text, true)) {
        (void)memcpy(known, text, sizeof known);
    }
}

/* The links lead to no files, because those on the disks may be all that is left of the node's last commits. */
void places_recall(struct job *job)
{
    char *text = *job->place == '\0' ? file_load(TEXT("%s/" DISKS_FILE, job->config->state_dir)) : NULL,
         *rest = NULL;
    for (char *line = text == NULL ? NULL : strtok_r(text, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        const char *link = TEXT("%.*s", (int)strcspn(line, " "), line), *disk = text_after(line, " ");
        journal_begin_empty(job);
        places_set_link(job, TEXT("%s/%s", job->place, link), TEXT("%s" PLACE_NONE, disk));
        job_say(job, "%s goes to %s again; remove the earlier files there when the node streams", link, disk);
    }
    free(text);
}

void places_sync(struct job *job, const char *directory)
{
    struct names links;
    places_list_links(directory, &links);
    names_add(&links, ".");
    for (size_t i = 0; i < links.n; i++) {
        const char *path = TEXT("%s/%s", directory, links.list[i]);
        job_require(job, file_system_sync(path), "sync", path);
    }
    names_release(&links);
}
