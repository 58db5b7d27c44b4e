/* The step that ties PostgreSQL's and PgBouncer's systemd units to the agent. It compares what is there with what should
 * be, so it also converts a host that an earlier release has set up. */
#include <string.h>

#include "setup/files/pooler_ini.h"
#include "setup/host/install_paths.h"
#include "setup/pooler/pooler.h"
#include "setup/pooler/user.h"
#include "setup/postgres/server_unit.h"
#include "setup/services/units.h"

#define DROP_IN_NAME "pgregent.conf"
#define AGENT        PGREGENT_SBINDIR "/pgregent-agent"
#define POOLER_LOG   "/run/pgregent-pgbouncer.log"
#define HOOK_COMMAND "command: " PGREGENT_HOOKSDIR "/pgbouncer\n"

/* --- Text */

const char *unit_stop_commands(const char *unit_text)
{
    const char *commands = "";
    bool is_ours = false, is_service = false, continues = false, copies = false;
    for (char **line = text_split(unit_text, '\n'); *line != NULL; line++) {
        const char *text = text_trim(*line), *value = strchr(text, '=');
        size_t length = strlen(text);
        if (continues) {
            commands = copies ? text_printf("%s%s\n", commands, *line) : commands;
        } else if (starts_with(text, "# /")) {
            is_ours = strstr(text, ".d/" DROP_IN_NAME) != NULL;
        } else if (*text == '[') {
            is_service = strcmp(text, "[Service]") == 0;
        } else {
            copies = !is_ours && is_service && value != NULL &&
                     strcmp(text_trim(text_printf("%.*s", (int)(value - text), text)), "ExecStop") == 0;
            value = copies ? text_trim(value + 1) : "";
            /* A switchover has stopped the server already, which pg_ctl takes for an error. */
            const char *prefix = memchr(value, '-', strspn(value, "-@:+!")) == NULL ? "-" : "";
            commands = !copies          ? commands
                       : *value == '\0' ? ""
                                        : text_printf("%sExecStop=%s%s\n", commands, prefix, value);
        }
        continues = length > 0 && text[length - 1] == '\\' && *text != '#' && *text != ';';
    }
    return commands;
}

const char *agent_file_guard_pooler(const char *yaml)
{
    return strstr(text_printf("\n%s", yaml), "\npooler:") != NULL
               ? yaml
               : text_printf("%s\npooler:\n  routes: " POOLER_ROUTES "\n  socket: %s\n  log: " POOLER_LOG
                             "\n",
                             text_trim(yaml), quote_yaml(pooler_socket()));
}

const char *controller_file_guard_hook(const char *yaml)
{
    const char *command = strstr(yaml, "\n    " HOOK_COMMAND);
    if (command == NULL || strstr(yaml, "guarded:") != NULL) {
        return yaml;
    }
    const char *rest = command + strlen("\n    " HOOK_COMMAND);
    return text_printf("%.*s    guarded: true\n%s", (int)(rest - yaml), yaml, rest);
}

/* --- The files */

static const char *drop_in_path(const char *unit)
{
    return text_printf("/etc/systemd/system/%s.service.d/" DROP_IN_NAME, unit);
}

int units_retire(const char *unit, struct error *err)
{
    int rv = drop_in_remove(drop_in_path(unit), err);
    if (rv != ERR_OK) {
        return rv;
    }
    (void)SYSTEMCTL(NULL, "disable", unit); /* It may be gone with its package. */
    return SYSTEMCTL(err, "daemon-reload");
}

/* After a failure, systemd would skip ExecStop= and kill an archiver in the middle of a file. Some releases of the
 * RPMs' unit also restart the server, regardless of a pause or of settings that have to go back. Debian's unit does neither. */
static const char *crash_settings(const char *unit_text)
{
    return strstr(unit_text, "-check-db-dir ") == NULL && strstr(unit_text, SERVER_UNIT_HEADING) == NULL
               ? ""
               : "# The agent restarts a crashed server, and lets its archiver finish the current file.\n"
                 "Restart=no\n"
                 "SuccessExitStatus=SIGKILL\n";
}

/* systemd's default is 90 s, for the switchover and again for the shutdown checkpoint. A longer limit stays. */
static const char *stop_timeout(const char *unit)
{
    const char *limit = unit_property(unit, "TimeoutStopUSec"); /* "1min 30s", "2h" or "infinity" */
    return strpbrk(limit, "hdwy") == NULL || strcmp(limit, "1h") == 0 ? "TimeoutStopSec=1h\n" : "";
}

/* A drop-in can only append commands, so ours repeats those of the unit after its own. */
static const char *server_drop_in(const struct setup *setup)
{
    const char *unit_text = "",
               *agent = text_printf("-+/usr/bin/setpriv --reuid=%s --regid=%u --init-groups " AGENT,
                                    setup->host.owner, (unsigned)setup->postgres.gid);
    (void)account_run(&root_account, ARGUMENTS("systemctl", "cat", setup->host.service), &unit_text, NULL);
    return text_printf("# Written by pgregent init or join, which replace it. See " PGREGENT_DOCDIR
                       "/docs/reference/agent.md.\n"
                       "[Unit]\n"
                       "# At a shutdown, these stay up until the clients have moved away.\n"
                       "After=pgregentd.service pgregent-agent.service pgbouncer.service%s\n\n"
                       "[Service]\n%s"
                       "# A recovery or a checkpoint can take long.\n"
                       "TimeoutStartSec=infinity\n%s"
                       "# PostgreSQL recovers by itself when the kernel kills a backend for lack of memory.\n"
                       "OOMPolicy=continue\n"
                       "ExecStartPre=-+/bin/rm -f /run/pgregent-agent/stop\n"
                       "ExecStartPre=%s --before-start\n"
                       "ExecStop=\n"
                       "ExecStop=%s --before-stop\n%s",
                       setup->bundle.vip == NULL ? "" : " pgregent-vip.service", crash_settings(unit_text),
                       stop_timeout(setup->host.service), agent, agent, unit_stop_commands(unit_text));
}

/* Only exit code 1 keeps PgBouncer from starting, so it still starts once pgregent is removed. Waiting for the route
 * takes three seconds a time, and never reaches the start limit. */
static const char *pooler_drop_in(const struct setup *setup)
{
    return text_printf(
        "# Written by pgregent init or join, which replace it. See " PGREGENT_DOCDIR
        "/docs/reference/agent.md.\n"
        "[Unit]\n"
        "After=pgregent-agent.service\n"
        "StartLimitIntervalSec=20s\n"
        "StartLimitBurst=10\n\n"
        "[Service]\n"
        "Restart=on-failure\n"
        "RestartSec=300ms\n"
        "# It holds all its clients until the last transaction ends, which may wait for this host's own standby.\n"
        "TimeoutStopSec=10s\n"
        "ExecStartPre=/bin/sh -c '" AGENT " --await-route; [ $$? != 1 ]'\n"
        "# Why it does not start, for \"pgregent status\".\n"
        "ExecStartPost=-+/bin/rm -f " POOLER_LOG "\n"
        "ExecStopPost=-+/bin/sh -c '[ \"$$EXIT_CODE\" != exited ] || [ \"$$EXIT_STATUS\" = 0 ] || { journalctl --sync; \\\n"
        "    journalctl -q -o cat -p warning -n 5 _SYSTEMD_INVOCATION_ID=$$INVOCATION_ID | install -m 640 -g %u /dev/stdin " POOLER_LOG
        "; }'\n%s",
        (unsigned)setup->postgres.gid,
        setup->bundle.vip == NULL ? ""
                                  : "ExecStop=-" PGREGENT_SBINDIR "/pgregent-vip --before-pooler-stop\n");
}

enum file_index {
    SERVER_UNIT,
    POOLER_UNIT,
    POOLER_CONFIGURATION,
    AGENT_CONFIGURATION,
    CONTROLLER_CONFIGURATION,
    FILES_NR
};

struct change {
    const char *path; /* NULL: it is as it should be. */
    const char *text;
};

static struct change compare(const char *path, const char *text)
{
    const char *old;
    (void)file_get(path, &old, NULL);
    return (struct change){.path = strcmp(old, text) == 0 ? NULL : path, .text = text};
}

static void find_changes(const struct setup *setup, struct change ret_changes[FILES_NR])
{
    const char *ini, *agent, *controller;
    (void)memset(ret_changes, 0, FILES_NR * sizeof ret_changes[0]);
    if (*setup->host.service != '\0') {
        ret_changes[SERVER_UNIT] = compare(drop_in_path(setup->host.service), server_drop_in(setup));
    }
    if (!pooler_is_guarded(setup)) {
        return;
    }
    ret_changes[POOLER_UNIT] = compare(drop_in_path("pgbouncer"), pooler_drop_in(setup));
    if (setup_has_done(setup, STEP_UNITS)) {
        return; /* From then on the other files are the operator's. */
    }
    if (file_get(POOLER_INI, &ini, NULL) == ERR_OK) {
        ret_changes[POOLER_CONFIGURATION] = compare(POOLER_INI, ini_advance_routes(ini, POOLER_ROUTES));
    }
    if (file_get(AGENT_FILE, &agent, NULL) == ERR_OK) {
        ret_changes[AGENT_CONFIGURATION] = compare(AGENT_FILE, agent_file_guard_pooler(agent));
    }
    if (file_get(CONTROLLER_FILE, &controller, NULL) == ERR_OK) {
        ret_changes[CONTROLLER_CONFIGURATION] =
            compare(CONTROLLER_FILE, controller_file_guard_hook(controller));
    }
}

/* --- The step */

static bool plan_units(struct setup *setup)
{
    struct change changes[FILES_NR];
    bool is_new = !setup_has_done(setup, STEP_UNITS);
    find_changes(setup, changes);
    bool guards = is_new ? pooler_is_guarded(setup) : changes[POOLER_UNIT].path != NULL;
    if (changes[SERVER_UNIT].path != NULL) {
        plan_add(
            setup,
            "Let a stop of %s switch over first, as in a reboot or a package upgrade, and a start compare "
            "the standbys' WAL first: %s.",
            setup->host.service, changes[SERVER_UNIT].path);
    }
    if (guards) {
        plan_add(
            setup,
            "Let systemd restart PgBouncer, and the agent close it while it leads to the wrong server: %s.",
            drop_in_path("pgbouncer"));
    } else if (is_new && setup->host.pooler != POOLER_NONE) {
        plan_warn(
            setup,
            PROBLEM(.code = "pooler_unguarded",
                    .message = text_printf("The agent cannot guard PgBouncer, because %s.",
                                           pooler_guard_obstacle(setup)),
                    .detail =
                        "While this host's controller is down, its PgBouncer does not follow a failover."));
    }
    if (changes[POOLER_CONFIGURATION].path != NULL) {
        plan_add(setup, "Include the routes before the settings in " POOLER_INI ".");
    }
    if (is_new && setup_has_done(setup, STEP_AGENT)) {
        plan_add(setup, "Restart pgregent-agent%s. PostgreSQL keeps running.",
                 setup->host.is_controller ? " and pgregentd" : "");
    }
    return is_new || guards || changes[SERVER_UNIT].path != NULL;
}

static int write_change(const struct change *change, bool is_drop_in, struct error *err)
{
    if (change->path == NULL) {
        return ERR_OK;
    }
    if (!is_drop_in) {
        return file_edit(change->path, change->text, err);
    }
    int rv = directory_make(path_parent(change->path), 0, 0, 0755, err);
    return rv == ERR_OK ? file_put(change->path, change->text, 0, 0, 0644, err) : rv;
}

int units_tie_server(const struct setup *setup, struct error *err)
{
    const struct change change = compare(drop_in_path(setup->host.service), server_drop_in(setup));
    const int rv = write_change(&change, true, err);
    return rv == ERR_OK ? SYSTEMCTL(err, "daemon-reload") : rv;
}

static int run_units(struct setup *setup, struct error *err)
{
    struct change changes[FILES_NR];
    find_changes(setup, changes);
    int rv = ERR_OK;
    for (int i = 0; i < FILES_NR && rv == ERR_OK; i++) {
        rv = write_change(&changes[i], i == SERVER_UNIT || i == POOLER_UNIT, err);
    }
    rv = rv == ERR_OK ? SYSTEMCTL(err, "daemon-reload") : rv;
    if (rv != ERR_OK || setup_has_done(setup, STEP_UNITS)) {
        return rv;
    }
    rv = account_run(&setup->postgres, ARGUMENTS(AGENT, "--check-config"), NULL, err);
    rv = rv == ERR_OK ? SYSTEMCTL(err, "restart", "pgregent-agent") : rv;
    return rv == ERR_OK && setup->host.is_controller && setup_has_done(setup, STEP_CONTROLLER)
               ? SYSTEMCTL(err, "restart", "pgregentd")
               : rv;
}

const struct step units_step = {STEP_UNITS, plan_units, run_units, true};
