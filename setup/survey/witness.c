/* A witness has only a controller. Its host needs no PostgreSQL server, and has no user postgres to run an agent. */
#include "setup/host/install_paths.h"
#include "setup/setup.h"
#include "setup/survey/prerequisites.h"

#define HEADING "# Written by pgregent join, which replaces it. See " PGREGENT_DOCDIR "/docs/rotation.md.\n"

int survey_witness(struct setup *setup, const char *ca_file, struct error *err)
{
    struct host *host = &setup->host;
    host->is_controller = true;
    host->owner = root_account.name;
    host->data_dir = host->config_file = host->hba_file = host->ident_file = host->bin_dir = "";
    host->service = host->aside = host->restart = "";
    host->settings = keep_json(json_object());
    setup->postgres = root_account;
    int rv = survey_primary(setup, ca_file, err);
    return rv == ERR_OK ? prerequisites_check(setup, err) : rv;
}

/* --- The controller takes the agent's part in a rotation of certificates. */

static bool plan_witness_units(struct setup *setup)
{
    plan_add(setup, "Let \"pgregent rotate certificates\" reach this host through its controller.");
    return true;
}

static int write_drop_in(const char *unit, const char *text, struct error *err)
{
    const char *directory = text_printf("/etc/systemd/system/%s.d", unit);
    int rv = directory_make(directory, 0, 0, 0755, err);
    return rv == ERR_OK ? file_put(text_printf("%s/pgregent.conf", directory), text, 0, 0, 0644, err) : rv;
}

static int run_witness_units(struct setup *setup, struct error *err)
{
    (void)setup;
    link_rotation_units();
    int rv = write_drop_in(
        "pgregent-certificates.socket",
        HEADING "[Unit]\nPartOf=pgregentd.service\n\n[Socket]\nSocketUser=" CONTROLLER_USER "\n", err);
    rv = rv == ERR_OK
             ? write_drop_in("pgregentd.service",
                             HEADING "[Unit]\nWants=pgregent-certificates.socket pgregent-rotation.service\n",
                             err)
             : rv;
    return rv == ERR_OK ? SYSTEMCTL(err, "daemon-reload") : rv;
}

const struct step witness_units_step = {"witness_units", plan_witness_units, run_witness_units, false};
