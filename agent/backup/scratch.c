#include "agent/backup/scratch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/backup/pgbackrest.h"
#include "agent/backup/task.h"
#include "agent/postmaster.h"
#include "agent/worker/aside.h"
#include "agent/worker/places.h"
#include "agent/worker/wal.h"
#include "base/clock.h"
#include "base/json_stream.h"

enum {
    RESERVE_BYTES = 256 << 20, /* Stays free for the node's own server. */
    LOOK_EVERY_MS = 100,
    PROCESSES_MOST = 4,
};

static const char *const names[] = {"proof", "beside", "restore"}; /* By enum scratch_use. */

void scratch_locate(struct job *job, enum scratch_use use, struct scratch *ret_scratch)
{
    char directory[PATH_MAX];
    const char *wanted = job->config->scratch_dir;
    *ret_scratch = (struct scratch){.use = use};
    if (*wanted != '\0' && use != SCRATCH_RESTORE) {
        places_require_mounted(job, wanted);
        job_require(job, realpath(wanted, directory) != NULL, "find", wanted);
    } else {
        (void)aside_make_directory(job, directory);
    }
    (void)text_format(ret_scratch->home, PATH_MAX, "%s/%s-%s", directory, names[use], job->node);
    (void)text_format(ret_scratch->data, PATH_MAX, "%s/data", ret_scratch->home);
    names_add(&ret_scratch->disks, directory);
}

void scratch_remove(struct job *job, const struct scratch *scratch)
{
    job_require(job, tree_remove(TEXT("%s/ready", scratch->home)), "clean", scratch->home);
    aside_remove(job, scratch->data);
    job_require(job, tree_remove(scratch->home), "remove", scratch->home);
}

/* --- Room */

static uint64_t count_free_bytes(const struct scratch *scratch)
{
    struct names devices = {0};
    uint64_t bytes = 0;
    for (size_t i = 0; i < scratch->disks.n; i++) {
        bytes += places_count_free_bytes(scratch->disks.list[i], &devices);
    }
    names_release(&devices);
    return bytes;
}

static _Noreturn void refuse(struct job *job, const struct scratch *scratch, const char *message)
{
    job_refuse(job,
               PROBLEM(.code = "no_disk_space", .message = message,
                       .hint = scratch->use == SCRATCH_RESTORE
                                   ? "Free some: the present data is kept beside the restored data."
                                   : "Free some, or set backup.scratch_dir in agent.yaml to another disk."));
}

void scratch_require_room(struct job *job, struct scratch *scratch, uint64_t size_bytes)
{
    const uint64_t needed = size_bytes + RESERVE_BYTES;
    /* It replaces the copy that is there, and the leader ends a test restore for it. */
    uint64_t free_bytes = count_free_bytes(scratch);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const bool gives_way = scratch->use != SCRATCH_PROOF || i == SCRATCH_PROOF;
        free_bytes +=
            gives_way
                ? tree_measure(TEXT("%s/%s-%s", scratch->disks.list[0], names[i], job->node)).allocated_bytes
                : 0;
    }
    if (free_bytes < needed) {
        refuse(job, scratch,
               PHRASE("not enough disk space in %s for the backup (%" PRIu64 " MB needed, %" PRIu64
                      " MB free)",
                      scratch->disks.list[0], needed >> 20, free_bytes >> 20));
    }
}

bool scratch_is_short(struct scratch *scratch)
{
    const uint64_t now_ms = clock_now_ms();
    for (size_t i = 0; now_ms - scratch->looked_ms >= LOOK_EVERY_MS && i < scratch->disks.n; i++) {
        struct statvfs disk;
        scratch->is_short |= statvfs(scratch->disks.list[i], &disk) == 0 &&
                             (uint64_t)disk.f_bavail * disk.f_frsize < RESERVE_BYTES / 2;
    }
    scratch->looked_ms = now_ms - scratch->looked_ms >= LOOK_EVERY_MS ? now_ms : scratch->looked_ms;
    return scratch->is_short;
}

void scratch_refuse_for_room(struct job *job, const struct scratch *scratch)
{
    refuse(job, scratch, PHRASE("the restore in %s was stopped before it filled the disk", scratch->home));
}

/* --- Restoring the files */

/* pgBackRest lists them as "  NAME (OID) => LOCATION". Each gets a new directory on its own disk. */
void scratch_map_tablespaces(struct job *job, struct scratch *scratch, const struct plan *plan,
                             struct names *options)
{
    char place[PATH_MAX], *rest = NULL;
    char *text = pgbackrest_read(job, &plan->survey.repository,
                                 ARGUMENTS("info", TEXT("--set=%s", plan->backup->label)));
    const bool stays_home = *job->config->scratch_dir != '\0' && scratch->use != SCRATCH_RESTORE;
    for (char *line = strtok_r(text, "\n", &rest); line != NULL && !stays_home;
         line = strtok_r(NULL, "\n", &rest)) {
        char *arrow = strstr(line, ") => /");
        if (arrow != NULL) {
            *arrow = '\0';
            const unsigned long oid =
                strtoul(strrchr(line, '(') != NULL ? strrchr(line, '(') + 1 : "", NULL, 10);
            (void)places_name(job, TEXT("pg_tblspc/%lu", oid), arrow + strlen(") => "), place);
            names_add(options, TEXT("--tablespace-map=%lu=%s", oid, place));
            names_add(&scratch->disks, places_find_disk(place));
        }
    }
    free(text);
    names_add(options, TEXT("--tablespace-map-all=%s/tablespaces", scratch->home));
}

static bool should_stop(struct job *job, void *data)
{
    (void)job;
    return scratch_is_short(data);
}

static bool on_line(struct job *job, void *data, const char *line)
{
    static char phase[] = "restoring";
    (void)data;
    return pgbackrest_on_line(job, phase, line);
}

void scratch_fill(struct job *job, struct scratch *scratch, const struct plan *plan)
{
    const struct repository *repository = &plan->survey.repository;
    const long processors = sysconf(_SC_NPROCESSORS_ONLN);
    struct names arguments = {0};
    task_progress(job, "restoring", 0);
    scratch_remove(job, scratch);
    options_add(&arguments, ARGUMENTS("restore", TEXT("--pg1-path=%s", scratch->data),
                                      TEXT("--lock-path=%s/lock", scratch->home), /* Restores may overlap. */
                                      TEXT("--set=%s", plan->backup->label),
                                      TEXT("--target-timeline=%" PRIu32, plan->survey.timeline),
                                      "--log-level-console=detail"));
    if (scratch->use != SCRATCH_PROOF &&
        json_object_get(json_object_get(repository->definition, "options"), "process-max") == NULL) {
        names_add(&arguments,
                  TEXT("--process-max=%ld", processors < PROCESSES_MOST ? processors : PROCESSES_MOST));
    }
    scratch_map_tablespaces(job, scratch, plan, &arguments);
    scratch_require_room(job, scratch, plan->backup->size_bytes);
    job_require(job, mkdir(scratch->home, 0700) == 0 && mkdir(scratch->data, 0700) == 0, "create",
                scratch->data);
    struct program program = {
        .has_no_deadline = true, .data = scratch, .on_line = on_line, .should_stop = should_stop};
    pgbackrest_run(
        job, repository, (const char *const *)arguments.list, &program,
        PROBLEM(.code = "backup_damaged",
                .message = PHRASE("could not restore the backup %s", plan->backup->label),
                .hint =
                    "If the repository answers, that backup is damaged. Name an earlier one with "
                    "\"pgregent restore --backup\", and take another with \"pgregent backup now --full\"."));
    names_release(&arguments);
    if (scratch->is_short) {
        scratch_refuse_for_room(job, scratch);
    }
    /* install.c gives them to a node that has lost its own. */
    for (const char *const *name = ARGUMENTS("postgresql.conf", "pg_hba.conf", "pg_ident.conf");
         *name != NULL; name++) {
        const char *path = TEXT("%s/%s", scratch->data, *name);
        job_require(job, rename(path, TEXT("%s/%s", scratch->home, *name)) == 0 || errno == ENOENT, "move",
                    path);
    }
    struct wal wal;
    if (!wal_open(job, scratch->data, &wal)) {
        job_refuse(
            job, PROBLEM(.code = "backup_damaged",
                         .message = PHRASE("cannot read pg_control of the backup %s", plan->backup->label)));
    }
    job_step(job, "scratch.filled");
}

/* --- Its server */

static void run_pg_ctl(struct job *job, const struct scratch *scratch, const char *verb)
{
    char tail[PHRASE_SIZE];
    const char *log = TEXT("%s/server.log", scratch->home);
    struct program program = {.arguments =
                                  ARGUMENTS(TEXT("%s/pg_ctl", job->bin), verb, "--pgdata", scratch->data,
                                            "--log", log, "--silent", "--wait", "--timeout", "86400"),
                              .starts_server = true};
    if (program_run(job, &program) != 0) {
        job_try_later(job, PROBLEM(.code = "restore_failed",
                                   .message = PHRASE("could not %s the restored server", verb),
                                   .detail = last_lines(file_tail(log, tail, sizeof tail), 3)));
    }
}

json_t *scratch_start(struct job *job, const struct scratch *scratch)
{
    struct postmaster postmaster;
    if (!postmaster_read(scratch->data, &postmaster)) {
        aside_configure(job, scratch->data,
                        scratch->use == SCRATCH_PROOF ? SCRATCH_SETTINGS "fsync = off\n" : SCRATCH_SETTINGS);
        run_pg_ctl(job, scratch, "start");
        (void)postmaster_read(scratch->data, &postmaster);
    }
    return json_pack("{s:i, s:s, s:i}", "postmaster", (int)postmaster.pid, "socket_dir",
                     postmaster.socket_dir, "port", (int)postmaster.port);
}

void scratch_stop(struct job *job, const struct scratch *scratch)
{
    struct postmaster postmaster;
    if (postmaster_read(scratch->data, &postmaster)) {
        run_pg_ctl(job, scratch, "stop");
    }
}
