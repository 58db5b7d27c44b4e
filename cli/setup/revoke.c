/* Revokes the certificates of a host that is removed, and restores them if the same host is added again. */
#include <string.h>

#include "base/clock.h"
#include "base/tls.h"
#include "cli/setup/internal.h"

enum { PATIENCE_MS = 30000, HANDSHAKE_MS = 5000 };

int64_t api_revoked_until_s(struct cli *cli, const char *name)
{
    json_t *answer;
    return api_ask(cli, "/v1/revocations", NULL, &answer, NULL) == ERR_OK
               ? number_of(find_named(answer, "revocations", name), "issued_until")
               : 0;
}

int api_revoke(struct cli *cli, const char *name, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    json_t *answer;
    int rv, tries = 0;
    do { /* The controller that was just removed may have been the leader. */
        rv = api_ask(cli, text_printf("/v1/revocations/%s/add", name), "", &answer, err);
        tries++;
    } while (rv == ERR_UNKNOWN && pause_within(start_ms, PATIENCE_MS));
    if (rv == ERR_NOT_FOUND) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "controller_too_old",
                    .message = "the controllers run a release that cannot revoke certificates"));
    }
    /* An attempt whose answer was lost may have revoked the caller's own. */
    return tries > 1 && api_rejects(answer) ? ERR_OK : rv;
}

bool api_rejects(const json_t *answer)
{
    return strcmp(text_of(answer, "code"), error_name(ERR_REJECTED)) == 0;
}

struct look {
    struct tls_stream stream;
    char name[TLS_AGENT_NAME_SIZE];
    int64_t issued_s;
};

static void on_opened(struct tls_stream *stream)
{
    struct look *look = stream->data;
    struct tls_identity peer;
    tls_stream_peer(stream, &peer);
    look->issued_s = peer.is_agent && tls_stream_is_for(stream, look->name) ? peer.issued_s : 0;
    tls_stream_close(stream, NULL);
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    (void)stream, (void)why;
}

/* When the certificate of the node's agent at @address was issued. 0: no such agent answers. */
static int64_t ask_agent(const struct cli *cli, const char *cluster, const char *node, const char *address)
{
    static const char *const no_protocols[] = {NULL};
    static const struct tls_callbacks callbacks = {.opened = on_opened, .closed = on_closed};
    static const struct tls_stream_options options = {.timeout_ms = HANDSHAKE_MS, .silence_ms = HANDSHAKE_MS};
    struct look look = {.stream.data = &look};
    struct tls_context *context;
    if (tls_context_new(cli->ca, cli->cert, cli->key, no_protocols, &context, NULL) != ERR_OK) {
        return 0;
    }
    (void)tls_agent_name(cluster, node, look.name);
    if (tls_stream_connect(&look.stream, current_loop(), context, host_and_port(address, AGENT_PORT),
                           AGENT_PROTOCOL, &options, &callbacks) == ERR_OK) {
        (void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    }
    tls_context_free(context);
    return look.issued_s;
}

int64_t find_revoked_agent(struct cli *cli, const char *cluster, const char *node, const char *address)
{
    int64_t until_s = api_revoked_until_s(cli, node);
    int64_t issued_s = until_s == 0 ? 0 : ask_agent(cli, cluster, node, address);
    return issued_s <= until_s ? issued_s : 0;
}

int api_restore(struct cli *cli, const char *name, int64_t issued_s, struct error *err)
{
    /* The host's other certificates may date from the second before. */
    return api_ask(cli,
                   text_printf("/v1/revocations/%s/restore?issued_since=%lld", name, (long long)issued_s - 1),
                   "", NULL, err);
}
