/* The steps that configure and start the agent and the controller, and this host's part of the specification. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/reasons.h"
#include "setup/files/pooler_ini.h"
#include "setup/files/spec_edit.h"
#include "setup/host/install_paths.h"
#include "setup/host/network.h"
#include "setup/patroni/patroni.h"
#include "setup/pooler/console.h"
#include "setup/pooler/user.h"
#include "setup/postgres/permission.h"
#include "setup/services/units.h"
#include "yaml/tree.h"

enum { AGENT_START_MS = 30000, POLL_US = 20000 };

const char *node_members(const struct setup *setup)
{
    return text_printf(
        "host: %s, port: %d%s%s%s", quote_yaml(setup->bundle.address), setup->host.port,
        *setup->host.site == '\0' ? "" : text_printf(", site: %s", quote_yaml(setup->host.site)),
        setup->host.is_delayed && !setup->host.is_founder ? ", sync: false, promote: never" : "",
        patroni_members(&setup->host, "node"));
}

/* The operator's own PgBouncer need not admit the controllers to any database. */
const char *frontend_members(const struct setup *setup)
{
    return setup->host.pooler != POOLER_NEW
               ? NULL
               : text_printf("dsn: \"host=%s port=%d user=" CONTROLLER_ROLE " dbname=postgres\"",
                             setup->bundle.address, pooler_port());
}

const char *first_specification(const struct setup *setup)
{
    const char *name = setup->bundle.name, *frontend = frontend_members(setup);
    const char *spec =
        text_printf("cluster: %s\nreplication: {user: " REPLICATION_ROLE ", passfile: " REPLICATION_PASSFILE
                    "}\ndetection: {write_probe: on_demand}\ndurability: {degrade_after: 10s%s%s}\n%s",
                    quote_yaml(setup->bundle.cluster), setup->host.commits_elsewhere ? ", site: other" : "",
                    patroni_members(&setup->host, "durability"), patroni_sections(&setup->host));
    spec = spec_add(spec, "nodes", name, node_members(setup));
    return frontend == NULL ? spec : spec_add(spec, "frontends", name, frontend);
}

/* By its path, which systemd does not search under every prefix. */
static int enable_unit(const char *unit, struct error *err)
{
    return SYSTEMCTL(err, "enable", text_printf(PGREGENT_UNITDIR "/%s.service", unit));
}

void link_rotation_units(void)
{
    (void)SYSTEMCTL(NULL, "link", PGREGENT_UNITDIR "/pgregent-certificates.socket",
                    PGREGENT_UNITDIR "/pgregent-certificates@.service",
                    PGREGENT_UNITDIR "/pgregent-rotation.service");
}

/* --- The agent */

static bool plan_agent(struct setup *setup)
{
    const char *service = setup->host.service;
    plan_add(setup, "Start pgregent-agent on port %d, with health checks over plain HTTP on port %d.%s",
             AGENT_PORT, HEALTH_PORT,
             *service == '\0' ? ""
                              : text_printf(" A %s rule lets it start and stop %s.",
                                            permission_needs_sudo() ? "sudo" : "polkit", service));
    return true;
}

static const char *agent_configuration(const struct setup *setup)
{
    const struct host *host = &setup->host;
    const char *any = strchr(setup->bundle.address, ':') == NULL ? "0.0.0.0" : "::";
    struct text text;
    text_begin(&text);
    text_add(&text, "# This host's agent. All keys: " PGREGENT_DOCDIR "/docs/reference/agent.md\n\n");
    text_add(&text, "cluster: %s\nnode: %s\nlisten: %s\n", quote_yaml(setup->bundle.cluster),
             quote_yaml(setup->bundle.name), quote_yaml(host_and_port(any, AGENT_PORT)));
    text_add(&text, "tls: {ca: tls/ca.crt, cert: tls/agent.crt, key: tls/agent.key}\n");
    text_add(&text, "health: {listen: %s, tls: false%s}\n", quote_yaml(host_and_port(any, HEALTH_PORT)),
             patroni_members(host, "health"));
    text_add(&text, "postgres:\n  data_dir: %s\n  bin_dir: %s\n", quote_yaml(host->data_dir),
             quote_yaml(host->bin_dir));
    if (!starts_with(host->config_file, text_printf("%s/", host->data_dir))) {
        text_add(&text, "  config_file: %s\n", quote_yaml(host->config_file));
    }
    if (*host->service != '\0') {
        text_add(&text, "  service: %s\n%s", quote_yaml(host->service),
                 permission_needs_sudo() ? SUDO_KEY : "");
    }
    return text_end(&text);
}

static int read_agent_file(const char *key, json_t **ret_json, struct error *err)
{
    const char *text = file_text(AGENT_FILE);
    *ret_json = NULL;
    int rv = *text == '\0' ? ERR_OK : tree_read(text, strlen(text), AGENT_FILE, key, ret_json, err);
    (void)keep_json(*ret_json);
    return rv;
}

int agent_file_read_clone(json_t **ret_clone, struct error *err)
{
    return read_agent_file("clone", ret_clone, err);
}

bool agent_file_has_only_clone(void)
{
    json_t *all;
    return read_agent_file(NULL, &all, NULL) == ERR_OK && json_object_size(all) == 1 &&
           json_object_get(all, "clone") != NULL;
}

int agent_file_write(const struct setup *setup, struct error *err)
{
    const char *text = agent_configuration(setup);
    json_t *clone;
    int rv = agent_file_read_clone(&clone, err);
    if (clone != NULL) {
        text = text_printf("%s%s", text,
                           (char *)keep_memory(tree_write(keep_json(json_pack("{s:O}", "clone", clone)))));
    }
    return rv == ERR_OK
               ? file_put(AGENT_FILE, pooler_is_guarded(setup) ? agent_file_guard_pooler(text) : text, 0, 0,
                          0644, err)
               : rv;
}

int agent_launch(const struct setup *setup, struct error *err)
{
    int rv = permission_grant(setup, NULL, err);
    rv = rv == ERR_OK
             ? account_run(&setup->postgres, ARGUMENTS(PGREGENT_SBINDIR "/pgregent-agent", "--check-config"),
                           NULL, err)
             : rv;
    link_rotation_units();
    (void)SYSTEMCTL(NULL, "link", PGREGENT_UNITDIR "/pgregent-barrier.service",
                    PGREGENT_UNITDIR "/pgregent-upgrade.socket",
                    PGREGENT_UNITDIR "/pgregent-upgrade@.service");
    rv = rv == ERR_OK ? enable_unit("pgregent-agent", err) : rv;
    return rv == ERR_OK ? SYSTEMCTL(err, "restart", "pgregent-agent") : rv;
}

/* systemd reports success once the program is executed. */
static int await_agent(const struct setup *setup, struct error *err)
{
    const char *loopback = strchr(setup->bundle.address, ':') == NULL ? "127.0.0.1" : setup->bundle.address;
    for (uint64_t start_ms = clock_now_ms(); clock_now_ms() - start_ms < AGENT_START_MS;
         (void)usleep(POLL_US)) {
        int fd = network_connect(loopback, HEALTH_PORT);
        if (close_keeping_errno(fd, fd >= 0)) {
            return ERR_OK;
        }
    }
    return error_report(err, ERR_TIMEOUT,
                        PROBLEM(.code = "unit_failed", .message = "pgregent-agent has not opened its ports",
                                .hint = "See \"journalctl -u pgregent-agent\"."));
}

static int run_agent(struct setup *setup, struct error *err)
{
    int rv = agent_file_write(setup, err);
    rv = rv == ERR_OK ? agent_launch(setup, err) : rv;
    return rv == ERR_OK ? await_agent(setup, err) : rv;
}

const struct step agent_step = {STEP_AGENT, plan_agent, run_agent, false};

/* --- The controller */

static bool plan_controller(struct setup *setup)
{
    if (setup->host.is_controller) {
        plan_add(setup, "Start the controller pgregentd on ports %d and %d%s.", PEER_PORT, API_PORT,
                 setup->host.is_founder ? ", as the first of a new group" : "");
    }
    return setup->host.is_controller;
}

/* Replaces the line that begins with @key. Without one, it adds one below the line that begins with @above, if any. */
static const char *set_line(const char *yaml, const char *key, const char *value, const char *above)
{
    const char *own = strstr(yaml, key), *other = above == NULL ? NULL : strstr(yaml, above);
    const char *line = own != NULL ? own : other;
    if (line == NULL) {
        return yaml;
    }
    const char *end = line + 1 + strcspn(line + 1, "\n");
    return text_printf("%.*s%s %s%s", (int)((own != NULL ? own : end) - yaml), yaml, key, quote_yaml(value),
                       end);
}

/* Another controller has the site of its node, so that the specification alone can change it. */
const char *controller_file_set_site(const char *yaml, const char *site, bool is_witness)
{
    yaml = set_line(yaml, "\nsite:", site, is_witness ? "\nwitness:" : NULL);
    return set_line(yaml, "\n      PGBOUNCER_SITE:", site, "\n      PGBOUNCER_READONLY_SUFFIX:");
}

#define POOLER_HOOK_ENTRY                                                                                    \
    "\nhooks:\n  - name: " POOLER_HOOK "\n    command: " PGREGENT_HOOKSDIR "/pgbouncer\n"                    \
    "    events: [check, pause, switch, resume, replicas]\n    run_on: every\n"

/* A container's name may stand for another address at each start. */
static const char *listen_address(const struct setup *setup, int port)
{
    const char *address = setup->bundle.address;
    return quote_yaml(host_and_port(network_is_name(address) ? "0.0.0.0" : address, port));
}

static const char *controller_configuration(const struct setup *setup)
{
    const char *name = quote_yaml(setup->bundle.name);
    const char *peer = quote_yaml(host_and_port(setup->bundle.address, PEER_PORT));
    const char *api = quote_yaml(host_and_port(setup->bundle.address, API_PORT));
    const char *sslmode = setup->bundle.verifies ? "verify-full" : "require";
    struct text text;
    text_begin(&text);
    text_add(&text,
             "# This host's controller. All keys: " PGREGENT_DOCDIR "/docs/reference/configuration.md\n\n");
    text_add(&text, "name: %s\ndata_dir: " RAFT_DIR "\npeer: {listen: %s}\napi: {listen: %s}\n", name,
             listen_address(setup, PEER_PORT), listen_address(setup, API_PORT));
    text_add(&text,
             "controllers: # The Raft log has the others: see `pgregent controller list`.\n"
             "  - {name: %s, peer: %s, api: %s}\n",
             name, peer, api);
    text_add(&text, "tls: {ca: tls/ca.crt, cert: tls/controller.crt, key: tls/controller.key}\n");
    text_add(&text,
             "postgres: {passfile: pgpass, sslmode: %s, channel_binding: require}\nagents: {enabled: true}\n",
             sslmode);
    if (setup->host.pooler != POOLER_NONE) {
        text_add(&text,
                 POOLER_HOOK_ENTRY "    env:\n"
                                   "      PGBOUNCER_ADMIN: %s\n      PGBOUNCER_INI: " POOLER_ROUTES "\n"
                                   "      PGBOUNCER_READONLY_SUFFIX: " READ_SUFFIX "\n"
                                   "      PGBOUNCER_SERVER_LOGIN: user=" CONTROLLER_ROLE
                                   " dbname=postgres passfile=" CONTROLLER_PASSFILE
                                   " sslmode=%s channel_binding=require\n",
                 quote_yaml(console_conninfo(setup)), sslmode);
    }
    if (setup->host.is_witness) {
        text_add(&text, "witness: true\n");
    }
    if (setup->host.is_witness && *setup->bundle.client_method != '\0') {
        text_add(&text,
                 "\n# While it leads, a witness has the other controllers run this." POOLER_HOOK_ENTRY "%s",
                 setup->bundle.guards_pooler ? "    guarded: true\n" : "");
    }
    return *setup->host.site == '\0'
               ? text_end(&text)
               : controller_file_set_site(text_end(&text), setup->host.site, setup->host.is_witness);
}

static int bootstrap(const struct account *user, struct error *err)
{
    const char *output = "";
    int rv = SYSTEMCTL(err, "stop", "pgregentd"); /* An interrupted run may have started it. */
    rv = rv == ERR_OK
             ? account_run(user, ARGUMENTS(PGREGENT_SBINDIR "/pgregentd", "--bootstrap"), &output, err)
             : rv;
    return strstr(output, " reason_code=" REASON_ALREADY_INITIALIZED " ") != NULL ? ERR_OK : rv;
}

static int run_controller_step(struct setup *setup, struct error *err)
{
    struct account user;
    if (setup_find_controller(&user, err) != ERR_OK) {
        return ERR_REFUSED;
    }
    const char *text = controller_configuration(setup);
    int rv = file_put(CONTROLLER_FILE, pooler_is_guarded(setup) ? controller_file_guard_hook(text) : text, 0,
                      user.gid, 0640, err);
    rv = rv == ERR_OK
             ? account_run(&user, ARGUMENTS(PGREGENT_SBINDIR "/pgregentd", "--check-config"), NULL, err)
             : rv;
    rv = rv == ERR_OK ? enable_unit("pgregentd", err) : rv;
    rv = rv == ERR_OK && setup->host.is_founder ? bootstrap(&user, err) : rv;
    return rv == ERR_OK ? SYSTEMCTL(err, "restart", "pgregentd") : rv;
}

const struct step controller_step = {STEP_CONTROLLER, plan_controller, run_controller_step, false};
