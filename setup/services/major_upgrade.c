/* The step that follows the server to another major release, or to another data directory. Packages give each release
 * its own directories and unit, which the saved decisions, agent.yaml and the polkit rule name. `pgregent upgrade` has
 * releases.c do the same. */
#include <string.h>

#include "base/json_stream.h"
#include "setup/postgres/server.h"
#include "setup/services/units.h"

json_t *major_upgrade_describe(const struct host *host)
{
    return keep_json(json_pack("{s:s, s:s, s:s, s:s}", "data_dir", host->data_dir, "bin_dir", host->bin_dir,
                               "config_file", host->config_file, "service", host->service));
}

void survey_major_upgrade(struct setup *setup)
{
    struct setup successor;
    if (!setup_has_done(setup, STEP_AGENT) || setup->host.former != NULL ||
        !server_find_successor(setup, &successor)) {
        return;
    }
    /* A cluster that was merely created beside the old one lacks the roles. */
    struct session session = session_open(&successor, "postgres", NULL);
    bool has_roles = session_holds(&session, "to_regrole('" REPLICATION_ROLE "') IS NOT NULL");
    successor.bundle.version = (int)(session_number(&session, "server_version_num") / 10000);
    if (session_close(&session) == ERR_OK && has_roles) {
        successor.host.former = major_upgrade_describe(&setup->host);
        *setup = successor;
        server_warn_of_release(setup);
    }
}

static bool plan_major_upgrade(struct setup *setup)
{
    if (setup->host.former != NULL) {
        plan_add(
            setup,
            "Manage PostgreSQL %d in %s from now on: update " AGENT_FILE ", the polkit rule and the"
            " privileges of pgregent's roles, and restart pgregent-agent. Any data in %s stays as it is.",
            setup->bundle.version, setup->host.data_dir, json_text_at(setup->host.former, "data_dir"));
    }
    return setup->host.former != NULL;
}

/* The file is the operator's by now, so only these values change. */
int major_upgrade_edit_agent_file(const struct host *host, const json_t *before, struct error *err)
{
    const char *yaml, *key;
    json_t *value;
    int rv = file_get(AGENT_FILE, &yaml, err);
    if (rv != ERR_OK) {
        return rv;
    }
    json_t *server = major_upgrade_describe(host);
    json_object_foreach(server, key, value)
    {
        const char *wanted = json_string_value(value), *former = json_text_at(before, key);
        yaml = text_replace(yaml, quote_yaml(former), quote_yaml(wanted));
        bool is_implied =
            strcmp(key, "config_file") == 0 && starts_with(wanted, text_printf("%s/", host->data_dir));
        if (strstr(yaml, wanted) == NULL && !is_implied) {
            return error_report(
                err, ERR_REFUSED,
                PROBLEM(.message = text_printf("postgres.%s in " AGENT_FILE " was edited", key),
                        .hint = text_printf("Set it to %s.", quote_yaml(wanted))));
        }
    }
    return file_edit(AGENT_FILE, yaml, err);
}

static int run_major_upgrade(struct setup *setup, struct error *err)
{
    int rv = major_upgrade_edit_agent_file(&setup->host, setup->host.former, err);
    const char *former_unit = json_text_at(setup->host.former, "service");
    rv = rv == ERR_OK && strcmp(former_unit, setup->host.service) != 0 ? units_retire(former_unit, err) : rv;
    rv = rv == ERR_OK ? server_enable(setup, err) : rv;
    rv = rv == ERR_OK ? roles_update_privileges(setup, err) : rv;
    rv = rv == ERR_OK ? agent_launch(setup, err) : rv;
    if (rv == ERR_OK) {
        setup->host.former = NULL;
    }
    return rv;
}

const struct step major_upgrade_step = {"major_upgrade", plan_major_upgrade, run_major_upgrade, true};
