/* TLS 1.3 between our own programs: both sides show a certificate, and both certificates come from the
 * group's own CA. A stream ends as soon as it is used with a peer whose certificate is revoked (revoked.h).
 *
 * A stream is one connection, dialled or accepted, with everything its owner would otherwise have to bound:
 * the time until it is of use, names to look up, a peer that vanished. A peer that misbehaves costs this
 * stream and no more. */
#ifndef BASE_TLS_H
#define BASE_TLS_H

#include <openssl/types.h>
#include <stdbool.h>
#include <uv.h>

#include "base/error.h"
#include "base/resolve.h"

/* What a certificate says: certificates.h writes it. */
enum tls_role { TLS_ROLE_NONE, TLS_ROLE_VIEWER, TLS_ROLE_OPERATOR, TLS_ROLE_CONTROLLER };

extern const char *const tls_role_names[]; /* by enum tls_role, ended by NULL */

struct tls_identity {
    char name[65];      /* CN */
    char group[33];     /* O: the group's id */
    enum tls_role role; /* OU */
    bool is_agent;      /* OU=agent. That is no role, so the API and the peer port admit no agent. */
    int64_t expiry_ms;  /* Wall clock. */
    int64_t issued_s;   /* Likewise. */
};

/* Clocks differ, so a certificate from the CA of this name is valid from a day before it was issued. */
#define TLS_CA_NAME "pgregent CA"
enum { TLS_BACKDATING_S = 86400 };

#define TLS_AGENT_UNIT "agent"
enum { TLS_AGENT_NAME_SIZE = 128 };

/* The subject alternative name that ties an agent's certificate to its node. No real host has such a name, so
 * the certificate cannot pass for a controller's API. */
char *tls_agent_name(const char *cluster, const char *node, char ret_name[TLS_AGENT_NAME_SIZE]);

void tls_identity_read(const X509 *certificate, struct tls_identity *ret_identity);

/* Why OpenSSL's last call failed, in its words, and only once; NULL: it does not say. */
const char *tls_last_error(void);
int tls_refuse_file(struct error *err, const char *path); /* The same as ERR_INVALID. */

/* Certificate, key and CA, as PEM files. @protocols (ALPN, ended by NULL, static) are those a dialler may
 * ask for. */
struct tls_context;
int tls_context_new(const char *ca, const char *certificate, const char *key, const char *const *protocols,
                    struct tls_context **ret, struct error *err);
const struct tls_identity *tls_context_identity(const struct tls_context *context);

/* For a public listener: asks for no certificate, and accepts TLS 1.2. tls_stream_peer() must not be called. */
void tls_context_admit_anyone(struct tls_context *context);

/* Whether they trust the same authorities and show the same certificate. */
bool tls_context_equals(const struct tls_context *a, const struct tls_context *b);

/* Streams that were made with it go on. */
void tls_context_free(struct tls_context *context);

struct tls_stream;

struct tls_callbacks {
    void (*opened)(
        struct tls_stream *stream); /* The peer is who its certificate says. The deadline runs on. */
    void (*received)(struct tls_stream *stream, const void *bytes, size_t length);
    /* The last one, always and once: the memory is the owner's again. */
    void (*closed)(struct tls_stream *stream, const struct error *why);
};

/* Embedded by the owner. */
struct tls_stream {
    void *data; /* The owner's. */
    /* Private. */
    const struct tls_callbacks *callbacks;
    SSL *ssl;
    BIO *in, *out;
    uv_tcp_t tcp;
    uv_timer_t deadline;
    uv_connect_t connecting;
    struct resolve resolving;
    struct addresses addresses;
    unsigned address; /* The one being dialled. */
    uint16_t port;
    unsigned handles;              /* not closed yet */
    uint64_t silence_ms, until_ms; /* The loop's clock. */
    unsigned revoked_generation;   /* That the peer's certificate has passed. */
    bool opened, closing;
    struct error why;
};

struct tls_stream_options {
    uint64_t timeout_ms; /* From now until tls_stream_settle(). */
    uint64_t silence_ms; /* Sent bytes that are not acknowledged for so long end the connection. */
};

/* Dial @address ("host:port"). ERR_OK, or ERR_INVALID and no callback. */
int tls_stream_connect(struct tls_stream *stream, uv_loop_t *loop, struct tls_context *context,
                       const char *address, const char *protocol, const struct tls_stream_options *options,
                       const struct tls_callbacks *callbacks);

/* How many TCP segments it has sent again, because they or their acknowledgements were lost. */
uint32_t tls_stream_retransmissions(const struct tls_stream *stream);

/* Take the next connection of @listener. */
void tls_stream_accept(struct tls_stream *stream, struct tls_context *context, uv_stream_t *listener,
                       const struct tls_stream_options *options, const struct tls_callbacks *callbacks);

/* The peer is of use: the deadline is lifted. */
void tls_stream_settle(struct tls_stream *stream);

/* Once opened. is_for: the certificate holds this name among its subject alternative names. speaks: it is the
 * protocol the dialler asked for. */
void tls_stream_peer(const struct tls_stream *stream, struct tls_identity *ret_identity);
const char *tls_stream_peer_address(const struct tls_stream *stream, char ret_address[RESOLVE_ADDRESS_SIZE]);
bool tls_stream_is_for(const struct tls_stream *stream, const char *name);
bool tls_stream_speaks(const struct tls_stream *stream, const char *protocol);

/* Everything is queued, however much; look at tls_stream_queued() first. Errors come as `closed`. */
void tls_stream_write(struct tls_stream *stream, const void *bytes, size_t length);
size_t tls_stream_queued(const struct tls_stream *stream);

/* For an opened stream on which only the peer writes. The peer sees the end at once, and what it has written until then
 * is still received. The stream closes when the peer closes it, or after the time of silence in its options. */
void tls_stream_drain(struct tls_stream *stream);

/* `closed` follows from the loop, with @why where it is the first reason. */
void tls_stream_close(struct tls_stream *stream, const struct error *why);

#endif
