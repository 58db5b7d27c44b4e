/* invite: tokens and bundles, from the host that has the CA. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/certificates.h"
#include "base/clock.h"
#include "base/units.h"
#include "cli/setup/internal.h"
#include "setup/host/network.h"
#include "setup/invitation/exchange.h"

#define UNIT            "pgregent-invite"
#define INVITATION_FILE CA_DIR "/invitation.json"

enum { LIFETIME_MS = 3600000, LIFETIME_LEAST_MS = 1000, LIFETIME_MOST_MS = 7 * 86400000, START_MS = 15000 };

int read_lifetime(const struct cli *cli, uint64_t *ret_ms)
{
    const char *text = cli->options[OPTION_EXPIRES];
    *ret_ms = LIFETIME_MS;
    return text == NULL || (duration_parse(text, ret_ms) && *ret_ms >= LIFETIME_LEAST_MS &&
                            *ret_ms <= LIFETIME_MOST_MS)
               ? EXIT_DONE
               : complain(EXIT_USAGE, "--expires: expected a duration from 1s to 7d, not \"%s\"", text);
}

/* A bundle without certificates, as of now. */
static int draft_bundle(struct cli *cli, const struct setup *setup, uint64_t lifetime_ms,
                        struct bundle *ret_bundle, struct error *err)
{
    struct setup origin = *setup;
    json_t *group;
    int rv = survey_origin(&origin, err);
    rv = rv == ERR_OK ? api_read(cli, "/v1/controllers", &group, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    *ret_bundle = origin.bundle;
    ret_bundle->first_identifier = container_is_here() ? bundle_first_identifier(&setup->bundle) : NULL;
    ret_bundle->endpoints = endpoints_of(group);
    ret_bundle->expires_s = (clock_wall_ms() + (int64_t)lifetime_ms + 999) / 1000;
    if (bundle_encode(ret_bundle) == NULL) {
        return error_set(err, ERR_REFUSED, "pg_hba.conf or pg_ident.conf has a rule that is not UTF-8");
    }
    return bundle_decode(bundle_encode(ret_bundle), &origin.bundle, NULL) == ERR_OK
               ? ERR_OK
               : error_set(err, ERR_REFUSED,
                           "a password in " ETC_DIR " has a space, colon, backslash or double quote, which a "
                           "bundle cannot carry");
}

static const char *issue_bundle(struct cli *cli, struct bundle bundle, const char *name, const char *address,
                                struct error *err)
{
    certificates_date_after(api_revoked_until_s(cli, name));
    bundle.name = name;
    bundle.address = address;
    int rv = credentials_issue(&bundle, err);
    rv = rv == ERR_OK && container_is_here() ? credentials_share_ca(&bundle, err) : rv;
    return rv == ERR_OK ? keep_memory(json_dumps(bundle_encode(&bundle), JSON_INDENT(1))) : NULL;
}

const char *invitation_issue(struct cli *cli, const struct setup *setup, const char *name,
                             const char *address, struct error *err)
{
    struct bundle bundle;
    return draft_bundle(cli, setup, LIFETIME_MS, &bundle, err) == ERR_OK
               ? issue_bundle(cli, bundle, name, address, err)
               : NULL;
}

static const char *format_time(int64_t time_s)
{
    char text[CLOCK_TEXT_SIZE];
    return text_printf("%.19sZ", clock_format(time_s * 1000, text, sizeof text));
}

/* --- The service */

struct service {
    struct cli *cli;
    struct bundle bundle;
};

static const char *on_request(void *data, const char *name, const char *address)
{
    struct error err;
    struct service *service = data;
    credentials_refresh(&service->bundle); /* They may have been rotated since the token was printed. */
    const char *text = issue_bundle(service->cli, service->bundle, name, address, &err);
    say_in(stderr, COLOR_NONE, "%s at %s: ", name, address);
    say_parts(stderr, text == NULL ? error_problem(&err) : PROBLEM(.message = "sending a bundle"));
    return text;
}

/* This host knew only its own controller. It has to reach the others while that one is down. */
static void on_tick(void *data)
{
    struct service *service = data;
    struct reply reply;
    client_call(service->cli, "/v1/controllers", NULL, &reply);
    if (reply.exit_code == EXIT_DONE && *text_of(reply.json, "leader") != '\0' &&
        json_array_size(json_object_get(reply.json, "controllers")) != service->cli->n_endpoints) {
        service->bundle.endpoints = endpoints_of(reply.json);
        (void)file_put(CLI_FILE, credentials_cli_settings(service->bundle.endpoints), 0, 0, 0600, NULL);
        api_use_installed(service->cli, &(struct setup){.bundle = service->bundle});
    }
    reply_release(&reply);
}

static int serve(struct cli *cli, struct error *err)
{
    struct service service = {.cli = cli};
    struct token token;
    const char *text;
    int rv = file_get(INVITATION_FILE, &text, err);
    json_t *invitation = keep_json(json_loads(text, 0, NULL));
    rv = rv == ERR_OK ? bundle_decode(json_object_get(invitation, "bundle"), &service.bundle, err) : rv;
    if (rv != ERR_OK || !token_parse(text_of(invitation, "token"), &token)) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.message = "there is no token", .hint = "Run \"pgregent invite\"."));
    }
    int listener = network_listen(token.address, token.port);
    if (listener < 0) {
        return path_error(err, "listen on", host_and_port(token.address, token.port));
    }
    api_use_installed(cli, &(struct setup){.bundle = service.bundle});
    exchange_serve(listener, &token,
                   &(struct exchange_server){.answer = on_request, .tick = on_tick, .data = &service});
    (void)close(listener);
    (void)unlink(INVITATION_FILE);
    return ERR_OK;
}

static int revoke_token(struct error *err)
{
    int rv = file_remove(INVITATION_FILE, err);
    return rv == ERR_OK ? unit_if_active("stop", UNIT, err) : rv;
}

/* A transient unit: the port is open only while a token is valid, and not after a reboot. Its one capability is for
 * the passfiles, which belong to other users. */
static int start_service(const struct token *token, struct error *err)
{
    char program[PATH_MAX] = "";
    if (readlink("/proc/self/exe", program, sizeof program - 1) < 0) {
        return path_error(err, "read", "/proc/self/exe");
    }
    int rv = account_run(&root_account,
                         ARGUMENTS("systemd-run", "--unit", UNIT, "--collect", "--description",
                                   "pgregent: answer joining hosts",
                                   "--property=CapabilityBoundingSet=CAP_DAC_READ_SEARCH",
                                   "--property=NoNewPrivileges=yes", "--property=ProtectSystem=strict",
                                   "--property=ProtectHome=read-only", "--property",
                                   text_printf("ReadWritePaths=" ETC_DIR), program, "invite", "--serve"),
                         NULL, err);
    uint64_t start_ms = clock_now_ms();
    while (rv == ERR_OK && time(NULL) < token->expires_s && !network_is_open(token->address, token->port)) {
        if (!pause_within(start_ms, START_MS)) {
            rv = error_report(
                err, ERR_IO,
                PROBLEM(.message = UNIT " did not start", .detail = "See \"journalctl -u " UNIT "\"."));
        }
    }
    return rv;
}

int invitation_open(struct cli *cli, struct setup *setup, uint64_t lifetime_ms, json_t **ret_answer,
                    struct error *err)
{
    struct bundle bundle;
    int rv = draft_bundle(cli, setup, lifetime_ms, &bundle, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const struct token token = {bundle.address, TOKEN_PORT, bundle.expires_s, random_hex(TOKEN_SECRET_BYTES)};
    json_t *invitation =
        keep_json(json_pack("{s:s, s:O}", "token", token_format(&token), "bundle", bundle_encode(&bundle)));
    *ret_answer = keep_json(
        json_pack("{s:s, s:s}", "token", token_format(&token), "expires", format_time(token.expires_s)));
    rv = revoke_token(err);
    rv = rv == ERR_OK ? file_put(INVITATION_FILE, keep_memory(json_dumps(invitation, 0)), 0, 0, 0600, err)
                      : rv;
    return rv == ERR_OK ? start_service(&token, err) : rv;
}

void invitation_show(const json_t *answer)
{
    say("\nOn each other host, run \"pgregent join\" and paste this token. Keep it secret. It expires at %s.\n\n    %s\n\n",
        text_of(answer, "expires"), text_of(answer, "token"));
}

/* --- The command */

static int write_bundle(struct cli *cli, const struct setup *setup, uint64_t lifetime_ms, struct error *err)
{
    const char *path = cli->options[OPTION_BUNDLE], *name = cli->options[OPTION_NAME];
    const char *address = network_normalize(cli->options[OPTION_ADDRESS]);
    struct bundle bundle;
    if (!text_is_name(name) || address == NULL) {
        return error_set(err, ERR_INVALID,
                         "--bundle needs a node name for --name, and an IP address for --address");
    }
    const char *caller = getenv("SUDO_USER");
    struct account owner;
    if (account_owning(path_parent(path), &owner) && owner.uid != 0 &&
        (caller == NULL || strcmp(caller, owner.name) != 0)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.message = PHRASE("the directory of %s belongs to %s, who would get the bundle's keys",
                                      path, owner.name),
                    .hint = "Write it to a directory of your own."));
    }
    if (path_exists(path)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.message = PHRASE("%s exists", path), .hint = "Remove it, or name another file."));
    }
    int rv = draft_bundle(cli, setup, lifetime_ms, &bundle, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const char *text = issue_bundle(cli, bundle, name, address, err);
    rv = text == NULL ? err->code : file_put(path, text, (uid_t)-1, (gid_t)-1, 0600, err);
    json_t *answer =
        keep_json(json_pack("{s:s, s:s}", "bundle", path, "expires", format_time(bundle.expires_s)));
    if (rv == ERR_OK && !print_answer(cli, answer)) {
        say("wrote %s for %s; it expires at %s\n", path, name, format_time(bundle.expires_s));
        say_hint(
            stdout,
            "Copy it there, run \"pgregent join FILE\", and delete both copies: it contains keys and passwords.");
    }
    return rv;
}

static int invite(struct cli *cli, uint64_t lifetime_ms, struct error *err)
{
    struct setup setup;
    json_t *answer = keep_json(json_pack("{s:b}", "revoked", 1));
    if (require_ca(err) != ERR_OK) {
        return ERR_REFUSED;
    }
    if (cli->options[OPTION_SERVE] != NULL) {
        return serve(cli, err);
    }
    if (cli->options[OPTION_REVOKE] != NULL) {
        int rv = revoke_token(err);
        if (rv == ERR_OK && !print_answer(cli, answer)) {
            say("no token is valid any more\n");
        }
        return rv;
    }
    setup_init(&setup);
    int rv = setup_lock(err);
    rv = rv == ERR_OK ? setup_load(&setup, err) : rv;
    if (rv == ERR_OK && setup.host.is_witness) {
        rv = error_report(err, ERR_REFUSED,
                          PROBLEM(.code = "no_server_here",
                                  .message = "a witness has no server whose settings a new host could get",
                                  .hint = "Move " CA_DIR " to a database host, and run the command there."));
    }
    if (rv == ERR_OK && !setup_has_done(&setup, node_step.name)) {
        rv = error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "setup_unfinished", .message = "this host is not fully set up",
                    .hint = PHRASE("Run \"pgregent %s\" again.", setup.host.is_founder ? "init" : "join")));
    }
    if (rv != ERR_OK) {
        return rv;
    }
    api_use_installed(cli, &setup);
    if (cli->options[OPTION_BUNDLE] != NULL) {
        return write_bundle(cli, &setup, lifetime_ms, err);
    }
    rv = invitation_open(cli, &setup, lifetime_ms, &answer, err);
    if (rv == ERR_OK && !print_answer(cli, answer)) {
        invitation_show(answer);
    }
    return rv;
}

int run_invite(struct cli *cli)
{
    const char *const *options = cli->options;
    bool has_bundle = options[OPTION_BUNDLE] != NULL;
    struct error err = {0};
    uint64_t lifetime_ms;
    if (has_bundle != (options[OPTION_NAME] != NULL) || has_bundle != (options[OPTION_ADDRESS] != NULL) ||
        has_bundle + (options[OPTION_REVOKE] != NULL) + (options[OPTION_SERVE] != NULL) > 1) {
        return complain(EXIT_USAGE,
                        "usage: pgregent invite [--revoke | --bundle FILE --name NAME --address IP]");
    }
    int exit_code = read_lifetime(cli, &lifetime_ms);
    exit_code = exit_code == EXIT_DONE ? require_root() : exit_code;
    return exit_code != EXIT_DONE || invite(cli, lifetime_ms, &err) == ERR_OK ? exit_code
                                                                              : setup_complain(&err);
}
