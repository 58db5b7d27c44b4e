/* The volume of a container: what the packages would have put on a host, and what systemd would start from it. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "setup/container/container.h"
#include "setup/host/install_paths.h"
#include "setup/pooler/pooler.h"
#include "setup/postgres/server.h"

#define RELEASES_DIR "/usr/lib/postgresql"
/* From before initdb until the decisions are saved. Without it, no data directory is ever removed. */
#define FOUNDING_FILE CONTAINER_VOLUME "/founding"

/* A name may stand for another container soon after its own has stopped. */
#define FIRST_POOLER_INI                                                                                     \
    "[databases]\n\n[pgbouncer]\nlisten_port = 6432\nunix_socket_dir = /run/postgresql\n"                    \
    "auth_file = " POOLER_USERS "\ndns_max_ttl = 1\ndns_nxdomain_ttl = 1\n"                                  \
    "log_connections = 0\nlog_disconnections = 0\nlog_stats = 0\n"

static int refuse(const char *message, const char *hint, struct error *err)
{
    return error_report(err, ERR_INVALID,
                        PROBLEM(.code = "volume_refused", .message = message, .hint = hint));
}

static int check_owner(const struct container *container, const struct setup *saved, struct error *err)
{
    const struct bundle *bundle = &saved->bundle;
    if (strcmp(bundle->address, container->address) != 0 ||
        strcmp(bundle->cluster, container->cluster) != 0) {
        return refuse(
            text_printf("this volume belongs to %s of cluster %s, but the container is %s of cluster %s",
                        bundle->address, bundle->cluster, container->address, container->cluster),
            "Give the container its own volume, or an empty one.", err);
    }
    return path_exists(server_program(saved, "postgres"))
               ? ERR_OK
               : refuse(
                     text_printf("this volume is for PostgreSQL %d, which the image lacks", bundle->version),
                     "Use an image of that major release.", err);
}

static int check_empty(struct error *err)
{
    struct setup setup = {.host.data_dir = CONTAINER_DATA_DIR, .postgres = root_account};
    bool has_data = server_has_data(&setup) && !path_exists(FOUNDING_FILE);
    return !has_data && survey_is_bare(NULL) == ERR_OK
               ? ERR_OK
               : refuse(
                     "this volume is not empty, but lacks " STATE_FILE,
                     "Give the container an empty volume. Keep this one until you know that you do not need it.",
                     err);
}

static int make_layout(const struct account *user, struct error *err)
{
    static const char *const directories[] = {"etc", "pgbouncer", "agent"}; /* The image has links to them. */
    int rv = ERR_OK;
    for (size_t i = 0; i < sizeof directories / sizeof directories[0] && rv == ERR_OK; i++) {
        rv = directory_make_for(user, text_printf(CONTAINER_VOLUME "/%s", directories[i]), err);
    }
    if (rv == ERR_OK && !path_exists(POOLER_INI)) {
        rv = file_put(POOLER_USERS, "", user->uid, user->gid, 0600, err);
        rv = rv == ERR_OK ? file_put(POOLER_INI, FIRST_POOLER_INI, user->uid, user->gid, 0600, err) : rv;
    }
    return rv;
}

int container_open_volume(const struct container *container, struct error *err)
{
    struct setup saved;
    struct account user;
    if (!account_find("postgres", &user) || user.uid != geteuid()) {
        return error_report(err, ERR_INVALID,
                            PROBLEM(.code = "container_misconfigured",
                                    .message = "the container must run as its user postgres",
                                    .hint = "Do not give it another user."));
    }
    setup_init(&saved);
    int rv = setup_load(&saved, err);
    if (rv != ERR_NOT_FOUND) {
        rv = rv == ERR_OK ? check_owner(container, &saved, err) : rv;
        return rv == ERR_OK ? container_keep_server(err) : rv;
    }
    rv = check_empty(err);
    return rv == ERR_OK ? make_layout(&user, err) : rv;
}

/* --- The first server */

static int locate_first_server(struct setup *setup, struct error *err)
{
    long newest = 0;
    for (char **name = list_directory(RELEASES_DIR); name != NULL && *name != NULL; name++) {
        long release = strtol(*name, NULL, 10);
        if (release > newest && path_exists(text_printf(RELEASES_DIR "/%ld/bin/initdb", release))) {
            newest = release;
        }
    }
    setup->wishes.data_dir = CONTAINER_DATA_DIR;
    return newest > 0 ? server_locate(setup, (int)newest, err)
                      : error_report(err, ERR_REFUSED,
                                     PROBLEM(.code = "program_missing",
                                             .message = "the image has no PostgreSQL in " RELEASES_DIR));
}

int container_create_server(struct setup *setup, struct error *err)
{
    int rv = locate_first_server(setup, err);
    const struct account *user = &setup->postgres;
    rv = rv == ERR_OK ? file_put(FOUNDING_FILE, "", user->uid, user->gid, 0600, err) : rv;
    rv = rv == ERR_OK ? account_run(user,
                                    ARGUMENTS(server_program(setup, "initdb"), "--pgdata",
                                              setup->host.data_dir, "--locale=C.UTF-8", "--data-checksums",
                                              "--auth-local=peer", "--auth-host=scram-sha-256"),
                                    NULL, err)
                      : rv;
    return rv == ERR_OK ? server_launch(setup, err) : rv;
}

int container_keep_server(struct error *err)
{
    return unlink(FOUNDING_FILE) == 0 ? directory_sync(CONTAINER_VOLUME, err)
           : errno == ENOENT          ? ERR_OK
                                      : path_error(err, "remove", FOUNDING_FILE);
}

int container_discard_server(struct error *err)
{
    struct setup setup;
    if (!path_exists(FOUNDING_FILE)) {
        return ERR_OK;
    }
    setup_init(&setup);
    int rv = locate_first_server(&setup, err);
    rv = rv == ERR_OK ? server_stop(&setup, err) : rv;
    rv = rv == ERR_OK ? data_remove_as(&setup.postgres, setup.host.data_dir, setup.host.data_dir, err) : rv;
    return rv == ERR_OK ? container_keep_server(err) : rv;
}

/* --- A start of the container */

/* The other services do not wait for a long recovery, which may need them. */
static bool start_server(const struct setup *setup)
{
    if (!server_is_running(setup)) {
        (void)account_run(&setup->postgres, ARGUMENTS(PGREGENT_SBINDIR "/pgregent-agent", "--before-start"),
                          NULL, NULL);
        /* Its exit code proves nothing: in PostgreSQL 18 it is 0 if a standby that was shut down does not start. */
        (void)PG_CTL(setup, NULL, "start", "--timeout=3", "-D", setup->host.data_dir, "-l",
                     CONTAINER_SERVER_LOG);
    }
    return server_is_running(setup);
}

int container_start(const struct setup *setup, struct error *err)
{
    const struct {
        const struct step *step;
        const char *service;
    } services[] = {
        {&agent_step, "pgregent-agent"}, {&controller_step, "pgregentd"}, {&pooler_step, "pgbouncer"}};
    bool has_server = setup->host.is_founder || setup_has_done(setup, STEP_RESTART);
    int rv =
        !has_server || start_server(setup) ? ERR_OK : file_put(CONTAINER_START_FAILED, "", 0, 0, 0644, err);
    for (size_t i = 0; i < sizeof services / sizeof services[0] && rv == ERR_OK; i++) {
        rv = setup_has_done(setup, services[i].step->name) ? SYSTEMCTL(err, "start", services[i].service)
                                                           : ERR_OK;
    }
    return rv;
}
