#include "setup/survey/prerequisites.h"

#include <errno.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/container.h"
#include "base/setting.h"
#include "cluster/reasons.h"
#include "cluster/server_programs.h"
#include "setup/host/network.h"
#include "setup/invitation/token.h"
#include "setup/pooler/pooler.h"
#include "setup/postgres/data_files.h"
#include "setup/postgres/rpm_servers.h"
#include "setup/postgres/server.h"
#include "setup/survey/kernel.h"

/* --- Programs */

static int report_missing(const char *program, const char *hint, struct error *err)
{
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = "program_missing",
                                .message = text_printf("%s is not installed, and pgregent needs it", program),
                                .hint = hint));
}

static int check_server_programs(const struct setup *setup, struct error *err)
{
    char hint[PHRASE_SIZE];
    const char *missing = programs_find_missing(setup->host.bin_dir), *output = "";
    if (missing != NULL) {
        return report_missing(server_program(setup, missing),
                              programs_advise(setup->host.bin_dir, missing, hint), err);
    }
    return account_run(&setup->postgres, ARGUMENTS(server_program(setup, "postgres"), "--version"), &output,
                       NULL) == ERR_OK
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "program_missing",
                             .message =
                                 text_printf("%s does not run for the user %s: %.200s",
                                             server_program(setup, "postgres"), setup->postgres.name, output),
                             .hint = "If it needs LD_LIBRARY_PATH, register that directory with ldconfig."));
}

/* Where the hook looks for it. */
static bool has_psql(const struct setup *setup)
{
    char hint[PHRASE_SIZE];
    return program_find("psql") != NULL || (programs_advise(setup->host.bin_dir, "psql", hint) != NULL &&
                                            program_find(server_program(setup, "psql")) != NULL);
}

static int check_other_programs(const struct setup *setup, struct error *err)
{
    const bool has_hook = setup->host.pooler != POOLER_NONE;
    const struct {
        const char *program, *package;
        bool is_needed;
    } programs[] = {{"/usr/bin/setpriv", "util-linux", true},
                    {"mountpoint", "util-linux", *setup->host.aside != '\0'},
                    {"bash", "bash", has_hook},
                    {"awk", "gawk", has_hook},
                    {"flock", "util-linux", has_hook},
                    {"timeout", "coreutils", has_hook}};
    for (size_t i = 0; i < sizeof programs / sizeof programs[0]; i++) {
        if (programs[i].is_needed && program_find(programs[i].program) == NULL) {
            return report_missing(programs[i].program,
                                  text_printf("Install the package %s.", programs[i].package), err);
        }
    }
    return !has_hook || has_psql(setup)
               ? ERR_OK
               : report_missing("psql",
                                host_has_dnf() ? "Install the package postgresql."
                                               : "Install the package postgresql-client.",
                                err);
}

int prerequisites_check_libraries(const struct setup *setup, const char *name, const char *list,
                                  const char *search_path, struct error *err)
{
    char libdir[PATH_MAX];
    if (*programs_find_libdir(setup->host.bin_dir, libdir) == '\0') {
        return ERR_OK;
    }
    struct names libraries = {0};
    int rv = ERR_OK;
    setting_split_list(list, &libraries);
    for (size_t i = 0; rv == ERR_OK && i < libraries.n; i++) {
        const char *library = libraries.list[i];
        if (!programs_have_library(libdir, *search_path == '\0' ? "$libdir" : search_path, library)) {
            rv = error_report(
                err, ERR_REFUSED,
                PROBLEM(.code = REASON_SERVER_WOULD_NOT_START,
                        .message = text_printf("the library %.100s of %s is not installed on this host",
                                               library, name),
                        .hint = "Install its package."));
        }
    }
    names_release(&libraries);
    return rv;
}

/* The restart also puts into effect what the operator has changed since the last one. */
static int check_restart(const struct setup *setup, struct error *err)
{
    if (setup->host.fate != DATA_KEPT || *setup->host.restart == '\0') {
        return ERR_OK;
    }
    struct session session = session_open(setup, "postgres", err);
    const char *list =
        session_run(&session, "SELECT setting FROM pg_file_settings"
                              " WHERE lower(name) = 'shared_preload_libraries' ORDER BY seqno DESC");
    const char *search_path = session_setting(&session, "dynamic_library_path");
    int rv = session_close(&session);
    return rv == ERR_OK
               ? prerequisites_check_libraries(setup, "shared_preload_libraries", list, search_path, err)
               : rv;
}

/* --- Ports */

static int check_ports(const struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    const char *address = setup->bundle.address, *any = strchr(address, ':') == NULL ? "0.0.0.0" : "::";
    const struct {
        const char *user, *address;
        int port;
        bool is_needed;
    } ports[] = {
        {"pgregentd", address, PEER_PORT, host->is_controller},
        {"pgregentd", address, API_PORT, host->is_controller},
        {"pgregent-agent", any, AGENT_PORT, !host->is_witness},
        {"pgregent-agent", any, HEALTH_PORT, !host->is_witness && !setup->wishes.is_forced},
        {"pgregent-invite", address, TOKEN_PORT, host->is_founder},
        {"PgBouncer", any, pooler_port(),
         host->pooler == POOLER_NEW && SYSTEMCTL(NULL, "is-active", "pgbouncer") != ERR_OK},
    };
    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++) {
        int fd = ports[i].is_needed ? network_listen(ports[i].address, ports[i].port) : -1;
        if (!close_keeping_errno(fd, fd >= 0) && ports[i].is_needed && errno == EADDRINUSE) {
            return error_report(
                err, ERR_REFUSED,
                PROBLEM(.code = "port_in_use",
                        .message = text_printf("another program listens on port %d, which %s needs",
                                               ports[i].port, ports[i].user),
                        .hint = text_printf(
                            "Find it with \"ss -ltnp sport = :%d\", and stop it.%s", ports[i].port,
                            ports[i].port == HEALTH_PORT
                                ? " With --force, the agent answers no health checks until the port is free."
                                : "")));
        }
    }
    return ERR_OK;
}

/* --- SELinux */

/* "postgresql_db_t"; "" without a label. A directory that is yet to be made inherits that of its parent. */
static const char *find_type(const char *path)
{
    char label[256] = "";
    while (getxattr(path, "security.selinux", label, sizeof label - 1) < 0 && errno == ENOENT &&
           strcmp(path, "/") != 0) {
        path = path_parent(path);
    }
    char **part = text_split(label, ':');
    return part[0] != NULL && part[1] != NULL && part[2] != NULL ? part[2] : "";
}

static int report_label(struct setup *setup, const char *path, const char *wanted, struct error *err)
{
    const char *remedy = text_printf(
        "Run \"semanage fcontext -a -t %s '%.150s(/.*)?'\" and \"restorecon -R\" on it.", wanted, path);
    struct problem problem =
        PROBLEM(.code = "selinux_label_wrong",
                .message =
                    text_printf("SELinux labels %.200s as %s, so the unit %s could not start PostgreSQL",
                                path, find_type(path), setup->host.service),
                .hint = text_printf("%s If your policy allows it, pass --force.", remedy));
    if (!setup->wishes.is_forced) {
        return error_report(err, ERR_REFUSED, problem);
    }
    problem.message = text_printf("%s.", problem.message);
    problem.hint = remedy;
    plan_warn(setup, problem);
    return ERR_OK;
}

/* A server that was started by hand or by Patroni may be unconfined. Its start by systemd confines it. */
static int check_labels(struct setup *setup, struct error *err)
{
    const char *mode = "", *program = find_type(server_program(setup, "postgres"));
    (void)account_run(&root_account, ARGUMENTS("getenforce"), &mode, NULL);
    if (strcmp(mode, "Enforcing") != 0 || server_is_in_service(setup)) {
        return ERR_OK;
    }
    if (text_lists("user_home_t,admin_home_t,user_tmp_t,default_t,var_t", program)) {
        return report_label(setup, setup->host.bin_dir, "bin_t", err);
    }
    int rv = ERR_OK;
    for (const char **place = data_files_list_places(setup);
         rv == ERR_OK && strcmp(program, "postgresql_exec_t") == 0 && *place != NULL; place++) {
        const char *type = find_type(*place);
        if (*type != '\0' && !starts_with(type, "postgresql_")) {
            rv = report_label(setup, *place, "postgresql_db_t", err);
        }
    }
    return rv;
}

int prerequisites_check(struct setup *setup, struct error *err)
{
    server_warn_of_release(setup);
    if (container_is_here()) {
        return ERR_OK;
    }
    int rv = check_ports(setup, err);
    if (rv != ERR_OK || setup->host.is_witness) {
        return rv;
    }
    rv = check_server_programs(setup, err);
    rv = rv == ERR_OK ? check_other_programs(setup, err) : rv;
    rv = rv == ERR_OK ? check_restart(setup, err) : rv;
    rv = rv == ERR_OK ? check_labels(setup, err) : rv;
    if (rv == ERR_OK) {
        kernel_survey(setup);
        data_files_warn(setup);
    }
    return rv;
}
