/* Opening and closing the API. */
#include "controller/service/api/api.h"

#include <stdlib.h>

#include "base/clock.h"
#include "controller/service/api/internal.h"

int api_new(uv_loop_t *loop, const struct api_options *options, const struct api_source *source,
            struct api **ret_api, struct error *err)
{
    struct api *api = calloc(1, sizeof *api);
    if (api == NULL) {
        return error_set(err, ERR_NOMEM, "%s", error_text(ERR_NOMEM));
    }
    api->source = *source;
    api->loop = loop;
    api->n_open = 1;
    api->leader_seen_ms = clock_now_ms();
    int rv = server_new(loop, options, api, &api->server, err);
    if (rv != ERR_OK) {
        free(api);
        return rv;
    }
    if (source->feed == NULL) {
        api->source.feed = api->own_feed = feed_new();
    }
    stream_open(api);
    *ret_api = api;
    return ERR_OK;
}

int api_reload_certificates(struct api *api, const char *ca, const char *certificate, const char *key,
                            struct error *err)
{
    return server_reload(api->server, ca, certificate, key, err);
}

static void on_server_closed(void *data)
{
    struct api *api = data;
    void (*closed)(void *data) = api->closed;
    void *source_data = api->source.data;
    api_release(api);
    closed(source_data);
}

void api_close(struct api *api, void (*closed)(void *data))
{
    struct server *server = api->server;
    api->server = NULL;
    api->closed = closed;
    stream_close(api);
    server_close(server, on_server_closed, api);
}
