#include "setup/postgres/rpm_servers.h"

#include <stdlib.h>
#include <string.h>

#include "setup/host/system.h"
#include "setup/host/text.h"

#define PGDG_PREFIX "pgsql-"

/* What follows @prefix in the last of @items that begins with it; "" if none does. */
static const char *find_value(char **items, const char *prefix)
{
    const char *value = "";
    for (; *items != NULL; items++) {
        value = starts_with(*items, prefix) ? *items + strlen(prefix) : value;
    }
    return value;
}

bool rpm_server_parse(const char *properties, struct rpm_server *ret_server)
{
    char **lines = text_split(properties, '\n');
    const char *command = find_value(lines, "ExecStart=");
    const char *program = find_value(text_split(command, ' '), "path=");
    const char *directory = find_value(text_split(find_value(lines, "Environment="), ' '), "PGDATA=");
    size_t length = strlen(directory);
    while (length > 0 && directory[length - 1] == '/') {
        length--;
    }
    ret_server->directory = text_printf("%.*s", (int)length, directory);
    ret_server->bin_dir = path_parent(program);
    /* A file could give PGDATA another value, which systemd does not show. */
    return *ret_server->directory == '/' && *find_value(lines, "EnvironmentFiles=") == '\0' &&
           strstr(command, " -D ${PGDATA} ") != NULL &&
           (ends_with(program, "/postgres") || ends_with(program, "/postmaster"));
}

static bool inspect(const char *unit, struct rpm_server *ret_server)
{
    struct account postgres;
    const char *properties = "", *banner = "";
    (void)account_run(
        &root_account,
        ARGUMENTS("systemctl", "show", "--property=ExecStart,Environment,EnvironmentFiles", unit),
        &properties, NULL);
    if (!rpm_server_parse(properties, ret_server) || !account_find("postgres", &postgres) ||
        account_run(&postgres, ARGUMENTS(text_printf("%s/postgres", ret_server->bin_dir), "--version"),
                    &banner, NULL) != ERR_OK) {
        return false;
    }
    ret_server->unit = unit;
    ret_server->version = (int)strtol(banner + strcspn(banner, "0123456789"), NULL, 10);
    return true;
}

static const char *list_units(void)
{
    const char *units = path_exists("/usr/bin/postgres") ? "postgresql\n" : "";
    for (char **name = list_directory("/usr"); name != NULL && *name != NULL; name++) {
        if (starts_with(*name, PGDG_PREFIX)) {
            units = text_printf("%spostgresql-%s\n", units, *name + strlen(PGDG_PREFIX));
        }
    }
    return units;
}

const struct rpm_server *rpm_servers_list(const char *unit)
{
    char **units = text_split(unit != NULL ? unit : list_units(), '\n');
    size_t n_units = 0, n = 0;
    while (units[n_units] != NULL) {
        n_units++;
    }
    struct rpm_server *servers = keep_memory(calloc(n_units + 1, sizeof *servers));
    for (size_t i = 0; i < n_units; i++) {
        n += inspect(units[i], &servers[n]);
    }
    return servers;
}

bool host_has_dnf(void)
{
    return program_find("dnf") != NULL;
}
