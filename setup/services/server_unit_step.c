/* The step that writes a unit for a server that has none, and converts a host that an earlier release has left without. */
#include "setup/postgres/command_line.h"
#include "setup/postgres/permission.h"
#include "setup/postgres/server.h"
#include "setup/postgres/server_unit.h"

/* An earlier release has set the host up, so no later step restarts the server or tells the agent. */
static bool is_conversion(const struct setup *setup)
{
    return setup_has_done(setup, STEP_AGENT) && !setup_has_done(setup, server_unit_step.name);
}

/* Once the server has run under it, the file is the operator's. */
static bool needs_writing(const struct setup *setup)
{
    return !path_exists(server_unit_path(setup)) ||
           (!setup_has_done(setup, server_unit_step.name) && !server_is_in_service(setup));
}

static bool plan_unit(struct setup *setup)
{
    if (!server_unit_is_own(setup) ||
        (setup_has_done(setup, server_unit_step.name) && !needs_writing(setup))) {
        return false;
    }
    if (needs_writing(setup)) {
        plan_add(setup,
                 "Write a systemd unit for PostgreSQL: %s. It starts the server at boot, and its "
                 "standard error goes to the journal. Remove any cron job or script that starts it.",
                 server_unit_path(setup));
    }
    if (is_conversion(setup)) {
        plan_add(setup,
                 "RESTART PostgreSQL under that unit, which disconnects its clients. Settings that only its "
                 "command line has go into %s. Name the unit in " AGENT_FILE ", and restart pgregent-agent.",
                 setup->host.config_file);
    }
    return true;
}

static int tell_agent(const struct setup *setup, struct error *err)
{
    const char *yaml = file_text(AGENT_FILE);
    const char *section = text_printf("\npostgres:\n  service: %s\n%s", quote_yaml(setup->host.service),
                                      permission_needs_sudo() ? SUDO_KEY : "");
    int rv =
        agent_has_unit() ? ERR_OK : file_edit(AGENT_FILE, text_replace(yaml, "\npostgres:\n", section), err);
    if (rv == ERR_OK && !agent_has_unit()) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.message = "the section postgres of " AGENT_FILE " was edited",
                                    .hint = text_printf("Add \"service: %s\" to it.", setup->host.service)));
    }
    return rv == ERR_OK ? agent_launch(setup, err) : rv;
}

/* The agent learns of the unit first, so that it does not start the server outside it meanwhile. */
static int convert(struct setup *setup, struct error *err)
{
    bool is_outside = server_is_running(setup) && !server_is_in_service(setup);
    int rv = is_outside ? command_line_write(setup, err) : ERR_OK;
    rv = rv == ERR_OK ? server_enable(setup, err) : rv;
    rv = rv == ERR_OK ? tell_agent(setup, err) : rv;
    return rv != ERR_OK ? rv : is_outside ? server_restart(setup, err) : server_launch(setup, err);
}

static int run_unit(struct setup *setup, struct error *err)
{
    int rv = needs_writing(setup) ? server_unit_write(setup, err) : ERR_OK;
    rv = rv == ERR_OK ? SYSTEMCTL(err, "daemon-reload") : rv;
    if (rv != ERR_OK || !setup_has_done(setup, STEP_RESTART)) {
        return rv;
    }
    return is_conversion(setup) ? convert(setup, err) : server_enable(setup, err);
}

const struct step server_unit_step = {"server_unit", plan_unit, run_unit, true};
