#define _GNU_SOURCE /* struct ucred */
#include "hooks/pooler_call.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/container.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/pooler_protocol.h"

struct pooler_call {
    struct hook_run *run;
    pooler_call_cb cb;
    int fd; /* -1: the call is ending. */
    uv_poll_t readable;
    uv_timer_t timer;
    unsigned n_handles;
    uint64_t end_ms, heard_ms;
    struct json_reader reader;
    json_t *answer;
    bool is_canceled;
    /* The input. */
    char *command, *stdin_text;
    json_t *environment;
    bool waits;
};

static void fall_back(const struct pooler_call *call, const char *event, uint64_t timeout_ms)
{
    const size_t n = json_array_size(call->environment);
    const char **environment = allocate((n + 1) * sizeof *environment);
    const char *new_event = PHRASE("PGREGENT_EVENT=%s", event);
    const char *new_deadline = PHRASE("PGREGENT_DEADLINE_MS=%" PRIu64, timeout_ms);
    for (size_t i = 0; i < n; i++) {
        const char *old = json_string_value(json_array_get(call->environment, i));
        environment[i] = starts_with(old, "PGREGENT_EVENT=") && *event != '\0'       ? new_event
                         : starts_with(old, "PGREGENT_DEADLINE_MS=") && !call->waits ? new_deadline
                                                                                     : old;
    }
    call->cb(call->run,
             &(struct hook_input){call->command, environment, call->stdin_text, timeout_ms, call->waits}, -1,
             "");
    free((void *)environment);
}

static void on_closed(uv_handle_t *handle)
{
    struct pooler_call *call = handle->data;
    const uint64_t now = clock_now_ms();
    if (--call->n_handles > 0) {
        return;
    }
    if (json_object_get(call->answer, "code") != NULL) {
        call->cb(call->run, NULL, json_count_at(call->answer, "code") != 0,
                 json_text_at(call->answer, "output"));
    } else if (call->is_canceled || now >= call->end_ms) {
        call->run->timed_out = !call->is_canceled;
        call->cb(call->run, NULL, -1, call->is_canceled ? "canceled" : "");
    } else {
        /* The agent chooses no other event than this one, which only makes the routes right. */
        const bool is_routed = strcmp(json_text_at(call->answer, "script"), "replicas") == 0;
        fall_back(call, is_routed ? "replicas" : "", call->end_ms - now);
    }
    json_reader_release(&call->reader);
    json_decref(call->answer);
    json_decref(call->environment);
    free(call->command);
    free(call->stdin_text);
    free(call);
}

static void hang_up(struct pooler_call *call)
{
    if (call->fd >= 0) {
        uv_close((uv_handle_t *)&call->readable, on_closed);
        uv_close((uv_handle_t *)&call->timer, on_closed);
        (void)close(call->fd);
        call->fd = -1;
    }
}

static bool on_message(void *data, json_t *message)
{
    struct pooler_call *call = data;
    call->heard_ms = clock_now_ms();
    call->answer = json_object_size(message) > 0 ? json_incref(message) : NULL;
    return call->answer == NULL;
}

static void receive(struct pooler_call *call)
{
    char bytes[4096];
    const ssize_t got = recv(call->fd, bytes, sizeof bytes, MSG_DONTWAIT);
    const bool is_open = got > 0 ? json_reader_feed(&call->reader, bytes, (size_t)got, on_message, call)
                                 : got < 0 && errno == EAGAIN;
    const uint64_t now = clock_now_ms();
    if (!is_open || call->answer != NULL || now >= call->end_ms ||
        now - call->heard_ms >= POOLER_SILENCE_MS) {
        hang_up(call);
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)status; /* An error shows in recv(). */
    (void)events;
    receive(poll->data);
}

static void on_timer(uv_timer_t *timer)
{
    receive(timer->data);
}

/* The agent must be able to write the routes: by their group, or in a container as their owner. */
static int connect_to_agent(const char *routes)
{
    struct stat file;
    struct sockaddr_un address;
    struct ucred peer;
    const bool is_owner = container_is_here();
    if (stat(routes, &file) != 0 || (!is_owner && (file.st_mode & S_IWGRP) == 0)) {
        return -1;
    }
    const socklen_t length = pooler_address(routes, &address);
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && (connect(fd, (const struct sockaddr *)&address, length) != 0 ||
                    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) != 0 ||
                    (is_owner ? peer.uid != file.st_uid : peer.gid != file.st_gid))) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* The hook's logins stay here. */
static bool send_request(int fd, const char *const *environment)
{
    json_t *request = json_object();
    for (; *environment != NULL; environment++) {
        const char *variable = *environment, *value = strchr(variable, '=');
        if (value != NULL && (starts_with(variable, "PGREGENT_") || starts_with(variable, "PGBOUNCER_")) &&
            !starts_with(variable, "PGBOUNCER_ADMIN=") && !starts_with(variable, "PGBOUNCER_SERVER_LOGIN=")) {
            (void)json_object_set_new(request, PHRASE("%.*s", (int)(value - variable), variable),
                                      json_printable(value + 1));
        }
    }
    char *text = json_dumps(request, JSON_COMPACT);
    const size_t length = text != NULL ? strlen(text) : 0;
    if (text != NULL) {
        text[length] = '\n';
    }
    const bool is_sent = text != NULL && send(fd, text, length + 1, MSG_NOSIGNAL) == (ssize_t)length + 1;
    free(text);
    json_decref(request);
    return is_sent;
}

struct pooler_call *pooler_call_start(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input,
                                      pooler_call_cb cb)
{
    const char *const *routes = input->environment;
    while (routes != NULL && *routes != NULL && !starts_with(*routes, "PGBOUNCER_INI=")) {
        routes++;
    }
    const int fd = routes != NULL && *routes != NULL && hook_declares(input->command, "agent")
                       ? connect_to_agent(strchr(*routes, '=') + 1)
                       : -1;
    if (fd < 0) {
        return NULL;
    }
    struct pooler_call *call = allocate(sizeof *call);
    if (!send_request(fd, input->environment) || uv_poll_init(loop, &call->readable, fd) != 0) {
        (void)close(fd);
        free(call);
        return NULL;
    }
    const char *stdin_text = input->stdin_text != NULL ? input->stdin_text : "";
    call->run = run;
    call->cb = cb;
    call->fd = fd;
    call->n_handles = 2;
    call->heard_ms = clock_now_ms();
    call->end_ms = call->heard_ms + input->timeout_ms;
    call->command = allocate_copy(input->command, strlen(input->command) + 1);
    call->stdin_text = allocate_copy(stdin_text, strlen(stdin_text) + 1);
    call->waits = input->waits;
    call->environment = json_array();
    for (const char *const *variable = input->environment; *variable != NULL; variable++) {
        (void)json_array_append_new(call->environment, json_string_nocheck(*variable));
    }
    (void)uv_timer_init(loop, &call->timer);
    call->readable.data = call->timer.data = call;
    (void)uv_poll_start(&call->readable, UV_READABLE, on_readable);
    (void)uv_timer_start(&call->timer, on_timer, POOLER_SILENCE_MS / 10, POOLER_SILENCE_MS / 10);
    return call;
}

void pooler_call_cancel(struct pooler_call *call)
{
    call->is_canceled = true;
    hang_up(call);
}
