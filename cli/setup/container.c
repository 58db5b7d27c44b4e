/* container: what `init` and `join` are to a host, without an operator. It runs as long as the container does.
 *
 * One process answers the peers throughout. Another makes an attempt to bring this container into service, and is
 * repeated until that succeeds. Each attempt begins with what is on the volume, so it may be killed at any point. */
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/setup/rotation.h"

#define FINISHED "invitation" /* In setup->done, as after `init` and `join`. */

enum { RETRY_US = 500000, BACKOFF_MOST_S = 256 };

/* --- An empty volume */

static int prepare_founder(const struct container *container, struct setup *setup, struct error *err)
{
    struct bundle *bundle = &setup->bundle;
    say("all peers are empty, so %s founds cluster %s\n", container->name, container->cluster);
    bundle->name = container->name;
    bundle->address = container->address;
    bundle->cluster = container->cluster;
    bundle->networks = CONTAINER_NETWORKS;
    setup->host.is_founder = setup->host.is_controller = true;
    int rv = container_create_server(setup, err);
    rv = rv == ERR_OK ? survey_founder(setup, err) : rv;
    rv = rv == ERR_OK ? setup_save(setup, err) : rv;
    return rv == ERR_OK ? container_keep_server(err) : rv;
}

static int hold_back(const char *code, const char *name, const char *message, const char *hint,
                     struct error *err)
{
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = code, .subject = name, .message = message, .hint = hint));
}

static int check_predecessor(const json_t *cluster, const char *name, struct error *err)
{
    const json_t *node = find_named(cluster, "nodes", name);
    if (is_set(node, "reachable") || is_set(node, "streaming") ||
        controller_is_up(find_named(cluster, "controllers", name))) {
        return hold_back("name_taken", name,
                         PHRASE("this volume is empty, and the former %s still answers", name),
                         "If another container has this name, stop one of the two.", err);
    }
    if (strcmp(text_of(cluster, "primary"), name) == 0) {
        return hold_back(
            "node_is_primary", name,
            PHRASE("this volume is empty, and the former %s is the primary until a failover", name),
            "If none comes, run \"pgregent explain\" in another container.", err);
    }
    if (!primary_is_up(cluster) || !json_is_null(json_object_get(cluster, "pause"))) {
        return hold_back(
            "node_needed", name,
            PHRASE("this volume is empty, and the cluster may need the data of the former %s, since "
                   "it is paused or has no working primary",
                   name),
            "Run \"pgregent explain\" in another container.", err);
    }
    return ERR_OK;
}

/* Nothing runs here before the member of this name is gone, so the controllers never take the one for the other. */
static int remove_predecessor(struct cli *cli, const struct bundle *bundle, const json_t *cluster,
                              struct error *err)
{
    const char *name = bundle->name;
    int rv = check_predecessor(cluster, name, err);
    if (rv == ERR_OK && find_named(cluster, "nodes", name) != NULL) {
        say("removing the former node %s, as soon as no commit needs it\n", name);
        rv = api_remove_node(cli, bundle, err);
    }
    if (rv == ERR_OK && find_named(cluster, "controllers", name) != NULL) {
        say("removing the former controller %s\n", name);
        rv = api_ask(cli, text_printf("/v1/controllers/%s/remove", name), "", NULL, err);
    }
    return rv == ERR_OK ? api_revoke(cli, name, err) : rv;
}

static int prepare_joiner(struct cli *cli, const struct container *container, const json_t *members,
                          struct setup *setup, struct error *err)
{
    json_t *cluster;
    int rv = container_fetch_bundle(container, members, &setup->bundle, err);
    if (rv != ERR_OK) {
        return rv;
    }
    use_credentials(cli, setup);
    rv = api_read(cli, text_printf("/v1/clusters/%s", container->cluster), &cluster, err);
    if (rv == ERR_OK && (find_named(cluster, "nodes", container->name) != NULL ||
                         find_named(cluster, "controllers", container->name) != NULL)) {
        rv = remove_predecessor(cli, &setup->bundle, cluster, err);
        /* The first bundle has been revoked with the name. */
        rv = rv == ERR_OK ? container_fetch_bundle(container, members, &setup->bundle, err) : rv;
    }
    cli->options[OPTION_WITH_CONTROLLER] = "";
    rv = rv == ERR_OK ? survey_invited(cli, setup, err) : rv;
    if (rv == ERR_OK) {
        say("%s joins cluster %s as a new member\n", container->name, container->cluster);
    }
    return rv;
}

static int prepare_empty(struct cli *cli, const struct container *container, struct setup *setup,
                         struct error *err)
{
    json_t *members = NULL;
    int rv = container_discard_server(err);
    rv = rv == ERR_OK ? container_choose(container, container_ask_peers(container), &members, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    return json_array_size(members) == 0 ? prepare_founder(container, setup, err)
                                         : prepare_joiner(cli, container, members, setup, err);
}

/* --- An attempt */

static int resume(struct cli *cli, struct setup *setup, struct error *err)
{
    json_t *cluster;
    use_credentials(cli, setup);
    setup->primary_host = setup->bundle.address;
    setup->primary_port = setup->host.port;
    return setup->host.is_founder ? ERR_OK : find_primary(cli, setup, &cluster, err);
}

static int complete(struct cli *cli, const struct container *container, struct setup *setup,
                    struct error *err)
{
    int rv = ERR_OK;
    if (setup->host.is_founder && container->application != NULL &&
        !setup_has_done(setup, application_step.name)) {
        setup->wishes.application = container->application;
        rv = container_read_password(container, &setup->wishes.application_password, err);
    }
    (void)file_put(CONTAINER_WAITING, "the set-up is under way\n", 0, 0, 0644, NULL);
    use_credentials(cli, setup);
    rv = rv == ERR_OK ? run_unattended(setup, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    (void)json_object_set_new(setup->done, FINISHED, json_true());
    return setup_save(setup, err);
}

/* The command line can then be used here while this container's controller is down. */
static int list_controllers(const struct container *container, struct error *err)
{
    const char *list = host_and_port(container->address, API_PORT);
    for (char **peer = text_split(container->peers, ','); *peer != NULL; peer++) {
        if (strcmp(*peer, container->address) != 0) {
            list = text_printf("%s,%s", list, host_and_port(*peer, API_PORT));
        }
    }
    const char *text = credentials_cli_settings(list);
    return strcmp(file_text(CLI_FILE), text) == 0 ? ERR_OK : file_put(CLI_FILE, text, 0, 0, 0600, err);
}

static int enter_service(struct cli *cli, const struct container *container, struct setup *setup,
                         struct error *err)
{
    int rv = setup_load(setup, err);
    if (rv == ERR_NOT_FOUND) {
        rv = prepare_empty(cli, container, setup, err);
    } else if (rv == ERR_OK) {
        rv = container_start(setup, err);
        rv = rv == ERR_OK && !setup_has_done(setup, FINISHED) ? resume(cli, setup, err) : rv;
    }
    rv = rv == ERR_OK && !setup_has_done(setup, FINISHED) ? complete(cli, container, setup, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    if (plan_step(setup, &policy_step)) { /* The volume of an earlier release works without it too. */
        (void)setup_run_step(setup, &policy_step, NULL);
    }
    (void)renew_container(cli, container);   /* A new member's certificate gets its declared names. */
    (void)list_controllers(container, NULL); /* The disk may be full. */
    (void)unlink(CONTAINER_WAITING);
    return file_put(CONTAINER_READY, "", 0, 0, 0644, err);
}

/* Logs each reason once. */
static void note_obstacle(const struct error *err)
{
    const char *line = text_printf("%.*s\n", (int)strcspn(err->message, "\n"), err->message);
    if (strcmp(file_text(CONTAINER_WAITING), line) != 0) {
        say_problem(stderr, "waiting", error_problem(err));
        (void)file_put(CONTAINER_WAITING, line, 0, 0, 0644, NULL);
    }
}

/* EXIT_REFUSED: it waits for the peers. EXIT_FAILED: a step has failed. EXIT_USAGE: the container must end. */
static int attempt(struct cli *cli, const struct container *container)
{
    struct setup setup;
    struct error err = {0};
    setup_init(&setup);
    setup.data = cli;
    setup.wishes.data_dir = CONTAINER_DATA_DIR;
    if (enter_service(cli, container, &setup, &err) != ERR_OK) {
        note_obstacle(&err);
        return json_array_size(setup.plan) > 0 || setup.host.is_founder ? EXIT_FAILED : EXIT_REFUSED;
    }
    say("%s of cluster %s is set up and started\n", container->name, container->cluster);
    /* Last, because a silent peer must not delay the start. */
    return container_check_origin(container, bundle_first_identifier(&setup.bundle),
                                  container_ask_peers(container), &err) == ERR_OK
               ? EXIT_DONE
               : setup_complain(&err);
}

/* --- The command */

/* The child ends with this process, and its memory is its own. -1 on failure. */
static pid_t spawn(int (*run)(struct cli *, const struct container *), struct cli *cli,
                   const struct container *container)
{
    pid_t parent = getpid(), child = fork();
    if (child == 0) {
        _exit(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent ? run(cli, container)
                                                                           : EXIT_FAILED);
    }
    return child;
}

static int await_exit_code(pid_t child)
{
    int status;
    return child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status) ? WEXITSTATUS(status)
                                                                                 : EXIT_FAILED;
}

/* A step is repeated ever more slowly, because a copy that fails loads the primary. */
static int make_attempts(struct cli *cli, const struct container *container, pid_t server)
{
    unsigned backoff_s = 1;
    while (server > 0 && waitpid(server, NULL, WNOHANG) == 0) {
        int exit_code = await_exit_code(spawn(attempt, cli, container));
        if (exit_code == EXIT_DONE || exit_code == EXIT_USAGE) {
            return exit_code;
        }
        if (exit_code == EXIT_REFUSED) {
            (void)usleep(RETRY_US);
        } else {
            (void)sleep(backoff_s);
            backoff_s *= backoff_s < BACKOFF_MOST_S ? 2 : 1;
        }
    }
    return EXIT_FAILED;
}

static int keep_renewing(struct cli *cli, const struct container *container)
{
    while (sleep(ROTATION_CHECK_S) == 0) {
        (void)await_exit_code(spawn(renew_container, cli, container));
    }
    return EXIT_FAILED;
}

static int check_container(struct container *ret_container, struct error *err)
{
    const char *password;
    int rv = container_read(ret_container, err);
    rv = rv == ERR_OK ? container_open_volume(ret_container, err) : rv;
    bool may_found = rv == ERR_OK && container_is_first(ret_container) && !path_exists(STATE_FILE);
    return may_found && ret_container->application != NULL
               ? container_read_password(ret_container, &password, err)
               : rv;
}

int run_container(struct cli *cli)
{
    struct container container;
    struct error err = {0};
    if (!container_is_here()) {
        return complain_of(EXIT_REFUSED,
                           PROBLEM(.code = "host_unsupported",
                                   .message = "this is no container of pgregent's image",
                                   .hint = "On a host, run \"pgregent init\" or \"pgregent join\"."));
    }
    if (check_container(&container, &err) != ERR_OK) {
        return complain_of(EXIT_USAGE, error_problem(&err));
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    (void)await_exit_code(spawn(renew_container, cli, &container)); /* Before a service reads them. */
    (void)spawn(keep_renewing, cli, &container);
    pid_t server = spawn(container_serve, cli, &container);
    int exit_code = path_exists(CONTAINER_READY) ? EXIT_DONE : make_attempts(cli, &container, server);
    return exit_code == EXIT_DONE ? await_exit_code(server) : exit_code;
}
