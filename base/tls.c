/* dialling:   resolving ──> connecting ──> handshake ──opened──> in use
 *                          to one address
 *                          after the other
 * accepting:                               handshake ──opened──> in use
 *
 * From every state to closing, by an error, the deadline or the owner, who is told once all handles are
 * closed. OpenSSL sees two memory buffers, never the socket: what arrives goes into one, what it wants sent
 * is taken from the other after each call. */
#include "base/tls.h"

#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/address.h"
#include "base/revoked.h"
#include "base/validity.h"

const char *const tls_role_names[] = {"none", "viewer", "operator", "controller", NULL};

struct tls_context {
    SSL_CTX *ssl;
    struct tls_identity identity;
};

/* Certificates */

static void read_name(const X509 *certificate, int nid, char *ret_text, int size)
{
    if (X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), nid, ret_text, size) < 0) {
        ret_text[0] = '\0';
    }
}

static int64_t read_time_of_issue(const X509 *certificate)
{
    struct tm start = {0};
    return ASN1_TIME_to_tm(X509_get0_notBefore(certificate), &start) != 1
               ? 0
               : (int64_t)timegm(&start) + (validity_is_ours(certificate) ? TLS_BACKDATING_S : 0);
}

void tls_identity_read(const X509 *certificate, struct tls_identity *ret_identity)
{
    char role[16];
    struct tm expiry = {0};
    *ret_identity = (struct tls_identity){.role = TLS_ROLE_NONE, .issued_s = read_time_of_issue(certificate)};
    read_name(certificate, NID_commonName, ret_identity->name, sizeof ret_identity->name);
    read_name(certificate, NID_organizationName, ret_identity->group, sizeof ret_identity->group);
    read_name(certificate, NID_organizationalUnitName, role, sizeof role);
    for (int i = 0; tls_role_names[i] != NULL; i++) {
        if (strcmp(role, tls_role_names[i]) == 0) {
            ret_identity->role = (enum tls_role)i;
        }
    }
    ret_identity->is_agent = strcmp(role, TLS_AGENT_UNIT) == 0;
    if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &expiry) == 1) {
        ret_identity->expiry_ms = (int64_t)timegm(&expiry) * 1000;
    }
}

char *tls_agent_name(const char *cluster, const char *node, char ret_name[TLS_AGENT_NAME_SIZE])
{
    (void)snprintf(ret_name, TLS_AGENT_NAME_SIZE, "%s.%s.pgregent-agent", node, cluster);
    return ret_name;
}

const char *tls_last_error(void)
{
    const char *text = ERR_reason_error_string(ERR_peek_last_error());
    ERR_clear_error();
    return text;
}

int tls_refuse_file(struct error *err, const char *path)
{
    const char *text = tls_last_error();
    return error_set(err, ERR_INVALID, "%s: %s", path, text != NULL ? text : "cannot be used");
}

/* The first of ours that the dialler offers; each stands there behind its length. */
static int choose_protocol(SSL *ssl, const unsigned char **ret, unsigned char *ret_length,
                           const unsigned char *offered, unsigned offered_length, void *data)
{
    (void)ssl;
    for (const char *const *ours = data; *ours != NULL; ours++) {
        for (unsigned at = 0; at < offered_length; at += 1u + offered[at]) {
            if (offered[at] == strlen(*ours) && memcmp(offered + at + 1, *ours, offered[at]) == 0) {
                *ret = offered + at + 1;
                *ret_length = offered[at];
                return SSL_TLSEXT_ERR_OK;
            }
        }
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

static int load_files(SSL_CTX *ssl, const char *ca, const char *certificate, const char *key,
                      struct error *err)
{
    if (SSL_CTX_load_verify_file(ssl, ca) != 1) {
        return tls_refuse_file(err, ca);
    }
    /* The CA file may hold just an intermediate CA, so that the rest of a company's CA is not trusted. */
    (void)X509_STORE_set_flags(SSL_CTX_get_cert_store(ssl), X509_V_FLAG_PARTIAL_CHAIN);
    if (SSL_CTX_use_certificate_chain_file(ssl, certificate) != 1) {
        return tls_refuse_file(err, certificate);
    }
    if (SSL_CTX_use_PrivateKey_file(ssl, key, SSL_FILETYPE_PEM) != 1) {
        return tls_refuse_file(err, key);
    }
    return ERR_OK;
}

int tls_context_new(const char *ca, const char *certificate, const char *key, const char *const *protocols,
                    struct tls_context **ret, struct error *err)
{
    struct tls_context *context = calloc(1, sizeof *context);
    SSL_CTX *ssl = SSL_CTX_new(TLS_method());
    if (context == NULL || ssl == NULL) {
        free(context);
        SSL_CTX_free(ssl);
        return error_set(err, ERR_NOMEM, "out of memory");
    }
    context->ssl = ssl;
    (void)SSL_CTX_set_min_proto_version(ssl, TLS1_3_VERSION);
    SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, validity_verify);
    (void)SSL_CTX_set_num_tickets(ssl, 0);
    (void)SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_alpn_select_cb(ssl, choose_protocol, (void *)(uintptr_t)protocols);
    int rv = load_files(ssl, ca, certificate, key, err);
    if (rv != ERR_OK) {
        tls_context_free(context);
        return rv;
    }
    tls_identity_read(SSL_CTX_get0_certificate(ssl), &context->identity);
    *ret = context;
    return ERR_OK;
}

const struct tls_identity *tls_context_identity(const struct tls_context *context)
{
    return &context->identity;
}

void tls_context_admit_anyone(struct tls_context *context)
{
    (void)SSL_CTX_set_min_proto_version(context->ssl, TLS1_2_VERSION);
    SSL_CTX_set_verify(context->ssl, SSL_VERIFY_NONE, NULL);
}

bool tls_context_equals(const struct tls_context *a, const struct tls_context *b)
{
    const STACK_OF(X509_OBJECT) *ours = X509_STORE_get0_objects(SSL_CTX_get_cert_store(a->ssl));
    const STACK_OF(X509_OBJECT) *theirs = X509_STORE_get0_objects(SSL_CTX_get_cert_store(b->ssl));
    bool equal = X509_cmp(SSL_CTX_get0_certificate(a->ssl), SSL_CTX_get0_certificate(b->ssl)) == 0 &&
                 sk_X509_OBJECT_num(ours) == sk_X509_OBJECT_num(theirs);
    for (int i = 0; equal && i < sk_X509_OBJECT_num(ours); i++) {
        const X509 *one = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(ours, i));
        const X509 *other = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(theirs, i));
        equal = one != NULL && other != NULL && X509_cmp(one, other) == 0;
    }
    return equal;
}

void tls_context_free(struct tls_context *context)
{
    if (context != NULL) {
        SSL_CTX_free(context->ssl);
        free(context);
    }
}

/* The life of a stream */

static void on_handle_closed(uv_handle_t *handle)
{
    struct tls_stream *stream = handle->data;
    if (--stream->handles == 0) {
        SSL_free(stream->ssl);
        stream->ssl = NULL;
        stream->callbacks->closed(stream, &stream->why);
    }
}

void tls_stream_close(struct tls_stream *stream, const struct error *why)
{
    if (stream->closing) {
        return;
    }
    stream->closing = true;
    if (why != NULL) {
        stream->why = *why;
    }
    resolve_cancel(&stream->resolving);
    if (!uv_is_closing((uv_handle_t *)&stream->tcp)) { /* Else on_passed_over() follows. */
        uv_close((uv_handle_t *)&stream->tcp, on_handle_closed);
    }
    uv_close((uv_handle_t *)&stream->deadline, on_handle_closed);
}

static void give_up(struct tls_stream *stream, int code, const char *what, const char *reason)
{
    struct error why = {0};
    (void)error_set(&why, code, "%s: %s", what, reason);
    tls_stream_close(stream, &why);
}

/* The thread has one queue of errors for all who use OpenSSL, and SSL_get_error() takes whatever is in it for
 * the last call's. libpq leaves some there after a login that failed. So this comes before every SSL call. */
static SSL *begin_call(const struct tls_stream *stream)
{
    ERR_clear_error();
    return stream->ssl;
}

/* The reason of an SSL call that did not work, in the words a person can act on. */
static void give_up_ssl(struct tls_stream *stream)
{
    long verdict = SSL_get_verify_result(stream->ssl);
    const char *text = tls_last_error();
    if (verdict != X509_V_OK) {
        give_up(stream, ERR_REJECTED, "the peer's certificate", X509_verify_cert_error_string(verdict));
    } else {
        give_up(stream, ERR_REJECTED, "TLS", text != NULL ? text : "the peer closed the connection");
    }
}

/* After the handshake. Closes the stream if it returns false. */
static bool is_peer_admitted(struct tls_stream *stream)
{
    struct error why = {0};
    if (stream->revoked_generation != revoked_generation() &&
        revoked_check(SSL_get0_peer_certificate(stream->ssl), &why) != ERR_OK) {
        tls_stream_close(stream, &why);
        return false;
    }
    stream->revoked_generation = revoked_generation();
    return true;
}

/* Writing */

struct write {
    uv_write_t request;
    struct tls_stream *stream;
    char bytes[];
};

static void on_written(uv_write_t *request, int status)
{
    struct write *write = request->data;
    if (status < 0) {
        give_up(write->stream, ERR_UNREACHABLE, "writing", uv_strerror(status));
    }
    free(write);
}

/* Send what OpenSSL has left in its buffer: at once as far as the socket takes it, the rest from a copy. */
static void flush(struct tls_stream *stream)
{
    char *bytes;
    long pending = BIO_get_mem_data(stream->out, &bytes);
    if (pending <= 0 || stream->closing) {
        return;
    }
    size_t length = (size_t)pending;
    uv_buf_t buf = uv_buf_init(bytes, (unsigned)length);
    int sent = uv_try_write((uv_stream_t *)&stream->tcp, &buf, 1);
    size_t done = sent > 0 ? (size_t)sent : 0;
    if (done < length) {
        struct write *write = malloc(sizeof *write + length - done);
        if (write == NULL) {
            give_up(stream, ERR_NOMEM, "writing", "out of memory");
            return;
        }
        write->stream = stream;
        write->request.data = write;
        (void)memcpy(write->bytes, bytes + done, length - done);
        buf = uv_buf_init(write->bytes, (unsigned)(length - done));
        int rv = uv_write(&write->request, (uv_stream_t *)&stream->tcp, &buf, 1, on_written);
        if (rv != 0) {
            free(write);
            give_up(stream, ERR_UNREACHABLE, "writing", uv_strerror(rv));
        }
    }
    (void)BIO_reset(stream->out);
}

void tls_stream_write(struct tls_stream *stream, const void *bytes, size_t length)
{
    size_t written;
    if (stream->closing || length == 0 || (stream->opened && !is_peer_admitted(stream))) {
        return;
    }
    if (SSL_write_ex(begin_call(stream), bytes, length, &written) != 1) {
        give_up_ssl(stream);
        return;
    }
    flush(stream);
}

size_t tls_stream_queued(const struct tls_stream *stream)
{
    return uv_stream_get_write_queue_size((const uv_stream_t *)&stream->tcp);
}

static struct tcp_info read_tcp_info(const struct tls_stream *stream)
{
    struct tcp_info info = {0};
    uv_os_fd_t fd;
    if (uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0) {
        (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info});
    }
    return info;
}

uint32_t tls_stream_retransmissions(const struct tls_stream *stream)
{
    return read_tcp_info(stream).tcpi_total_retrans;
}

/* Reading */

static void drive(struct tls_stream *stream)
{
    unsigned char bytes[16384]; /* One TLS record. */
    size_t length;
    if (!stream->opened) {
        int rv = SSL_do_handshake(begin_call(stream));
        flush(stream);
        if (rv != 1) {
            if (SSL_get_error(stream->ssl, rv) != SSL_ERROR_WANT_READ) {
                give_up_ssl(stream);
            }
            return;
        }
        if (!is_peer_admitted(stream)) {
            return;
        }
        stream->opened = true;
        if (stream->addresses.n > 1) {
            resolve_prefer(&stream->resolving, stream->addresses.list[stream->address]);
        }
        stream->callbacks->opened(stream);
    }
    while (!stream->closing && is_peer_admitted(stream)) {
        int rv = SSL_read_ex(begin_call(stream), bytes, sizeof bytes, &length);
        if (rv == 1) {
            stream->callbacks->received(stream, bytes, length);
        } else if (SSL_get_error(stream->ssl, rv) == SSL_ERROR_WANT_READ) {
            flush(stream);
            return;
        } else {
            give_up_ssl(stream);
        }
    }
}

/* Nothing is read into it before the last of it was used: one buffer serves all streams of a thread. */
static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    static _Thread_local char bytes[32768];
    (void)handle;
    (void)suggested;
    *ret_buf = uv_buf_init(bytes, sizeof bytes);
}

static void on_read(uv_stream_t *tcp, ssize_t length, const uv_buf_t *buf)
{
    struct tls_stream *stream = tcp->data;
    if (length < 0) {
        give_up(stream, ERR_UNREACHABLE, "reading",
                length == UV_EOF ? "the peer closed the connection" : uv_strerror((int)length));
    } else if (length > 0 && !stream->closing) {
        (void)BIO_write(stream->in, buf->base, (int)length);
        drive(stream);
    }
}

/* Beginning */

static void pass_over(struct tls_stream *stream);

static void on_deadline(uv_timer_t *timer)
{
    struct tls_stream *stream = timer->data;
    if (uv_now(timer->loop) < stream->until_ms) {
        pass_over(stream);
    } else {
        give_up(stream, ERR_TIMEOUT, "connecting", "no answer in time");
    }
}

/* What is left of the time, divided among so many addresses. */
static void set_deadline(struct tls_stream *stream, unsigned addresses)
{
    uint64_t now = uv_now(stream->deadline.loop);
    uint64_t left_ms = stream->until_ms > now ? stream->until_ms - now : 0;
    (void)uv_timer_start(&stream->deadline, on_deadline, left_ms / addresses, 0);
}

void tls_stream_settle(struct tls_stream *stream)
{
    (void)uv_timer_stop(&stream->deadline);
}

void tls_stream_drain(struct tls_stream *stream)
{
    uv_os_fd_t fd;
    if (uv_fileno((uv_handle_t *)&stream->tcp, &fd) == 0) {
        (void)shutdown(fd, SHUT_WR);
        stream->until_ms = 0;
        (void)uv_timer_start(&stream->deadline, on_deadline, stream->silence_ms, 0);
    }
}

/* A peer that vanished is noticed by what it does not acknowledge, and an idle one by keepalives. */
static void begin(struct tls_stream *stream)
{
    int fd;
    unsigned silence_ms = (unsigned)stream->silence_ms;
    (void)uv_tcp_nodelay(&stream->tcp, 1);
    (void)uv_tcp_keepalive(&stream->tcp, 1, 2);
    if (uv_fileno((uv_handle_t *)&stream->tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &silence_ms, sizeof silence_ms);
    }
    int rv = uv_read_start((uv_stream_t *)&stream->tcp, on_allocate, on_read);
    if (rv != 0) {
        give_up(stream, ERR_UNREACHABLE, "reading", uv_strerror(rv));
        return;
    }
    drive(stream);
}

static void on_connected(uv_connect_t *request, int status)
{
    struct tls_stream *stream = request->data;
    if (uv_is_closing((uv_handle_t *)&stream->tcp)) {
        return;
    }
    if (status == 0) {
        set_deadline(stream, 1);
        begin(stream);
    } else if (stream->address + 1 < stream->addresses.n) {
        pass_over(stream);
    } else {
        give_up(stream, ERR_UNREACHABLE, "connecting", uv_strerror(status));
    }
}

static void dial(struct tls_stream *stream)
{
    struct sockaddr_storage to;
    const char *address = stream->addresses.list[stream->address];
    if (uv_ip4_addr(address, stream->port, (struct sockaddr_in *)&to) != 0) {
        (void)uv_ip6_addr(address, stream->port, (struct sockaddr_in6 *)&to);
    }
    set_deadline(stream, stream->addresses.n - stream->address);
    stream->connecting.data = stream;
    int rv = uv_tcp_connect(&stream->connecting, &stream->tcp, (const struct sockaddr *)&to, on_connected);
    if (rv != 0) {
        on_connected(&stream->connecting, rv);
    }
}

static void on_passed_over(uv_handle_t *tcp)
{
    struct tls_stream *stream = tcp->data;
    if (stream->closing) {
        on_handle_closed(tcp);
        return;
    }
    (void)uv_tcp_init(tcp->loop, &stream->tcp);
    stream->address++;
    dial(stream);
}

/* The address does not answer: on to the next one, with a new socket. */
static void pass_over(struct tls_stream *stream)
{
    uv_close((uv_handle_t *)&stream->tcp, on_passed_over);
}

static void on_resolved(struct resolve *resolving, const struct addresses *addresses, const struct error *err)
{
    struct tls_stream *stream = resolving->data;
    if (addresses != NULL) {
        stream->addresses = *addresses;
        dial(stream);
    } else {
        tls_stream_close(stream, err);
    }
}

static void set_up(struct tls_stream *stream, uv_loop_t *loop, struct tls_context *context,
                   const struct tls_stream_options *options, const struct tls_callbacks *callbacks)
{
    void *data = stream->data;
    *stream = (struct tls_stream){.data = data,
                                  .callbacks = callbacks,
                                  .handles = 2,
                                  .silence_ms = options->silence_ms,
                                  .until_ms = uv_now(loop) + options->timeout_ms};
    stream->ssl = SSL_new(context->ssl);
    stream->in = BIO_new(BIO_s_mem());
    stream->out = BIO_new(BIO_s_mem());
    if (stream->ssl == NULL || stream->in == NULL || stream->out == NULL) {
        abort(); /* Out of memory, with nobody to tell. */
    }
    SSL_set_bio(stream->ssl, stream->in, stream->out);
    (void)uv_tcp_init(loop, &stream->tcp);
    (void)uv_timer_init(loop, &stream->deadline);
    stream->tcp.data = stream->deadline.data = stream->resolving.data = stream;
    set_deadline(stream, 1);
}

int tls_stream_connect(struct tls_stream *stream, uv_loop_t *loop, struct tls_context *context,
                       const char *address, const char *protocol, const struct tls_stream_options *options,
                       const struct tls_callbacks *callbacks)
{
    char host[256];
    unsigned char wanted[32];
    uint16_t port;
    if (!address_parse(address, host, sizeof host, &port)) {
        return ERR_INVALID;
    }
    set_up(stream, loop, context, options, callbacks);
    stream->port = port;
    SSL_set_connect_state(stream->ssl);
    int length = snprintf((char *)wanted, sizeof wanted, "%c%s", (int)strlen(protocol), protocol);
    (void)SSL_set_alpn_protos(stream->ssl, wanted, (unsigned)length);
    if (resolve_is_address(host, &stream->addresses)) {
        dial(stream);
    } else if (resolve_start(&stream->resolving, loop, host, on_resolved) != 0) {
        give_up(stream, ERR_UNREACHABLE, "connecting", "the name cannot be looked up");
    }
    return ERR_OK;
}

void tls_stream_accept(struct tls_stream *stream, struct tls_context *context, uv_stream_t *listener,
                       const struct tls_stream_options *options, const struct tls_callbacks *callbacks)
{
    set_up(stream, listener->loop, context, options, callbacks);
    SSL_set_accept_state(stream->ssl);
    int rv = uv_accept(listener, (uv_stream_t *)&stream->tcp);
    if (rv == 0) {
        begin(stream);
    } else {
        give_up(stream, ERR_IO, "accepting", uv_strerror(rv));
    }
}

/* The peer */

void tls_stream_peer(const struct tls_stream *stream, struct tls_identity *ret_identity)
{
    tls_identity_read(SSL_get0_peer_certificate(stream->ssl), ret_identity);
}

const char *tls_stream_peer_address(const struct tls_stream *stream, char ret_address[RESOLVE_ADDRESS_SIZE])
{
    struct sockaddr_storage peer;
    int size = sizeof peer;
    if (uv_tcp_getpeername(&stream->tcp, (struct sockaddr *)&peer, &size) != 0 ||
        getnameinfo((struct sockaddr *)&peer, (socklen_t)size, ret_address, RESOLVE_ADDRESS_SIZE, NULL, 0,
                    NI_NUMERICHOST) != 0) {
        *ret_address = '\0';
    }
    return ret_address;
}

bool tls_stream_is_for(const struct tls_stream *stream, const char *name)
{
    return X509_check_host(SSL_get0_peer_certificate(stream->ssl), name, 0,
                           X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS, NULL) == 1;
}

bool tls_stream_speaks(const struct tls_stream *stream, const char *protocol)
{
    const unsigned char *chosen;
    unsigned length;
    SSL_get0_alpn_selected(stream->ssl, &chosen, &length);
    return length == strlen(protocol) && memcmp(chosen, protocol, length) == 0;
}
