/* Reads the declaration, changes it, and proposes it on condition that it is still the one that was read. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/config.h"
#include "cluster/declaration.h"
#include "cluster/reasons.h"
#include "cluster/spec.h"
#include "yaml/tree.h"

enum { RETRY_MS = 500, RETRY_MAX_MS = 120000, AGAIN = -1 };

int config_refuse(const struct error *err)
{
    return complain_of(err->code == ERR_INVALID ? EXIT_USAGE : EXIT_REFUSED, error_problem(err));
}

static bool is_name(const char *text)
{
    size_t length = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789_-");
    return length > 0 && length < NAME_SIZE && text[length] == '\0';
}

static bool is_role(const char *text)
{
    return strcmp(text, rule_role_names[ON_PRIMARY]) == 0 || strcmp(text, rule_role_names[ON_STANDBYS]) == 0;
}

static int check_node(struct cli *cli, const char *name)
{
    json_t *cluster;
    if (*name == '\0') {
        return complain(EXIT_USAGE, "--node needs a name"); /* An unset variable must not mean all nodes. */
    }
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const bool is_known = find_by(json_object_get(cluster, "nodes"), "name", name) != NULL;
    json_decref(cluster);
    return is_known ? EXIT_DONE
                    : complain_of(EXIT_REFUSED,
                                  PROBLEM(.code = "unknown_node", .subject = name,
                                          .message = PHRASE("%s has no node %s", cli->arguments[0], name),
                                          .hint = is_role(name)
                                                      ? PHRASE("To declare a rule for the %s, pass --on %s.",
                                                               name, name)
                                                      : NULL));
}

static int check_role(const struct cli *cli, const char *on)
{
    if (!is_role(on)) {
        return complain(EXIT_USAGE, "--on takes primary or standbys, not \"%s\"", on);
    }
    return cli->n_arguments > 1 || cli->options[OPTION_IDENT] != NULL || cli->options[OPTION_NODE] != NULL
               ? complain(EXIT_USAGE, "--on takes only --hba: no parameter, --ident or --node")
               : EXIT_DONE;
}

int config_read(struct cli *cli, json_t **ret_answer)
{
    const char *cluster = cli->arguments[0], *node = cli->options[OPTION_NODE], *on = cli->options[OPTION_ON];
    struct reply reply;
    if (!is_name(cluster)) {
        return complain(EXIT_USAGE, "\"%s\" is not the name of a cluster", cluster);
    }
    int exit_code = on != NULL ? check_role(cli, on) : node == NULL ? EXIT_DONE : check_node(cli, node);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    client_call(cli, PHRASE("/v1/clusters/%s/settings", cluster), NULL, &reply);
    if (reply.exit_code == EXIT_DONE) {
        *ret_answer = reply.json;
        return EXIT_DONE;
    }
    exit_code =
        reply.status == 404 && *reply.reason_code == '\0' /* There is no such route. */
            ? complain_of(
                  EXIT_REFUSED,
                  PROBLEM(.code = "controller_too_old",
                          .message = "the controllers run an older release, which has no declared settings",
                          .hint = "Upgrade all of them."))
            : tell_error(cli, &reply);
    reply_release(&reply);
    return exit_code;
}

int config_add_restart(const struct cli *cli, char *target, size_t size)
{
    char at[CLOCK_TEXT_SIZE];
    int64_t at_ms = 0;
    int exit_code = cli->options[OPTION_AT] == NULL
                        ? EXIT_DONE
                        : read_time(cli->options[OPTION_AT], clock_wall_ms(), &at_ms);
    target_add(target, size, "restart", cli->options[OPTION_RESTART] == NULL ? NULL : "true");
    target_add(target, size, "at", at_ms == 0 ? NULL : clock_format(at_ms, at, sizeof at));
    return exit_code;
}

struct change {
    struct cli *cli;
    config_edit_cb edit;
    void *data;
    char target[256];
    uint64_t start_ms;
    bool has_waited;
    json_t *differences, *answer; /* Of the last attempt. */
};

/* Another operator's change has come first, or is still being tried. */
static bool may_pass_later(struct change *change, const struct reply *reply)
{
    bool is_busy = strcmp(reply->reason_code, REASON_REQUEST_RUNNING) == 0;
    if ((!is_busy && strcmp(reply->reason_code, REASON_SETTINGS_CHANGED) != 0) ||
        clock_now_ms() - change->start_ms > RETRY_MAX_MS) {
        return false;
    }
    if (is_busy && !change->has_waited) {
        say_in(stderr, COLOR_NONE, "waiting: %s\n", reply->message);
        change->has_waited = true;
    }
    return true;
}

static int send_declaration(struct change *change, const json_t *declaration, int64_t based_on)
{
    char target[sizeof change->target + 32], *body = tree_write(declaration);
    struct reply reply;
    if (body == NULL) {
        return complain(EXIT_FAILED, "%s", error_text(ERR_NOMEM));
    }
    (void)snprintf(target, sizeof target, "%s", change->target);
    target_add(target, sizeof target, "if_version", PHRASE("%lld", (long long)based_on));
    client_call(change->cli, target, body, &reply);
    free(body);
    if (reply.exit_code == EXIT_DONE) {
        change->answer = reply.json;
        return EXIT_DONE;
    }
    int exit_code =
        may_pass_later(change, &reply) ? AGAIN
        : declaration_has_roles(declaration) && strcmp(reply.reason_code, "setting_invalid") == 0
            ? complain_of(
                  EXIT_REFUSED,
                  PROBLEM(.code = "controller_too_old",
                          .message = "the leader is too old for rules for the primary or the standbys",
                          .hint = "Upgrade all controllers."))
            : tell_error(change->cli, &reply);
    reply_release(&reply);
    return exit_code;
}

static int attempt(struct change *change)
{
    json_t *current = NULL, *declaration = NULL;
    struct error err = {0};
    int exit_code = config_read(change->cli, &current);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const json_t *before = json_object_get(current, DECLARATION_KEY);
    json_t *edited = json_is_object(before) ? json_deep_copy(before) : json_object();
    exit_code = change->edit(change->cli, edited, change->data);
    if (exit_code == EXIT_DONE && declaration_read(edited, &declaration, &err) != ERR_OK) {
        exit_code = config_refuse(&err);
    }
    if (exit_code == EXIT_DONE) {
        json_decref(change->differences);
        change->differences = declaration_differences(before, declaration);
        exit_code = send_declaration(change, declaration, number_of(current, "version"));
    }
    json_decref(declaration);
    json_decref(edited);
    json_decref(current);
    return exit_code;
}

static int report(struct change *change)
{
    struct cli *cli = change->cli;
    const bool is_dry_run = cli->options[OPTION_DRY_RUN] != NULL;
    const int64_t version = number_of(change->answer, "version");
    json_t *outcome = NULL;
    if (cli->output == OUTPUT_TEXT) {
        config_show_differences("", change->differences);
        say("%s", json_array_size(change->differences) == 0 ? "the declared settings are unchanged\n" : "");
        config_show_plan(change->answer);
        say("%s", is_dry_run ? "nothing was changed (--dry-run)\n" : "");
        if (!is_dry_run && version == 0 && is_set(change->answer, "needs_restart")) {
            say_hint(stdout, "They wait for a restart. Run \"pgregent restart %s --pending\".",
                     cli->arguments[0]);
        }
    }
    int exit_code = version <= 0 ? EXIT_DONE : config_follow(cli, cli->arguments[0], version, &outcome);
    if (exit_code == EXIT_DONE) {
        (void)json_object_set(change->answer, "changes", change->differences);
        (void)json_object_set(change->answer, "outcome", outcome == NULL ? json_null() : outcome);
        (void)print_answer(cli, change->answer);
    }
    json_decref(outcome);
    return exit_code;
}

int config_change(struct cli *cli, config_edit_cb edit, void *data)
{
    struct change change = {.cli = cli, .edit = edit, .data = data, .start_ms = clock_now_ms()};
    (void)snprintf(change.target, sizeof change.target, "/v1/clusters/%.64s/settings/apply",
                   cli->arguments[0]);
    target_add(change.target, sizeof change.target, "dry_run",
               cli->options[OPTION_DRY_RUN] == NULL ? NULL : "true");
    target_add(change.target, sizeof change.target, "force",
               cli->options[OPTION_FORCE] == NULL ? NULL : "true");
    int exit_code = config_add_restart(cli, change.target, sizeof change.target);
    while (exit_code == EXIT_DONE && (exit_code = attempt(&change)) == AGAIN) {
        (void)usleep(RETRY_MS * 1000);
        exit_code = EXIT_DONE;
    }
    exit_code = exit_code == EXIT_DONE ? report(&change) : exit_code;
    json_decref(change.differences);
    json_decref(change.answer);
    return exit_code;
}
