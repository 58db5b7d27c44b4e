/* Both sides of a container's port 7434. The secret is a token that every member accepts, and that never expires. */

#include "base/problem_json.h"
#include "cli/setup/internal.h"
#include "cluster/reasons.h"
#include "setup/host/network.h"
#include "setup/invitation/exchange.h"

enum { ANSWER_MS = 3000 };

/* --- Asking */

json_t *container_ask_peers(const struct container *container)
{
    json_t *answers = keep_json(json_object());
    for (char **peer = text_split(container->peers, ','); *peer != NULL; peer++) {
        const struct token token = container_token(container, *peer);
        const char *text;
        struct error why;
        int rv = exchange_inquire(&token, &text, &why);
        json_t *answer = rv == ERR_OK ? keep_json(json_loads(text, 0, NULL)) : NULL;
        const char *trouble = rv == ERR_UNREACHABLE ? why.message
                              : rv == ERR_REJECTED  ? "it has another secret or name"
                                                    : "it gave no answer";
        (void)json_object_set(answers, *peer,
                              json_is_object(answer) ? answer : keep_json(json_string(trouble)));
    }
    return answers;
}

static int fetch_from(const struct container *container, const char *member, struct bundle *ret_bundle,
                      struct error *err)
{
    const struct token token = container_token(container, member);
    const char *text;
    int rv = exchange_ask(&token, container->name, container->address, &text, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const json_t *refusal = json_object_get(keep_json(json_loads(text, 0, NULL)), "refusal");
    rv = refusal != NULL ? error_report(err, ERR_REFUSED, problem_decode(refusal))
                         : bundle_parse(text, ret_bundle, err);
    return rv == ERR_OK ? rv : error_wrap(err, "%s cannot invite this container", member);
}

int container_fetch_bundle(const struct container *container, const json_t *members,
                           struct bundle *ret_bundle, struct error *err)
{
    int rv = ERR_NOT_FOUND;
    for (size_t i = 0; i < json_array_size(members) && rv != ERR_OK; i++) {
        rv = fetch_from(container, json_string_value(json_array_get(members, i)), ret_bundle, err);
    }
    return rv;
}

/* --- Answering. Each answer has a process of its own, which reads the volume anew. */

struct port {
    struct cli *cli;
    const struct container *container;
};

/* A volume that cannot be read must not pass for an empty one. */
static const char *on_inquiry(void *data)
{
    const struct port *port = data;
    struct setup setup;
    setup_init(&setup);
    int rv = setup_load(&setup, NULL);
    const char *identifier = rv == ERR_OK ? bundle_first_identifier(&setup.bundle) : "";
    return rv == ERR_OK || rv == ERR_NOT_FOUND
               ? keep_memory(json_dumps(container_describe(port->container, identifier), 0))
               : NULL;
}

static int check_inviter(struct cli *cli, struct setup *setup, struct error *err)
{
    json_t *group;
    int rv = setup_load(setup, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (!setup_has_done(setup, node_step.name)) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "setup_unfinished", .message = "its own set-up is under way"));
    }
    setup->bundle.endpoints = host_and_port(setup->bundle.address, API_PORT);
    api_use_installed(cli, setup);
    cli->timeout_ms = ANSWER_MS;
    rv = api_ask(cli, "/v1/controllers", NULL, &group, err);
    if (rv == ERR_OK && *text_of(group, "leader") == '\0') {
        rv = error_report(err, ERR_REFUSED,
                          PROBLEM(.code = REASON_NO_LEADER, .message = "the controllers have no leader",
                                  .hint =
                                      "Start a majority of the containers with their volumes. If those are "
                                      "lost, see docs/container-volumes.md."));
    }
    return rv;
}

static const char *on_request(void *data, const char *name, const char *address)
{
    const struct port *port = data;
    struct setup setup;
    struct error err = {0};
    setup_init(&setup);
    const char *text = check_inviter(port->cli, &setup, &err) == ERR_OK
                           ? invitation_issue(port->cli, &setup, name, address, &err)
                           : NULL;
    return text != NULL
               ? text
               : keep_memory(json_dumps(
                     keep_json(json_pack("{s:o}", "refusal", problem_encode(error_problem(&err)))), 0));
}

int container_serve(struct cli *cli, const struct container *container)
{
    const struct token token = container_token(container, container->address);
    struct port port = {cli, container};
    struct error err;
    int listener = network_listen("0.0.0.0", token.port);
    if (listener < 0) {
        (void)path_error(&err, "listen on", text_printf("port %d", token.port));
        return complain_of(EXIT_FAILED, error_problem(&err));
    }
    exchange_serve(listener, &token,
                   &(struct exchange_server){.answer = on_request, .describe = on_inquiry, .data = &port});
    return EXIT_FAILED;
}
