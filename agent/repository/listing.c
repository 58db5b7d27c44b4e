#define _GNU_SOURCE /* memfd_create() */
#include "agent/repository/listing.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { AT_ONCE = 16 };

struct repository listing_aim(const struct repository *repository, const struct catalog *catalog,
                              size_t source)
{
    struct repository aimed = *repository;
    if (source > 0) {
        (void)memcpy(aimed.branch, catalog->sources[source - 1].branch, sizeof aimed.branch);
    }
    return aimed;
}

static json_t *decode(char *text)
{
    json_t *json = text != NULL ? json_loads(text, 0, NULL) : NULL;
    free(text);
    return json;
}

json_t *listing_list(struct job *job, const struct repository *repository, const char *archive_id,
                     const char *directory, char ret_error[PHRASE_SIZE])
{
    const char *path =
        TEXT("archive/%s/%s%s%s", repository->stanza, archive_id, *directory != '\0' ? "/" : "", directory);
    return decode(
        pgbackrest_try_to_read(job, repository, ARGUMENTS("repo-ls", path, "--output=json"), ret_error));
}

json_t *listing_open(struct job *job, const struct repository *repository, struct catalog *catalog,
                     char ret_error[PHRASE_SIZE])
{
    json_t *listing = listing_list(job, repository, catalog->archive_id, "", ret_error);
    catalog_read_directories(catalog, listing);
    return listing;
}

/* --- The directories */

struct errand {
    struct directory *directory;
    char path[20];
    int fd;
    pid_t pid;
};

/* The history's files in that @directory, from each archive that has some. NULL: see @ret_error. */
static json_t *list_history(struct job *job, const struct repository *repository,
                            const struct catalog *catalog, const char *directory, char ret_error[PHRASE_SIZE])
{
    json_t *all = json_object(), *file;
    const char *name;
    for (size_t source = 0; source <= catalog->n_sources; source++) {
        const char *archive_id = source == 0 ? catalog->archive_id : catalog->sources[source - 1].archive_id;
        if (*archive_id == '\0' || !catalog_source_has_directory(catalog, source, directory)) {
            continue;
        }
        const struct repository aimed = listing_aim(repository, catalog, source);
        json_t *listing = listing_list(job, &aimed, archive_id, directory, ret_error);
        if (listing == NULL) {
            json_decref(all);
            return NULL;
        }
        json_object_foreach(listing, name, file)
        {
            if (catalog_find_source(catalog, name) == source) {
                (void)json_object_set(all, name, file);
            }
        }
        json_decref(listing);
    }
    return all;
}

static void begin(struct job *job, const struct repository *repository, const struct catalog *catalog,
                  struct errand *errand)
{
    char error[PHRASE_SIZE];
    const struct position start = errand->directory->start;
    (void)text_format(errand->path, sizeof errand->path, "%08" PRIX32 "%08" PRIX32, start.timeline,
                      (uint32_t)(start.lsn >> 32));
    errand->fd = memfd_create("listing", MFD_CLOEXEC);
    errand->pid = fork();
    if (errand->pid == 0) {
        job->has_answered = true;
        job->on_failure = job->on_try_later = NULL;
        const json_t *listing = prctl(PR_SET_PDEATHSIG, SIGKILL) == 0
                                    ? list_history(job, repository, catalog, errand->path, error)
                                    : NULL;
        _exit(listing == NULL || !write_all(errand->fd, json_dumps(listing, JSON_COMPACT)));
    }
}

/* One that has failed is repeated here, for its cause. */
static bool list_some(struct job *job, const struct repository *repository, struct catalog *catalog,
                      struct errand *errands, size_t n, char ret_error[PHRASE_SIZE])
{
    json_t *all = json_object();
    bool is_listed = true;
    for (struct errand *it = errands; it < errands + n; it++) {
        int status = 1;
        json_t *listing = it->pid > 0 && waitpid(it->pid, &status, 0) > 0 && status == 0
                              ? decode(file_load(TEXT("/proc/self/fd/%d", it->fd)))
                              : NULL;
        (void)close(it->fd);
        if (listing == NULL && is_listed) {
            listing = list_history(job, repository, catalog, it->path, ret_error);
        }
        is_listed &= json_object_update_new(all, listing) == 0;
        it->directory->state = is_listed ? DIRECTORY_LISTED : DIRECTORY_WANTED;
    }
    catalog_add_segments(catalog, all);
    json_decref(all);
    return is_listed;
}

bool listing_read(struct job *job, const struct repository *repository, struct catalog *catalog,
                  char ret_error[PHRASE_SIZE])
{
    for (;;) {
        struct errand errands[AT_ONCE];
        size_t n = 0;
        const uint64_t known_end = catalog->known_end;
        catalog->known_end = 0;
        const uint64_t end = catalog_find_end(catalog);
        catalog->known_end = known_end;
        catalog_want(catalog, end - 1, end - 1);
        for (size_t i = 0; i < catalog->n_directories && n < AT_ONCE; i++) {
            if (catalog->directories[i].state == DIRECTORY_WANTED) {
                errands[n].directory = &catalog->directories[i];
                begin(job, repository, catalog, &errands[n++]);
            }
        }
        if (n == 0 || !list_some(job, repository, catalog, errands, n, ret_error)) {
            return n == 0;
        }
    }
}
