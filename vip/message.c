#include "vip/message.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/filesystem.h"
#include "base/text.h"

enum { PAUSE_WAIT_MS = 1500, ASK_EVERY_MS = 20 };

static const char *const orders[] = {"ask", "release", "offer", "claim", "pause"};

static size_t dump(json_t *json, char ret_bytes[VIP_MESSAGE_SIZE])
{
    size_t length = json_dumpb(json, ret_bytes, VIP_MESSAGE_SIZE, JSON_COMPACT);
    json_decref(json);
    return length <= VIP_MESSAGE_SIZE ? length : 0;
}

size_t vip_request_encode(const struct vip_request *request, char ret_bytes[VIP_MESSAGE_SIZE])
{
    return dump(json_pack("{s:s, s:[bb], s:I, s:b}", "order", orders[request->order], "open",
                          request->is_open[VIP_SERVER], request->is_open[VIP_POOLER], "sent_ms",
                          (json_int_t)request->sent_ms, "standby", request->is_standby),
                ret_bytes);
}

bool vip_request_decode(const char *bytes, size_t length, struct vip_request *ret_request)
{
    json_t *json = json_loadb(bytes, length, 0, NULL);
    const char *order = "";
    int server = 0, pooler = 0;
    json_int_t sent_ms = 0;
    bool is_valid = json_unpack(json, "{s:s, s:[bb], s:I}", "order", &order, "open", &server, &pooler,
                                "sent_ms", &sent_ms) == 0;
    *ret_request = (struct vip_request){.is_open = {server, pooler},
                                        .is_standby = json_is_true(json_object_get(json, "standby")),
                                        .sent_ms = (uint64_t)sent_ms};
    for (enum vip_order each = VIP_ASK; each <= VIP_PAUSE; each++) {
        ret_request->order = strcmp(order, orders[each]) == 0 ? each : ret_request->order;
    }
    json_decref(json);
    return is_valid;
}

#define ANSWER_LAYOUT "{s:b, s:b, s:b, s:[bb], s:s, s:s, s:b}"

size_t vip_answer_encode(const struct vip_answer *answer, char ret_bytes[VIP_MESSAGE_SIZE])
{
    return dump(json_pack(ANSWER_LAYOUT, "holds", answer->holds, "outside", answer->is_outside, "unfiltered",
                          answer->is_unfiltered, "drained", answer->is_drained[VIP_SERVER],
                          answer->is_drained[VIP_POOLER], "obstacle", answer->obstacle, "rival",
                          answer->rival, "pooler_stopped", answer->is_pooler_stopped),
                ret_bytes);
}

bool vip_answer_decode(const char *bytes, size_t length, struct vip_answer *ret_answer)
{
    json_t *json = json_loadb(bytes, length, 0, NULL);
    const char *obstacle, *rival;
    int holds, outside, unfiltered, server, pooler, stopped;
    bool is_valid = json_unpack(json, ANSWER_LAYOUT, "holds", &holds, "outside", &outside, "unfiltered",
                                &unfiltered, "drained", &server, &pooler, "obstacle", &obstacle, "rival",
                                &rival, "pooler_stopped", &stopped) == 0;
    if (is_valid) {
        *ret_answer = (struct vip_answer){.holds = holds,
                                          .is_outside = outside,
                                          .is_unfiltered = unfiltered,
                                          .is_pooler_stopped = stopped,
                                          .is_drained = {server, pooler}};
        (void)text_format(ret_answer->obstacle, sizeof ret_answer->obstacle, "%s", obstacle);
        (void)text_format(ret_answer->rival, sizeof ret_answer->rival, "%s", rival);
    }
    json_decref(json);
    return is_valid;
}

static struct sockaddr_un name_of(const struct vip_config *config)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    (void)text_format(name.sun_path, sizeof name.sun_path, "%s", config->socket);
    return name;
}

static int open_as(struct sockaddr_un name, socklen_t size)
{
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && bind(fd, (const struct sockaddr *)&name, size) != 0) {
        (void)close_keeping_errno(fd, false);
        return -1;
    }
    return fd;
}

int vip_listen(const struct vip_config *config)
{
    (void)unlink(config->socket);
    return open_as(name_of(config), sizeof(struct sockaddr_un));
}

/* The kernel chooses its name. */
int vip_open(void)
{
    return open_as((struct sockaddr_un){.sun_family = AF_UNIX}, sizeof(sa_family_t));
}

/* It connects each time, because pgregent-vip may have restarted. A connected socket takes no other sender's datagrams. */
bool vip_send(int fd, const struct vip_config *config, struct vip_request request)
{
    char bytes[VIP_MESSAGE_SIZE];
    const struct sockaddr_un name = name_of(config);
    request.sent_ms = clock_now_ms();
    return connect(fd, (const struct sockaddr *)&name, sizeof name) == 0 &&
           (send(fd, bytes, vip_request_encode(&request, bytes), 0) >= 0 || errno == EAGAIN);
}

bool vip_receive(int fd, struct vip_answer *ret_answer)
{
    char bytes[VIP_MESSAGE_SIZE];
    bool has_answer = false;
    for (ssize_t length; (length = recv(fd, bytes, sizeof bytes, 0)) >= 0;) {
        has_answer |= vip_answer_decode(bytes, (size_t)length, ret_answer);
    }
    return has_answer;
}

void vip_pause(const struct vip_config *config, enum vip_port port)
{
    const struct vip_request request = {.order = VIP_PAUSE,
                                        .is_open = {port != VIP_SERVER, port != VIP_POOLER}};
    struct vip_answer answer;
    struct pollfd reader = {.fd = *config->socket == '\0' ? -1 : vip_open(), .events = POLLIN};
    if (reader.fd < 0) {
        return;
    }
    for (uint64_t start_ms = clock_now_ms();
         clock_now_ms() - start_ms < PAUSE_WAIT_MS && vip_send(reader.fd, config, request);
         (void)poll(NULL, 0, ASK_EVERY_MS)) {
        (void)poll(&reader, 1, ASK_EVERY_MS);
        if (vip_receive(reader.fd, &answer) && answer.is_drained[port]) {
            break;
        }
    }
    (void)close(reader.fd);
}
