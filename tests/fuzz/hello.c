#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "raftlog/links.h"
#include "tests/fuzz/fuzz.h"

/* raftlog/links.c on streams without a network: its calls for them lead here (--wrap). Whoever is at the
 * other end has shown the certificate of c2. */

enum { SELF = 1, PEER, OTHER, HELLO_SIZE_MAX = 4096, STREAMS_MAX = 8 };

static struct {
    struct tls_stream *streams[STREAMS_MAX]; /* The newest is last. */
    unsigned n_streams;
    const struct tls_callbacks *callbacks;
    const char *protocol; /* That an accepted one speaks. */
    uv_connection_cb on_connection;
    uv_stream_t *listener;
    unsigned n_asked;
} net;

static void add_stream(struct tls_stream *stream, const struct tls_callbacks *callbacks)
{
    assert(net.n_streams < STREAMS_MAX);
    net.streams[net.n_streams++] = stream;
    net.callbacks = callbacks;
}

int __wrap_uv_tcp_bind(uv_tcp_t *listener, const struct sockaddr *address, unsigned flags);
int __wrap_uv_tcp_bind(uv_tcp_t *listener, const struct sockaddr *address, unsigned flags)
{
    (void)listener, (void)address, (void)flags;
    return 0;
}

int __wrap_uv_listen(uv_stream_t *listener, int backlog, uv_connection_cb cb);
int __wrap_uv_listen(uv_stream_t *listener, int backlog, uv_connection_cb cb)
{
    (void)backlog;
    net.listener = listener;
    net.on_connection = cb;
    return 0;
}

int __wrap_tls_stream_connect(struct tls_stream *stream, uv_loop_t *loop, struct tls_context *context,
                              const char *address, const char *protocol,
                              const struct tls_stream_options *options,
                              const struct tls_callbacks *callbacks);
int __wrap_tls_stream_connect(struct tls_stream *stream, uv_loop_t *loop, struct tls_context *context,
                              const char *address, const char *protocol,
                              const struct tls_stream_options *options, const struct tls_callbacks *callbacks)
{
    (void)loop, (void)context, (void)address, (void)protocol, (void)options;
    add_stream(stream, callbacks);
    return ERR_OK;
}

void __wrap_tls_stream_accept(struct tls_stream *stream, struct tls_context *context, uv_stream_t *listener,
                              const struct tls_stream_options *options,
                              const struct tls_callbacks *callbacks);
void __wrap_tls_stream_accept(struct tls_stream *stream, struct tls_context *context, uv_stream_t *listener,
                              const struct tls_stream_options *options, const struct tls_callbacks *callbacks)
{
    (void)context, (void)listener, (void)options;
    add_stream(stream, callbacks);
}

const struct tls_identity *__wrap_tls_context_identity(const struct tls_context *context);
const struct tls_identity *__wrap_tls_context_identity(const struct tls_context *context)
{
    static const struct tls_identity self = {.name = "c1", .group = "g", .role = TLS_ROLE_CONTROLLER};
    (void)context;
    return &self;
}

void __wrap_tls_stream_peer(const struct tls_stream *stream, struct tls_identity *ret_identity);
void __wrap_tls_stream_peer(const struct tls_stream *stream, struct tls_identity *ret_identity)
{
    (void)stream;
    *ret_identity = (struct tls_identity){.name = "c2", .group = "g", .role = TLS_ROLE_CONTROLLER};
}

bool __wrap_tls_stream_is_for(const struct tls_stream *stream, const char *name);
bool __wrap_tls_stream_is_for(const struct tls_stream *stream, const char *name)
{
    (void)stream;
    return strcmp(name, "c2") == 0;
}

bool __wrap_tls_stream_speaks(const struct tls_stream *stream, const char *protocol);
bool __wrap_tls_stream_speaks(const struct tls_stream *stream, const char *protocol)
{
    (void)stream;
    return strcmp(net.protocol, protocol) == 0;
}

void __wrap_tls_stream_settle(struct tls_stream *stream);
void __wrap_tls_stream_settle(struct tls_stream *stream)
{
    assert(!stream->closing);
}

/* Only hellos are written here: each has to be one that the other side takes. */
void __wrap_tls_stream_write(struct tls_stream *stream, const void *bytes, size_t length);
void __wrap_tls_stream_write(struct tls_stream *stream, const void *bytes, size_t length)
{
    struct reader reader = {.at = bytes, .left = length};
    assert(!stream->closing && reader_u32(&reader) == length - 4 && length - 4 <= HELLO_SIZE_MAX);
}

void __wrap_tls_stream_close(struct tls_stream *stream, const struct error *why);
void __wrap_tls_stream_close(struct tls_stream *stream, const struct error *why)
{
    if (!stream->closing && why != NULL) {
        stream->why = *why;
    }
    stream->closing = true;
}

/* What the loop does some time after a stream was closed. */
static void end_closed(void)
{
    unsigned n_left = 0;
    for (unsigned i = 0; i < net.n_streams; i++) {
        if (net.streams[i]->closing) {
            net.callbacks->closed(net.streams[i], &net.streams[i]->why);
        } else {
            net.streams[n_left++] = net.streams[i];
        }
    }
    net.n_streams = n_left;
}

static bool on_received(void *data, enum lane lane, uint32_t from, const void *bytes, size_t length)
{
    (void)bytes;
    const char *protocol = net.protocol;
    assert(data == &net && protocol != NULL && strcmp(links_protocols[lane], protocol) == 0);
    assert(from != 0 && from != SELF && from != OTHER); /* c2 does not pass for somebody else. */
    return length % 2 == 0;
}

static void on_asked(void *data, uint32_t id, const struct error *why)
{
    assert(data == &net && (id == 0) == (why != NULL) && id != SELF);
    net.n_asked++;
}

static void on_closed(void *data)
{
    assert(data == &net && net.n_streams == 0 && net.n_asked <= 1);
}

static void deliver(struct tls_stream *stream, const uint8_t *bytes, size_t length)
{
    net.callbacks->received(stream, bytes, length / 2);
    if (!stream->closing && length > 0) {
        net.callbacks->received(stream, bytes + length / 2, length - length / 2);
    }
}

/* No fuzzer guesses a length: where the input is text, each line becomes a frame. */
static void make_frames(const uint8_t *bytes, size_t length, struct buffer *ret_frames)
{
    const uint8_t *end = bytes + length;
    if (length == 0 || *bytes != '{') {
        buffer_add(ret_frames, bytes, length);
        return;
    }
    while (bytes < end) {
        const uint8_t *line_end = memchr(bytes, '\n', (size_t)(end - bytes));
        size_t size = (size_t)((line_end == NULL ? end : line_end) - bytes);
        buffer_add_u32(ret_frames, (uint32_t)size);
        buffer_add(ret_frames, bytes, size);
        bytes += size + 1;
    }
}

/* One controller in a group of three; everybody who dials it, and whom it dials, says the same. */
static struct links *open_links(uv_loop_t *loop)
{
    struct group group = {.index = 5, .n = OTHER};
    for (uint32_t id = SELF; id <= OTHER; id++) {
        group.members[id - 1].member =
            (struct raftlog_member){.id = id, .name = {'c', (char)('0' + id)}, .peer = "127.0.0.1:1"};
    }
    const struct links_options options = {
        .self = group.members[0].member, .listen = "127.0.0.1:1", .election_timeout_ms = 1000};
    const struct links_callbacks callbacks = {.data = &net, .received = on_received, .asked = on_asked};
    struct links *links;
    int rv = links_open(loop, NULL, &options, &callbacks, &links, NULL);
    assert(rv == ERR_OK);
    links_set_group(links, &group, true); /* It dials two, on two lanes. */
    rv = links_ask(links, &(struct raftlog_member){.name = "c2"});
    assert(rv == ERR_OK);
    for (enum lane lane = 0; lane < LANES; lane++) {
        net.on_connection(net.listener, 0);
    }
    return links;
}

void fuzz_hello(const uint8_t *bytes, size_t length)
{
    static uv_loop_t loop;
    struct buffer frames = {0};
    if (loop.data == NULL) {
        loop.data = &loop;
        log_configure(LOG_LEVEL_ERROR, false);
        (void)uv_loop_init(&loop);
    }
    make_frames(bytes, length, &frames);
    net.n_asked = 0;
    struct links *links = open_links(&loop);
    unsigned n_dialled = net.n_streams - LANES;
    for (unsigned i = 0; i < net.n_streams; i++) {
        net.protocol = i < n_dialled ? NULL : links_protocols[i - n_dialled];
        net.callbacks->opened(net.streams[i]);
        deliver(net.streams[i], frames.bytes, frames.length);
    }
    assert(!links_connected(links, OTHER));
    end_closed();
    links_close(links, on_closed);
    end_closed();
    int n_left = uv_run(&loop, UV_RUN_DEFAULT);
    assert(n_left == 0);
    buffer_release(&frames);
}
