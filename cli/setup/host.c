/* init and join: finds out who this host is, shows the plan, and runs its steps. */
#include <ctype.h>
#include <limits.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/container.h"
#include "base/file.h"
#include "base/json_stream.h"
#include "cli/setup/internal.h"
#include "setup/files/spec_edit.h"
#include "setup/host/network.h"
#include "setup/invitation/exchange.h"
#include "setup/patroni/patroni.h"
#include "setup/pooler/pooler.h"
#include "setup/postgres/data_files.h"
#include "setup/postgres/server_unit.h"
#include "setup/succession/succession.h"
#include "setup/survey/layout.h"

enum { TOKEN_LINE_SIZE = 256, FORMAT_OF_SITES = 3 };

static const struct step *const steps[] = {
    &site_step,      &major_upgrade_step, &server_unit_step, &start_step,   &credentials_step,
    &admit_step,     &aside_step,         &clone_step,       &unpack_step,  &lost_found_step,
    &settings_step,  &own_rules_step,     &access_step,      &restart_step, &hosts_step,
    &roles_step,     &application_step,   &probe_step,       &login_step,   &refit_step,
    &grant_step,     &pooler_step,        &pools_step,       &binding_step, &console_step,
    &agent_step,     &units_step,         &limits_step,      &policy_step,  &lists_step,
    &vip_step,       &witness_units_step, &controller_step,  &member_step,  &node_step,
    &endpoints_step, &routes_step,        &import_step};
enum { STEPS_NR = sizeof steps / sizeof steps[0] };

static bool is_step_of(const struct host *host, const struct step *step)
{
    if (!host->is_witness) {
        return step != &witness_units_step &&
               ((step != &units_step && step != &server_unit_step) || !container_is_here());
    }
    return step == &site_step || step == &credentials_step || step == &admit_step || step == &probe_step ||
           step == &witness_units_step || step == &controller_step || step == &member_step ||
           step == &endpoints_step;
}

/* --- The command line */

static int read_name(const struct cli *cli, const char **ret_name, struct error *err)
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    char *name = text_printf("%.*s", (int)strcspn(host, "."), host);
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    *ret_name = cli->options[OPTION_NAME] != NULL ? cli->options[OPTION_NAME] : name;
    return text_is_name(*ret_name) && strcmp(*ret_name, "ca") != 0
               ? ERR_OK
               : error_report(
                     err, ERR_INVALID,
                     PROBLEM(.message = PHRASE("\"%.64s\" cannot name a node", *ret_name),
                             .hint =
                                 "Pass --name with up to 40 of a-z, 0-9, _ and -. It must not be \"ca\" or begin with \"pgregent\"."));
}

static int check_address(const char *text, const char **ret_address, struct error *err)
{
    *ret_address = network_normalize(text);
    return *ret_address != NULL && network_of(*ret_address) != NULL
               ? ERR_OK
               : error_set(err, ERR_INVALID, "%.64s is not an IP address of this host", text);
}

static int check_placement(const struct cli *cli, struct error *err)
{
    const char *const *options = cli->options;
    const char *site = options[OPTION_SITE], *policy = options[OPTION_DURABILITY_SITE];
    if (site != NULL && !text_is_name(site)) {
        return error_set(err, ERR_INVALID, "--site: expected up to 40 of a-z, 0-9, _ and -, not \"%.64s\"",
                         site);
    }
    if (policy != NULL && strcmp(policy, "any") != 0 && (strcmp(policy, "other") != 0 || site == NULL)) {
        return error_set(err, ERR_INVALID, "--durability-site: expected any, or other together with --site");
    }
    bool names_server = options[OPTION_DATA_DIR] != NULL || options[OPTION_SERVICE] != NULL ||
                        options[OPTION_REPLACE_DATA] != NULL || options[OPTION_SERVER_CERT] != NULL ||
                        options[OPTION_SERVER_KEY] != NULL || options[OPTION_PGBOUNCER_FOLLOWS] != NULL;
    if (options[OPTION_WITNESS] != NULL && (names_server || options[OPTION_NO_CONTROLLER] != NULL)) {
        return error_set(err, ERR_INVALID,
                         "--witness cannot be combined with --no-controller, or with options for a server");
    }
    return ERR_OK;
}

static bool wants_other_site(const struct cli *cli)
{
    const char *policy = cli->options[OPTION_DURABILITY_SITE];
    return policy != NULL && strcmp(policy, "other") == 0;
}

int read_wishes(const struct cli *cli, struct wishes *ret_wishes, struct error *err)
{
    const char *directory = cli->options[OPTION_DATA_DIR], *service = cli->options[OPTION_SERVICE];
    const char *cert = cli->options[OPTION_SERVER_CERT], *key = cli->options[OPTION_SERVER_KEY];
    *ret_wishes = (struct wishes){.replaces_data = cli->options[OPTION_REPLACE_DATA] != NULL,
                                  .skips_pooler = cli->options[OPTION_NO_PGBOUNCER] != NULL,
                                  .pooler_follows = cli->options[OPTION_PGBOUNCER_FOLLOWS] != NULL,
                                  .is_forced = cli->options[OPTION_FORCE] != NULL,
                                  .server_cert = cert,
                                  .server_key = key,
                                  .site = cli->options[OPTION_SITE]};
    if (ret_wishes->skips_pooler && ret_wishes->pooler_follows) {
        return error_set(err, ERR_INVALID, "--pgbouncer-follows cannot be combined with --no-pgbouncer");
    }
    if ((cert != NULL || key != NULL) && (cert == NULL || key == NULL || *cert != '/' || *key != '/')) {
        return error_set(err, ERR_INVALID,
                         "--server-cert and --server-key: expected both, as absolute paths");
    }
    if (cli->options[OPTION_WITH_CONTROLLER] != NULL && cli->options[OPTION_NO_CONTROLLER] != NULL) {
        return error_set(err, ERR_INVALID, "--with-controller cannot be combined with --no-controller");
    }
    if (directory != NULL) {
        size_t length = strlen(directory);
        while (length > 0 && directory[length - 1] == '/') {
            length--;
        }
        if (*directory != '/' || length == 0) {
            return error_set(err, ERR_INVALID, "--data-dir: expected the absolute path of a data directory");
        }
        ret_wishes->data_dir = text_printf("%.*s", (int)length, directory);
    }
    if (service != NULL) {
        const char *dot = strrchr(service, '.');
        size_t length =
            dot != NULL && strcmp(dot, ".service") == 0 ? (size_t)(dot - service) : strlen(service);
        if (!isalnum((unsigned char)*service) || strpbrk(service, " /\n") != NULL) {
            return error_set(err, ERR_INVALID, "--service: expected the name of a systemd unit");
        }
        ret_wishes->service = text_printf("%.*s", (int)length, service);
    }
    return check_placement(cli, err);
}

/* A later run follows the saved decisions, so it refuses an option that would change them. */
static int check_resumption(const struct cli *cli, const struct setup *setup, bool is_init, struct error *err)
{
    const struct bundle *bundle = &setup->bundle;
    const struct host *host = &setup->host;
    const char *const *options = cli->options, *address = options[OPTION_ADDRESS];
    const struct {
        const char *given, *saved;
    } pairs[] = {
        {is_init ? cli->arguments[0] : NULL, bundle->cluster},
        {options[OPTION_NAME], bundle->name},
        {address != NULL && network_normalize(address) != NULL ? network_normalize(address) : address,
         bundle->address},
        {options[OPTION_NETWORK], bundle->networks},
        {options[OPTION_CLIENTS], bundle->clients != NULL ? bundle->clients : ""},
        {host->patroni != NULL ? options[OPTION_PATRONI_CONFIG] : NULL,
         json_text_at(host->patroni, "option")},
        {setup->wishes.data_dir, host->data_dir},
        {setup->wishes.service, host->service},
        {setup->wishes.server_cert, json_text_at(host->settings, "ssl_cert_file")},
        {setup->wishes.server_key, json_text_at(host->settings, "ssl_key_file")},
    };
    const bool changes_policy =
        options[OPTION_DURABILITY_SITE] != NULL && wants_other_site(cli) != (host->commits_elsewhere != 0);
    bool differs = changes_policy || (setup->wishes.skips_pooler && host->pooler != POOLER_NONE) ||
                   (setup->wishes.pooler_follows && host->keeps_local_pools) ||
                   (options[OPTION_WITNESS] != NULL && !host->is_witness) ||
                   (options[OPTION_NO_IMPORT] != NULL && host->imported != NULL &&
                    setup_has_done(setup, import_step.name)) ||
                   (setup->wishes.replaces_data && host->fate == DATA_KEPT) ||
                   options[host->is_controller ? OPTION_NO_CONTROLLER : OPTION_WITH_CONTROLLER] != NULL;
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        differs |= pairs[i].given != NULL && strcmp(pairs[i].given, pairs[i].saved) != 0;
    }
    if (!differs && is_init == (host->is_founder != 0)) {
        return ERR_OK;
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "host_already_set_up", .subject = bundle->name,
                .message = PHRASE("\"pgregent %s\" has already made this host %s %s of cluster %s%s",
                                  host->is_founder ? "init" : "join", host_title(setup), bundle->name,
                                  bundle->cluster, differs ? ", with other options" : ""),
                .hint =
                    changes_policy
                        ? "Leave --durability-site out, and set durability.site in the specification."
                    : options[OPTION_CLIENTS] != NULL
                        ? "Run it without arguments to continue. Admit other clients with \"pgregent config set --hba\"."
                        : "Run it without arguments to continue. To start over, run \"pgregent leave\"."));
}

/* --- The first run */

static int prepare_founder(struct cli *cli, struct setup *setup, struct error *err)
{
    struct bundle *bundle = &setup->bundle;
    const char *address = cli->options[OPTION_ADDRESS];
    bundle->cluster = cli->n_arguments == 1 ? cli->arguments[0] : "main";
    if (!text_is_name(bundle->cluster)) {
        return error_set(err, ERR_INVALID, "\"%s\" cannot name a cluster", bundle->cluster);
    }
    int rv = read_name(cli, &bundle->name, err);
    rv = rv == ERR_OK && address == NULL ? network_find_address(&address, err) : rv;
    rv = rv == ERR_OK ? check_address(address, &bundle->address, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    bundle->networks =
        cli->options[OPTION_NETWORK] != NULL ? cli->options[OPTION_NETWORK] : network_of(bundle->address);
    if (!network_is_list(bundle->networks) || !network_covers(bundle->networks, bundle->address)) {
        return error_set(err, ERR_INVALID, "--network: expected subnets such as 10.0.0.0/24 that include %s",
                         bundle->address);
    }
    bundle->clients = cli->options[OPTION_CLIENTS];
    if (bundle->clients != NULL && !network_is_list(bundle->clients)) {
        return error_set(err, ERR_INVALID, "--clients: expected subnets such as 10.0.3.0/24,10.0.4.7/32");
    }
    if (bundle->clients != NULL && network_find_inexact(bundle->clients) != NULL) {
        return error_set(err, ERR_INVALID, "--clients: %s has bits set to the right of its mask",
                         network_find_inexact(bundle->clients));
    }
    setup->host.commits_elsewhere = wants_other_site(cli);
    setup->host.is_founder = setup->host.is_controller = true;
    rv = survey_founder(setup, err);
    if (rv == ERR_REFUSED && strcmp(err->reason_code, "wrong_role") == 0) {
        patroni_explain_standby(setup, err);
    }
    return rv == ERR_OK ? import_survey(cli, setup, NULL, err) : rv;
}

static int fetch_bundle(const struct cli *cli, const struct token *token, const char **ret_text,
                        struct error *err)
{
    const char *name, *address = cli->options[OPTION_ADDRESS];
    address = address != NULL ? address : network_source_for(token->address);
    int rv = address == NULL ? error_set(err, ERR_REFUSED, "this host has no route to %s", token->address)
                             : check_address(address, &address, err);
    rv = rv == ERR_OK ? read_name(cli, &name, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    struct error why;
    if (exchange_ask(token, name, address, ret_text, &why) == ERR_OK) {
        return ERR_OK;
    }
    bool has_expired = time(NULL) >= token->expires_s;
    struct problem problem =
        has_expired ? PROBLEM(.code = "invitation_expired", .message = "the token has expired")
                    : PROBLEM(.code = "invitation_failed", .message = why.message, .detail = why.detail);
    problem.hint = text_printf(
        "%s \"pgregent invite\" on %s%s.",
        why.code == ERR_CLOSED ? "See \"journalctl -u pgregent-invite\", or run" : "Get a new token from",
        token->address, why.code == ERR_UNREACHABLE && !has_expired ? ", or open its port" : "");
    return error_report(err, ERR_REFUSED, problem);
}

/* The text of an argument is never shown: it may be a token with a typing error. */
int read_invitation(const struct cli *cli, struct bundle *bundle, struct error *err)
{
    char line[TOKEN_LINE_SIZE] = "";
    const char *given = cli->n_arguments == 1 ? cli->arguments[0] : line, *text = NULL;
    struct token token;
    if (cli->n_arguments == 0) {
        say_in(stderr, COLOR_BOLD, "%s", isatty(STDIN_FILENO) ? "Token: " : "");
        given = fgets(line, sizeof line, stdin) == NULL ? "" : line;
    }
    bool is_token = token_parse(given, &token);
    int rv;
    if (is_token) {
        rv = fetch_bundle(cli, &token, &text, err);
    } else if (cli->n_arguments == 1 && path_exists(given)) {
        char *content;
        size_t length;
        rv = file_read(given, &content, &length, err);
        text = rv == ERR_OK ? keep_memory(content) : NULL;
    } else {
        rv = error_report(err, ERR_INVALID,
                          PROBLEM(.message = "that is neither a whole token nor the path of a bundle",
                                  .hint = "\"pgregent invite\" on the first host prints a token."));
    }
    if (rv != ERR_OK) {
        return rv;
    }
    if (bundle_parse(text, bundle, err) != ERR_OK) {
        return error_wrap(err, "%s", is_token ? "the answer to the token" : given);
    }
    if (!is_token && time(NULL) >= bundle->expires_s) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "invitation_expired", .message = PHRASE("%s has expired", given),
                                    .hint = "Write another with \"pgregent invite --bundle\"."));
    }
    const char *name = cli->options[OPTION_NAME], *address = cli->options[OPTION_ADDRESS];
    if (network_of(bundle->address) == NULL || (name != NULL && strcmp(name, bundle->name) != 0) ||
        (!is_token && address != NULL && strcmp(address, bundle->address) != 0)) {
        return error_set(err, ERR_REFUSED, "the bundle is for another host: %s at %s", bundle->name,
                         bundle->address);
    }
    return ERR_OK;
}

int read_own_invitation(const struct cli *cli, const struct setup *setup, struct bundle *bundle,
                        struct error *err)
{
    struct cli asker = *cli;
    asker.options[OPTION_NAME] = setup->bundle.name;
    asker.options[OPTION_ADDRESS] = setup->bundle.address;
    return read_invitation(&asker, bundle, err);
}

static const char *stash(const struct setup *setup, const char *name)
{
    const char *path = file_in_memory(bundle_file(&setup->bundle, name));
    return path == NULL ? "/nonexistent" : path;
}

void use_credentials(struct cli *cli, const struct setup *setup)
{
    if (bundle_file(&setup->bundle, "operator.key") == NULL) {
        api_use_installed(cli, setup);
    } else {
        api_use(cli, setup->bundle.endpoints, stash(setup, "ca.crt"), stash(setup, "operator.crt"),
                stash(setup, "operator.key"));
    }
}

/* What would be refused only when this host has been changed. */
static int check_joiner(struct cli *cli, const struct setup *setup, const json_t *group, struct error *err)
{
    json_t *answer;
    if (setup->host.is_witness && number_of(group, "format") < FORMAT_OF_SITES) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "upgrade_incomplete",
                    .message = "a witness cannot join until all controllers are upgraded",
                    .hint = "Upgrade or start them, then check \"pgregent controller list\"."));
    }
    if (setup->host.is_witness || *setup->host.site != '\0') {
        return ERR_OK;
    }
    const char *spec = api_read(cli, cluster_target(setup, "/spec"), &answer, NULL) == ERR_OK
                           ? text_of(answer, "specification")
                           : setup->bundle.specification;
    return !spec_commits_elsewhere(spec)
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "site_not_given", .subject = setup->bundle.name,
                             .message = "the cluster has durability.site: other, so each node needs a site",
                             .hint = "Pass --site."));
}

/* Only a warning, because the other hosts may have a route to that interface. */
static void warn_of_other_interface(struct setup *setup)
{
    const struct bundle *bundle = &setup->bundle;
    const char *source = setup->host.needs_admission ? network_source_for(setup->primary_host) : NULL;
    if (source != NULL && strcmp(source, bundle->address) != 0) {
        plan_warn(
            setup,
            PROBLEM(.code = "outside_network",
                    .message = text_printf("This host reaches the primary from %s, but would join as %s, "
                                           "which is outside %s.",
                                           source, bundle->address, bundle->networks),
                    .detail = "The join cannot finish unless the other hosts reach that address.",
                    .hint = text_printf("Use --address %s instead.", source)));
    }
}

int survey_invited(struct cli *cli, struct setup *setup, struct error *err)
{
    const struct bundle *bundle = &setup->bundle;
    json_t *cluster = NULL, *group = NULL;
    use_credentials(cli, setup);
    int rv = api_read(cli, "/v1/controllers", &group, err);
    rv = rv == ERR_OK ? find_primary(cli, setup, &cluster, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    if (find_named(cluster, "nodes", bundle->name) != NULL ||
        find_named(group, "controllers", bundle->name) != NULL) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "name_taken", .subject = bundle->name,
                    .message = PHRASE("there is already a node or controller called %s", bundle->name),
                    .hint = PHRASE(
                        "Choose another --name. If this host replaces it, first run \"pgregent node remove %s %s\".",
                        bundle->cluster, bundle->name)));
    }
    const json_t *controllers = json_object_get(group, "controllers");
    struct host *host = &setup->host;
    host->is_witness = cli->options[OPTION_WITNESS] != NULL;
    host->is_controller =
        host->is_witness || cli->options[OPTION_WITH_CONTROLLER] != NULL ||
        (cli->options[OPTION_NO_CONTROLLER] == NULL && layout_wants_controller(controllers, host->site));
    host->needs_admission = !network_covers(bundle->networks, bundle->address) && cluster != NULL &&
                            number_of(group, "format") >= FORMAT_OF_SITES;
    rv = check_joiner(cli, setup, group, err);
    if (rv != ERR_OK) {
        return rv;
    }
    layout_warn(setup, controllers);
    warn_of_other_interface(setup);
    if (host->is_witness) {
        return survey_witness(setup, stash(setup, "server-ca.crt"), err);
    }
    rv = survey_joiner(setup, stash(setup, "server-ca.crt"), err);
    return rv == ERR_OK ? import_survey(cli, setup, cluster, err) : rv;
}

static int prepare_joiner(struct cli *cli, struct setup *setup, struct error *err)
{
    int rv = read_invitation(cli, &setup->bundle, err);
    return rv == ERR_OK ? survey_invited(cli, setup, err) : rv;
}

/* A node that has joined without a controller gets one. Its certificate takes an invitation. */
static int prepare_controller(const struct cli *cli, struct setup *setup, struct error *err)
{
    struct bundle bundle;
    int rv = read_own_invitation(cli, setup, &bundle, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (strcmp(succession_group_of(bundle_file(&bundle, "ca.crt")),
               succession_group_of(file_text(TLS_DIR "/ca.crt"))) != 0) {
        return error_set(err, ERR_REFUSED, "the token is from another group of controllers");
    }
    setup->bundle.files = bundle.files;
    setup->bundle.endpoints = bundle.endpoints;
    setup->bundle.controller_password = bundle.controller_password;
    setup->host.is_controller = true;
    (void)json_object_del(setup->done, credentials_step.name);
    (void)json_object_del(setup->done, units_step.name);
    (void)json_object_del(setup->done, node_step.name);
    return pooler_survey(setup, err);
}

static int prepare(struct cli *cli, struct setup *setup, bool is_init, struct error *err)
{
    const char **clients = &cli->options[OPTION_CLIENTS], **networks = &cli->options[OPTION_NETWORK];
    *clients = *clients != NULL ? network_tidy_list(*clients) : NULL;
    *networks = *networks != NULL ? network_tidy_list(*networks) : NULL;
    int rv = read_wishes(cli, &setup->wishes, err);
    rv = rv == ERR_OK && cli->options[OPTION_DRY_RUN] == NULL ? setup_lock(err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    if (path_exists(LEAVE_FILE)) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "leave_unfinished",
                                    .message = "this host has not finished leaving",
                                    .hint = "Run \"pgregent leave\" again."));
    }
    rv = setup_load(setup, err);
    if (rv == ERR_NOT_FOUND) {
        setup->host.site = setup->wishes.site != NULL ? setup->wishes.site : "";
        rv = survey_is_bare(err);
        rv = rv != ERR_OK ? rv : is_init ? prepare_founder(cli, setup, err) : prepare_joiner(cli, setup, err);
        if (rv == ERR_OK) {
            use_credentials(cli, setup);
        }
        return rv;
    }
    if (rv == ERR_OK && cli->options[OPTION_WITH_CONTROLLER] != NULL && !setup->host.is_controller &&
        setup_has_done(setup, "invitation")) {
        rv = prepare_controller(cli, setup, err);
    }
    rv = rv == ERR_OK ? check_resumption(cli, setup, is_init, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    json_t *cluster;
    if (!setup->host.is_witness) {
        survey_major_upgrade(setup);
        server_unit_survey_again(setup);
    }
    use_credentials(cli, setup);
    setup->primary_host = setup->bundle.address;
    setup->primary_port = setup->host.port;
    /* There may have been a failover since the last run. */
    return is_init ? ERR_OK : find_primary(cli, setup, &cluster, err);
}

/* --- The plan, and its execution */

/* @ret_ends has, for each step, the size of the plan after it, or -1 if it is not to run. false: none is. */
static bool plan_steps(struct setup *setup, int ret_ends[STEPS_NR])
{
    bool has_work = false;
    survey_peers(setup);
    for (int i = 0; i < STEPS_NR; i++) {
        ret_ends[i] = is_step_of(&setup->host, steps[i]) && plan_step(setup, steps[i])
                          ? (int)json_array_size(setup->plan)
                          : -1;
        has_work |= ret_ends[i] >= 0;
        if (ret_ends[i] >= 0 && steps[i] == &pools_step) {
            (void)json_object_del(setup->done, routes_step.name);
        }
    }
    return has_work;
}

int run_unattended(struct setup *setup, struct error *err)
{
    int ends[STEPS_NR];
    (void)plan_steps(setup, ends);
    plan_show_warnings(setup, 0);
    return plan_run(setup, steps, ends, STEPS_NR, err);
}

static void show_outcome(const struct setup *setup, const json_t *cluster)
{
    size_t n_controllers = json_array_size(json_object_get(cluster, "controllers"));
    size_t n_nodes = json_array_size(json_object_get(cluster, "nodes"));
    say("%s is set up\n", setup->bundle.name);
    if (n_nodes > 1 && !should_fail_over(cluster)) {
        say("cluster %s has %zu nodes and %zu controller%s\n", setup->bundle.cluster, n_nodes, n_controllers,
            n_controllers == 1 ? "" : "s");
        say_hint(
            stdout,
            "To survive the loss of any host, it needs three controllers. Join another database host, or a witness with \"pgregent join --witness\".");
    } else if (n_nodes > 1) {
        say("cluster %s ", setup->bundle.cluster);
        show_readiness(cluster, false);
    }
}

static int finish(struct cli *cli, struct setup *setup, uint64_t lifetime_ms, json_t *answer,
                  struct error *err)
{
    json_t *invitation = NULL, *cluster = await_readiness(cli, setup);
    int rv = vip_await(setup, cluster, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (setup->host.is_founder && !setup_has_done(setup, "invitation")) {
        rv = invitation_open(cli, setup, lifetime_ms, &invitation, err);
        if (rv != ERR_OK) {
            return rv;
        }
        (void)json_object_update(answer, invitation);
    }
    (void)json_object_set_new(answer, "applied", json_true());
    if (!print_answer(cli, answer)) {
        show_outcome(setup, cluster);
        if (invitation != NULL) {
            invitation_show(invitation);
        }
    }
    (void)fflush(stdout);
    (void)json_object_set_new(setup->done, "invitation", json_true());
    return setup_save(setup, err);
}

int run_setup(struct cli *cli, bool is_init)
{
    struct setup setup;
    struct error err = {0};
    uint64_t lifetime_ms;
    int ends[STEPS_NR], exit_code = read_lifetime(cli, &lifetime_ms);
    exit_code = exit_code == EXIT_DONE ? require_root() : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    setup_init(&setup);
    setup.data = cli;
    if (prepare(cli, &setup, is_init, &err) != ERR_OK || vip_choose(cli, &setup, &err) != ERR_OK) {
        return setup_complain(&err);
    }
    bool has_work = plan_steps(&setup, ends) || !setup_has_done(&setup, "invitation");
    if (is_init && !setup_has_done(&setup, "invitation")) {
        plan_add(&setup, "Print a token for the other hosts, and answer them on port %d until it expires.",
                 TOKEN_PORT);
    }
    json_t *answer = plan_describe(&setup);
    plan_show(cli, &setup,
              setup.host.is_witness || setup_has_done(&setup, restart_step.name)
                  ? NULL
                  : "Each file that is changed is kept as FILE.before-pgregent.");
    if (!has_work || cli->options[OPTION_DRY_RUN] != NULL) {
        return plan_report(cli, answer,
                           has_work
                               ? DRY_RUN_TEXT
                               : text_printf("this host is already %s %s of cluster %s; nothing to do",
                                             host_title(&setup), setup.bundle.name, setup.bundle.cluster));
    }
    exit_code = json_array_size(setup.plan) > 0 ? plan_confirm(cli) : EXIT_DONE;
    if (exit_code == EXIT_DONE && (plan_run(&setup, steps, ends, STEPS_NR, &err) != ERR_OK ||
                                   finish(cli, &setup, lifetime_ms, answer, &err) != ERR_OK)) {
        exit_code = setup_complain_midway(&err, is_init ? "init" : "join");
    }
    return exit_code;
}

int run_init(struct cli *cli)
{
    return run_setup(cli, true);
}
