/* The state of `pgregent leave`, and its steps for pgregent's own services and files. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/certificates.h"
#include "base/clock.h"
#include "cluster/nocancel.h"
#include "cluster/repository.h"
#include "setup/leave/leave.h"
#include "setup/pooler/pooler.h"
#include "setup/postgres/permission.h"
#include "setup/postgres/server.h"
#include "setup/postgres/server_unit.h"

#define UNIT_DIR  "/etc/systemd/system"
#define AGENT_RUN "/run/pgregent-agent"

enum { WORKER_WAIT_MS = 30000, POLL_US = 100000 };

/* --- The state */

/* After a purge, an operator may have removed ETC_DIR. The blocks in the other files are still there. */
static int load_from_traces(struct leave *leave, struct error *err)
{
    struct setup *setup = &leave->setup;
    const char *text = "";
    char name[256] = "";
    if (server_locate(setup, 0, NULL) == ERR_OK) {
        text = file_text_as(&setup->postgres, setup->host.config_file);
    }
    if (strstr(text, "# BEGIN pgregent settings\n") == NULL && !path_exists(LEAVE_FILE)) {
        return error_report(
            err, ERR_NOT_FOUND,
            PROBLEM(.code = "host_not_set_up",
                    .message = "this host was not set up by \"pgregent init\" or \"pgregent join\""));
    }
    if (*text == '\0') {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "server_not_found", .message = "could not find the server",
                                    .hint = "Name it with --data-dir."));
    }
    (void)gethostname(name, sizeof name - 1);
    text = file_text(POOLER_INI);
    setup->bundle = (struct bundle){.name = text_printf("%s", name),
                                    .address = "127.0.0.1",
                                    .cluster = "(unknown)",
                                    .endpoints = "",
                                    .networks = "",
                                    .client_method = "scram-sha-256"};
    setup->host.fate = DATA_MISSING; /* So that settings which may be the cluster's stay. */
    setup->host.pooler = strstr(text, POOLER_ROUTES) == NULL           ? POOLER_NONE
                         : strstr(text, TLS_DIR "/server.crt") != NULL ? POOLER_NEW
                                                                       : POOLER_OWN;
    return ERR_OK;
}

int leave_load(struct leave *leave, bool *ret_is_begun, struct error *err)
{
    const char *text;
    int rv = setup_load(&leave->setup, err);
    leave->has_state = rv == ERR_OK;
    rv = rv == ERR_NOT_FOUND ? load_from_traces(leave, err) : rv;
    if (rv == ERR_OK && !leave->setup.host.is_witness && server_unit_is_unused(&leave->setup)) {
        leave->has_unused_unit = leave->has_state;
        leave->setup.host.service = "";
    }
    *ret_is_begun = rv == ERR_OK && file_get(LEAVE_FILE, &text, NULL) == ERR_OK;
    if (*ret_is_begun) {
        json_t *state = keep_json(json_loads(text, 0, NULL));
        int outcome, pooler;
        if (json_unpack(state, "{s:i, s:i}", "outcome", &outcome, "pooler", &pooler) != 0 ||
            outcome < OUTCOME_UNTOUCHED || outcome > OUTCOME_DEMOTED) {
            return error_report(err, ERR_REFUSED,
                                PROBLEM(.code = "setup_state_damaged", .message = LEAVE_FILE " is damaged",
                                        .hint = "Remove it."));
        }
        leave->outcome = (enum outcome)outcome;
        leave->setup.host.pooler = pooler;
    }
    return rv;
}

int leave_save(const struct leave *leave, struct error *err)
{
    int rv = path_exists(ETC_DIR) ? ERR_OK : directory_make(ETC_DIR, 0, 0, 0755, err);
    return rv == ERR_OK ? file_put(LEAVE_FILE,
                                   text_printf("{\"outcome\": %d, \"pooler\": %d}\n", (int)leave->outcome,
                                               leave->setup.host.pooler),
                                   0, 0, 0600, err)
                        : rv;
}

int leave_copy_certificate(const struct leave *leave, const char *stem, struct error *err)
{
    const struct account *postgres = &leave->setup.postgres;
    const char *source = TLS_DIR, *text;
    int rv = ERR_OK;
    if (!path_exists(TLS_DIR "/server.key")) { /* Clients that only require TLS accept any. */
        source = ETC_DIR "/replacement";
        rv = certificates_make_ca(source, NULL, err);
        rv = rv == ERR_OK ? certificates_issue(source, "server", NULL, TLS_ROLE_NONE, err) : rv;
    }
    for (char **suffix = text_split("crt,key", ','); rv == ERR_OK && *suffix != NULL; suffix++) {
        const char *path = text_printf("%s.%s", stem, *suffix);
        rv = file_get(text_printf("%s/server.%s", source, *suffix), &text, err);
        rv = rv == ERR_OK ? file_put(path, text, postgres->uid, postgres->gid, 0600, err) : rv;
    }
    return rv;
}

/* --- The services */

static bool plan_services(struct leave *leave)
{
    plan_add(&leave->setup, "Stop and disable pgregent's services, and remove its drop-ins for systemd%s.",
             leave->setup.host.is_witness ? ""
             : path_exists(SUDO_RULE)     ? " and its sudo rule"
                                          : " and its polkit rule");
    if (!leave->setup.host.is_witness && server_unit_is_own(&leave->setup)) {
        plan_add(&leave->setup, "Keep the unit %s, which runs PostgreSQL and starts it at boot.",
                 leave->setup.host.service);
    }
    if (leave->outcome == OUTCOME_ALONE && leave->setup.bundle.vip != NULL) {
        plan_warn(
            &leave->setup,
            PROBLEM(.code = "vip_ends",
                    .message = text_printf("The virtual address %s goes away.", leave->setup.bundle.vip),
                    .hint =
                        "Point its clients at this host, or add it to this host's network configuration afterwards."));
    }
    return true;
}

static int stop_service(const char *unit, struct error *err)
{
    const char *state = unit_property(unit, "ActiveState");
    int rv = strcmp(state, "inactive") == 0 ? ERR_OK : SYSTEMCTL(err, "stop", unit);
    (void)SYSTEMCTL(NULL, "reset-failed", unit);
    return rv == ERR_OK && SYSTEMCTL(NULL, "is-enabled", unit) == ERR_OK &&
                   strcmp(unit, "pgregent-invite") != 0
               ? SYSTEMCTL(err, "disable", unit)
               : rv;
}

/* The pid of a process that carries out a request for the agent; NULL if there is none. */
static const char *find_worker(void)
{
    for (char **pid = list_directory("/proc"); pid != NULL && *pid != NULL; pid++) {
        if (strtol(*pid, NULL, 10) > 0 &&
            strcmp(file_text(text_printf("/proc/%s/comm", *pid)), "pgregent-worker\n") == 0 &&
            strstr(file_text(text_printf("/proc/%s/cgroup", *pid)), "/pgregent-agent.service") != NULL) {
            return *pid;
        }
    }
    return NULL;
}

/* A worker outlives the agent, and may still replace the data or start the server. */
static int await_workers(struct error *err)
{
    const char *pid;
    for (uint64_t start_ms = clock_now_ms(); (pid = find_worker()) != NULL; (void)usleep(POLL_US)) {
        if (clock_now_ms() - start_ms > WORKER_WAIT_MS) {
            return error_report(err, ERR_TIMEOUT,
                                PROBLEM(.code = "agent_busy",
                                        .message = "a worker of the agent is still repairing this node",
                                        .detail = text_printf("It is process %s.", pid)));
        }
    }
    return ERR_OK;
}

/* The drop-ins go first: they would wait for the agent. */
static int run_services(struct leave *leave, struct error *err)
{
    static const char *const units[] = {"pgregent-invite", "pgregent-rotation", "pgregent-vip", "pgregentd",
                                        "pgregent-agent"};
    int rv = file_remove(POLKIT_RULE, err);
    rv = rv == ERR_OK ? file_remove(SUDO_RULE, err) : rv;
    rv = rv == ERR_OK && leave->has_unused_unit ? file_remove(server_unit_path(&leave->setup), err) : rv;
    if (leave->setup.host.is_witness) { /* Only a drop-in ties it to the controller. */
        (void)SYSTEMCTL(NULL, "stop", "pgregent-certificates.socket");
    }
    for (char **name = list_directory(UNIT_DIR); rv == ERR_OK && name != NULL && *name != NULL; name++) {
        const char *path = text_printf(UNIT_DIR "/%s/pgregent.conf", *name);
        if (starts_with(file_text(path), "# Written by pgregent")) {
            rv = drop_in_remove(path, err);
        }
    }
    rv = rv == ERR_OK ? SYSTEMCTL(err, "daemon-reload") : rv;
    for (size_t i = 0; rv == ERR_OK && i < sizeof units / sizeof units[0]; i++) {
        rv = stop_service(units[i], err);
    }
    return rv == ERR_OK ? await_workers(err) : rv;
}

const struct leave_step leave_services_step = {"services", plan_services, run_services};

/* --- The files */

static bool plan_files(struct leave *leave)
{
    struct setup *setup = &leave->setup;
    const char *target = path_find_free(LEFT_DIR);
    plan_add(setup,
             "Move " ETC_DIR " to %s, and what is in " CONTROLLER_HOME " and " AGENT_HOME
             " to a directory \"left\" in each, except for files that PostgreSQL still uses.",
             target);
    if (leave->outcome != OUTCOME_ALONE && path_exists(CA_DIR "/ca.key")) {
        plan_warn(setup, PROBLEM(.code = "ca_leaves", .message = "This host has the CA.",
                                 .hint = text_printf("No host can join until you move %s/ca to " CA_DIR
                                                     " on one that stays, and run \"pgregent invite\" there.",
                                                     target)));
    }
    return true;
}

/* The directory itself stays: it may be a mount point. The agent's can hold the only copy of discarded commits.
 * archive_command goes on using its pgBackRest configuration, and open sessions their library. */
static int clear_home(const char *home, struct error *err)
{
    struct account owner;
    if (!account_owning(home, &owner)) {
        return ERR_OK;
    }
    act_as(&owner);
    const char *target = path_find_free(text_printf("%s/left", home));
    int rv = ERR_OK;
    for (char **name = list_directory(home); rv == ERR_OK && name != NULL && *name != NULL; name++) {
        const char *path = text_printf("%s/%s", home, *name);
        if (!starts_with(*name, "left") && strcmp(*name, "lost+found") != 0 &&
            !text_lists(PGBACKREST_CONFIG "," NOCANCEL_LIBRARY, *name) &&
            ((mkdir(target, 0700) != 0 && errno != EEXIST) ||
             rename(path, text_printf("%s/%s", target, *name)) != 0)) {
            rv = path_error(err, "move", path);
        }
    }
    rv = rv == ERR_OK ? directory_sync(home, err) : rv;
    act_as(&root_account);
    return rv;
}

static int run_files(struct leave *leave, struct error *err)
{
    (void)leave;
    int rv = clear_home(CONTROLLER_HOME, err);
    rv = rv == ERR_OK ? clear_home(AGENT_HOME, err) : rv;
    rv = rv == ERR_OK ? tree_remove_as(&root_account, AGENT_RUN, err) : rv;
    const char *target = path_find_free(LEFT_DIR);
    if (rv == ERR_OK && (rename(ETC_DIR, target) != 0 || chmod(target, 0700) != 0)) {
        rv = path_error(err, "move", ETC_DIR);
    }
    return rv == ERR_OK ? directory_sync(path_parent(ETC_DIR), err) : rv;
}

const struct leave_step leave_files_step = {"files", plan_files, run_files};
