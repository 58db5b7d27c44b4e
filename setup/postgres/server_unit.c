#include "setup/postgres/server_unit.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/container.h"
#include "setup/postgres/permission.h"
#include "setup/postgres/server.h"
#include "setup/postgres/tuning.h"

enum { NAME_LENGTH_MAX = 200 };

/* --- Which unit */

/* After the directory, because the unit outlasts `leave`, and the host may then get another server. */
static const char *own_name(const struct setup *setup)
{
    char *name = text_printf("postgresql%.*s", NAME_LENGTH_MAX, setup->host.data_dir);
    for (char *at = name; *at != '\0'; at++) {
        *at = isalnum((unsigned char)*at) || *at == '_' || *at == '.' ? *at : '-';
    }
    return name;
}

const char *server_unit_path(const struct setup *setup)
{
    return text_printf("/etc/systemd/system/%s.service", own_name(setup));
}

static const char *ask(const char *unit, const char *property)
{
    return unit_property(text_printf("%s.service", unit), property);
}

/* A server also stays in the control group of whatever has started it, such as Patroni or cron. NULL then. */
static const char *find_running_unit(const struct setup *setup)
{
    const char *groups = server_is_running(setup) ? file_text(server_process_file(setup, "cgroup")) : "";
    for (char **line = text_split(groups, '\n'); *line != NULL; line++) {
        const char *group = strrchr(*line, '/');
        if (group == NULL || !ends_with(group, ".service") || !isalnum((unsigned char)group[1])) {
            continue;
        }
        const char *unit = text_printf("%.*s", (int)(strlen(group + 1) - strlen(".service")), group + 1);
        const long main_pid = strtol(ask(unit, "MainPID"), NULL, 10);
        if (strcmp(ask(unit, "Transient"), "no") == 0 &&
            (main_pid == server_pid(setup) ||
             (main_pid == 0 && strstr(ask(unit, "ExecStart"), "/pg_ctl ") != NULL))) {
            return unit;
        }
    }
    return NULL;
}

const char *server_unit_choose(const struct setup *setup)
{
    if (container_is_here()) {
        return "";
    }
    const char *unit = find_running_unit(setup);
    return unit != NULL ? unit : own_name(setup);
}

bool server_unit_is_own(const struct setup *setup)
{
    const char *service = setup->host.service;
    return strcmp(service, own_name(setup)) == 0 &&
           (starts_with(file_text(server_unit_path(setup)), SERVER_UNIT_HEADING) ||
            strcmp(ask(service, "LoadState"), "not-found") == 0);
}

bool server_unit_is_new(const struct setup *setup)
{
    return server_unit_is_own(setup) && !server_is_in_service(setup);
}

bool server_unit_is_unused(const struct setup *setup)
{
    return server_unit_is_new(setup) && (!path_exists(server_unit_path(setup)) ||
                                         (!setup_has_done(setup, STEP_RESTART) &&
                                          SYSTEMCTL(NULL, "is-enabled", setup->host.service) != ERR_OK));
}

/* --- Its text */

/* The user postgres chooses some of the paths, and must not be able to add a command to the unit. */
static bool is_plain(const char *path)
{
    for (const char *at = path; *at != '\0'; at++) {
        if (iscntrl((unsigned char)*at) || strchr("\"'\\$%", *at) != NULL) {
            return false;
        }
    }
    return *path == '/';
}

static const char *quote(const char *word)
{
    return strchr(word, ' ') == NULL ? word : text_printf("\"%s\"", word);
}

/* A start must end only when the server is up, and fail if it does not get there. */
static const char *describe_readiness(const struct setup *setup)
{
    const char *const *search = ARGUMENTS("grep", "-q", "sd_notify", server_program(setup, "postgres"));
    return account_run(&setup->postgres, search, NULL, NULL) == ERR_OK
               ? "Type=notify\n"
               : "# This build of PostgreSQL does not tell systemd when it is ready.\n"
                 "Type=exec\n"
                 "ExecStartPost=/bin/sh -c 'until grep -Eqsz \"^$$MAINPID\\\\s.*\\\\s(ready|standby)\\\\s*$$\" "
                 "\"$$PGDATA/postmaster.pid\"; \\\n"
                 "    do kill -0 $$MAINPID || exit; sleep 0.1; done'\n";
}

static const char *unit_text(const struct setup *setup)
{
    const struct host *host = &setup->host;
    const char *inside = text_printf("%s/postgresql.conf", host->data_dir);
    bool is_inside = strcmp(host->config_file, inside) == 0 || path_is_same(host->config_file, inside);
    return text_printf(
        SERVER_UNIT_HEADING " You may edit it, and \"pgregent leave\" keeps it.\n"
                            "[Unit]\n"
                            "Description=PostgreSQL in %s\n"
                            "RequiresMountsFor=%s\n"
                            "Wants=network-online.target\n"
                            "After=network-online.target\n\n"
                            "[Service]\n"
                            "User=%s\n"
                            "Environment=%s\n"
                            "ExecStart=%s -D ${PGDATA}%s\n"
                            "%s"
                            "ExecReload=/bin/kill -HUP $MAINPID\n"
                            "# A fast shutdown.\n"
                            "KillMode=mixed\n"
                            "KillSignal=SIGINT\n"
                            "TimeoutStartSec=infinity\n"
                            "TimeoutStopSec=1h\n"
                            "TasksMax=infinity\n"
                            "# Short of memory, the kernel ends a backend, and the postmaster recovers.\n"
                            "OOMScoreAdjust=-900\n"
                            "OOMPolicy=continue\n"
                            "Environment=PG_OOM_ADJUST_FILE=/proc/self/oom_score_adj\n\n"
                            "[Install]\n"
                            "WantedBy=multi-user.target\n",
        host->data_dir, quote(host->data_dir), host->owner, quote(text_printf("PGDATA=%s", host->data_dir)),
        quote(server_program(setup, "postgres")),
        is_inside ? "" : text_printf(" -c %s", quote(text_printf("config_file=%s", host->config_file))),
        describe_readiness(setup));
}

/* --- The survey */

static int check_own(const struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    const char *old = file_text(server_unit_path(setup));
    const char *reason =
        !is_plain(host->data_dir) || !is_plain(host->bin_dir) || !is_plain(host->config_file)
            ? "A path of its data, programs or configuration has a quote, \\, $, % or a control character."
        : *old != '\0' &&
                strstr(old, text_printf("%s\n", quote(text_printf("PGDATA=%s", host->data_dir)))) == NULL
            ? text_printf("%s runs another data directory.", server_unit_path(setup))
        : access(path_parent(server_unit_path(setup)), W_OK) != 0 ? "/etc/systemd/system is read-only."
                                                                  : NULL;
    return reason == NULL ? ERR_OK
                          : error_report(err, ERR_REFUSED,
                                         PROBLEM(.code = "host_unsupported",
                                                 .message = "cannot write a systemd unit for PostgreSQL",
                                                 .detail = reason,
                                                 .hint = "Write one yourself, and name it with --service."));
}

int server_unit_write(const struct setup *setup, struct error *err)
{
    int rv = check_own(setup, err);
    return rv != ERR_OK ? rv
           : path_exists(server_unit_path(setup))
               ? file_edit(server_unit_path(setup), unit_text(setup), err)
               : file_put(server_unit_path(setup), unit_text(setup), 0, 0, 0644, err);
}

int server_unit_survey(struct setup *setup, struct error *err)
{
    const char *unit = setup->host.service;
    if (container_is_here() || server_unit_is_own(setup)) {
        return server_unit_is_new(setup) ? check_own(setup, err) : ERR_OK;
    }
    const char *state = ask(unit, "LoadState");
    if (strcmp(state, "loaded") == 0) {
        return ERR_OK;
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "unit_failed", .subject = unit,
                .message =
                    text_printf("systemd cannot start PostgreSQL's unit %s: it is %.100s", unit, state),
                .hint = strcmp(state, "masked") == 0 ? text_printf("Run \"systemctl unmask %s\".", unit)
                        : setup->wishes.service != NULL
                            ? "Correct --service. Without it, pgregent writes a unit if the server has none."
                            : text_printf("See \"systemctl status %s\".", unit)));
}

bool agent_has_unit(void)
{
    return strstr(file_text(AGENT_FILE), " service:") != NULL;
}

void server_unit_survey_again(struct setup *setup)
{
    if (*setup->host.service != '\0' || !setup_has_done(setup, STEP_AGENT) || agent_has_unit() ||
        find_running_unit(setup) != NULL) {
        return;
    }
    struct setup converted = *setup;
    struct error why = {0};
    converted.host.service = own_name(setup);
    struct session session = session_open(setup, "postgres", NULL);
    bool may_restart =
        session_holds(&session, "pg_is_in_recovery() OR NOT EXISTS (SELECT " FROM_STANDBYS ")");
    (void)session_close(&session);
    if (may_restart && server_unit_is_own(&converted) && check_own(&converted, &why) == ERR_OK &&
        permission_survey(&converted, &why) == ERR_OK) {
        setup->host.service = converted.host.service;
        return;
    }
    plan_warn(setup, PROBLEM(.code = "unit_unverified",
                             .message = "PostgreSQL has no systemd unit, so a reboot does not switch over "
                                        "first, and nothing starts the server at boot.",
                             .detail = may_restart ? text_printf("It gets none: %s.", why.message) : NULL,
                             .hint = may_restart ? why.hint
                                                 : "To give it one, run this command again while this "
                                                   "server runs as a standby."));
}
