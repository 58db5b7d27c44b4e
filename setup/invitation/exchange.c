#include "setup/invitation/exchange.h"

#include <errno.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/lobby.h"
#include "setup/host/network.h"
#include "setup/host/text.h"

#define IDENTITY "pgregent-join-1"
#define INQUIRY  "?\n"

enum {
    HANDSHAKES_MAX = 64,
    CHILD_LIFE_S = 10,
    POLL_MS = 250,
    TICK_MS = 3000,
    REQUEST_MAX = 128,
    ANSWER_MAX = 16 << 20,
};

static unsigned derive_key(SSL *ssl, unsigned char *ret_key, unsigned size)
{
    const char *text = SSL_get_app_data(ssl);
    return size >= SHA256_DIGEST_LENGTH && SHA256((const unsigned char *)text, strlen(text), ret_key) != NULL
               ? SHA256_DIGEST_LENGTH
               : 0;
}

static unsigned on_client_key(SSL *ssl, const char *hint, char *ret_identity, unsigned identity_size,
                              unsigned char *ret_key, unsigned key_size)
{
    (void)hint;
    (void)snprintf(ret_identity, identity_size, IDENTITY);
    return derive_key(ssl, ret_key, key_size);
}

static unsigned on_server_key(SSL *ssl, const char *identity, unsigned char *ret_key, unsigned key_size)
{
    return identity != NULL && strcmp(identity, IDENTITY) == 0 ? derive_key(ssl, ret_key, key_size) : 0;
}

/* NULL unless the other side has proved that it knows the token. */
static SSL *shake_hands(int fd, const struct token *token, bool is_server)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    SSL *ssl = context == NULL ? NULL : SSL_new(context);
    SSL_CTX_free(context);
    if (ssl == NULL) {
        return NULL;
    }
    (void)signal(SIGPIPE, SIG_IGN);
    if (is_server) {
        SSL_set_psk_server_callback(ssl, on_server_key);
    } else {
        SSL_set_psk_client_callback(ssl, on_client_key);
        SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL); /* With no CA, so that no certificate can stand in. */
    }
    bool is_proved = SSL_set_app_data(ssl, text_printf(IDENTITY " %s", token_format(token))) == 1 &&
                     SSL_set_min_proto_version(ssl, TLS1_3_VERSION) == 1 &&
                     SSL_set_num_tickets(ssl, 0) == 1 &&
                     SSL_set_ciphersuites(ssl, "TLS_AES_128_GCM_SHA256") == 1 && SSL_set_fd(ssl, fd) == 1 &&
                     (is_server ? SSL_accept(ssl) : SSL_connect(ssl)) == 1 && SSL_session_reused(ssl) == 1;
    if (!is_proved) {
        SSL_free(ssl);
    }
    return is_proved ? ssl : NULL;
}

static bool send_text(SSL *ssl, const char *text)
{
    size_t written;
    return SSL_write_ex(ssl, text, strlen(text), &written) == 1;
}

/* NULL unless the other side has ended it properly. */
static const char *receive_all(SSL *ssl)
{
    struct text text;
    char bytes[4096];
    size_t n, length = 0;
    text_begin(&text);
    while (length <= ANSWER_MAX && SSL_read_ex(ssl, bytes, sizeof bytes, &n) == 1) {
        length += fwrite(bytes, 1, n, text.stream);
    }
    const char *all = text_end(&text);
    return length > 0 && (SSL_get_shutdown(ssl) & SSL_RECEIVED_SHUTDOWN) != 0 ? all : NULL;
}

static int ask(const struct token *token, const char *request, const char **ret_answer, struct error *err)
{
    const char *issuer = host_and_port(token->address, token->port);
    const char *address = network_is_name(token->address) ? network_resolve(token->address) : token->address;
    if (address == NULL) {
        return error_set(err, ERR_UNREACHABLE, "could not resolve %s", token->address);
    }
    int fd = network_connect(address, token->port);
    if (fd < 0) {
        return error_set(err, ERR_UNREACHABLE, "could not connect to %s: %s", issuer, strerror(errno));
    }
    SSL *ssl = shake_hands(fd, token, false);
    *ret_answer = ssl != NULL && send_text(ssl, request) ? receive_all(ssl) : NULL;
    int rv = ssl == NULL
                 ? error_report(err, ERR_REJECTED,
                                PROBLEM(.code = "token_refused",
                                        .message = text_printf("%s does not know this token", issuer)))
             : *ret_answer == NULL ? error_set(err, ERR_CLOSED, "%s sent no bundle", issuer)
                                   : ERR_OK;
    SSL_free(ssl);
    (void)close(fd);
    return rv;
}

int exchange_ask(const struct token *token, const char *name, const char *address, const char **ret_answer,
                 struct error *err)
{
    return ask(token, text_printf("%s %s\n", name, address), ret_answer, err);
}

int exchange_inquire(const struct token *token, const char **ret_answer, struct error *err)
{
    return ask(token, INQUIRY, ret_answer, err);
}

static const char *find_answer(const char *request, const struct exchange_server *server)
{
    if (server->describe != NULL && strcmp(request, INQUIRY) == 0) {
        return server->describe(server->data);
    }
    char **words = text_split(text_trim(request), ' ');
    if (words[0] == NULL || words[1] == NULL || !text_is_name(words[0])) {
        return NULL;
    }
    const char *address =
        server->describe != NULL && network_is_name(words[1]) ? words[1] : network_normalize(words[1]);
    return address == NULL ? NULL : server->answer(server->data, words[0], address);
}

static bool answer_request(int fd, const struct token *token, const struct exchange_server *server)
{
    char request[REQUEST_MAX] = "";
    size_t length;
    SSL *ssl = shake_hands(fd, token, true);
    (void)signal(SIGUSR1, SIG_IGN); /* From here on it does not give way. */
    if (ssl == NULL || SSL_read_ex(ssl, request, sizeof request - 1, &length) != 1) {
        return false;
    }
    const char *answer = find_answer(request, server);
    return answer != NULL && send_text(ssl, answer) && SSL_shutdown(ssl) >= 0;
}

/* A process that may still be in its handshake. */
struct child {
    struct guest guest; /* In no lobby: the entry is free. */
    pid_t pid;
};

enum { CHILDREN_NR = HANDSHAKES_MAX + 1 };

static void give_way(void *data)
{
    static bool has_complained;
    const struct child *child = data;
    if (!has_complained) {
        (void)fprintf(stderr, "%d connections have not proved the token; closing the oldest\n",
                      HANDSHAKES_MAX);
        has_complained = true;
    }
    (void)kill(child->pid, SIGUSR1);
}

static void add_child(struct lobby *lobby, struct child children[CHILDREN_NR], pid_t pid, int fd)
{
    struct child *child = children;
    while (child->guest.lobby != NULL) {
        child++;
    }
    child->pid = pid;
    lobby_enter(lobby, &child->guest, fd, child);
}

static void forget_child(struct child children[CHILDREN_NR], pid_t pid)
{
    for (struct child *child = children; child < children + CHILDREN_NR; child++) {
        if (child->pid == pid) {
            lobby_leave(&child->guest);
        }
    }
}

void exchange_serve(int listener, const struct token *token, const struct exchange_server *server)
{
    /* The second limit holds if the wall clock is set back. */
    uint64_t tick_ms = clock_now_ms(), end_ms = tick_ms + (uint64_t)(token->expires_s - time(NULL)) * 1000;
    struct lobby lobby = {.capacity = HANDSHAKES_MAX, .dismiss = give_way};
    struct child children[CHILDREN_NR] = {0};
    bool has_answered = false;
    for (;;) {
        struct pollfd waiting = {.fd = listener, .events = POLLIN};
        bool is_asked = poll(&waiting, 1, POLL_MS) == 1;
        if (time(NULL) >= token->expires_s || clock_now_ms() >= end_ms) {
            return;
        }
        int fd = is_asked ? accept(listener, NULL, NULL) : -1, status;
        pid_t child = fd >= 0 ? fork() : -1;
        if (child == 0) {
            (void)close(listener);
            (void)alarm(CHILD_LIFE_S);
            _exit(answer_request(fd, token, server) ? 0 : 1);
        }
        if (child > 0) {
            add_child(&lobby, children, child, fd);
        }
        if (fd >= 0) {
            (void)close(fd);
        }
        while ((child = waitpid(-1, &status, WNOHANG)) > 0) {
            forget_child(children, child);
            has_answered |= status == 0;
        }
        if (has_answered && server->tick != NULL && clock_now_ms() >= tick_ms) {
            server->tick(server->data);
            tick_ms = clock_now_ms() + TICK_MS;
        }
    }
}
