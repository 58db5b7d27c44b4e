/* What pgregent-vip is asked and answers: one JSON object in each datagram, over a Unix socket that only its user can
 * reach. No message names an address or a port number. Unknown members are ignored, so either side may be newer. */
#ifndef VIP_MESSAGE_H
#define VIP_MESSAGE_H

#include "vip/config.h"

enum { VIP_MESSAGE_SIZE = 1024, VIP_REASON_SIZE = 200, VIP_RIVAL_SIZE = 18 };

enum vip_order {
    VIP_ASK, /* Only answer. */
    VIP_RELEASE,
    VIP_OFFER, /* Hold the address unless another host does. */
    VIP_CLAIM, /* Hold it in any case. */
    VIP_PAUSE, /* The programs at the ports that are not open are about to stop. */
};

struct vip_request {
    enum vip_order order;
    bool is_open[VIP_PORTS_NR]; /* To new connections. */
    bool is_standby;            /* So no session belongs on PostgreSQL's port. */
    uint64_t sent_ms;           /* By clock_now_ms(): it may have waited in the socket. */
};

struct vip_answer {
    bool holds;
    bool is_outside;                /* This host is not in the address's subnet. */
    bool is_unfiltered;             /* It cannot delay new connections. */
    bool is_pooler_stopped;         /* Lately, and on purpose. */
    bool is_drained[VIP_PORTS_NR];  /* No login there has to be waited for. */
    char obstacle[VIP_REASON_SIZE]; /* Why it cannot hold the address; empty: it can. */
    char rival[VIP_RIVAL_SIZE];     /* The hardware address of a machine that keeps using the address too. */
};

/* The encoders return the length. */
size_t vip_request_encode(const struct vip_request *request, char ret_bytes[VIP_MESSAGE_SIZE]);
bool vip_request_decode(const char *bytes, size_t length, struct vip_request *ret_request);
size_t vip_answer_encode(const struct vip_answer *answer, char ret_bytes[VIP_MESSAGE_SIZE]);
bool vip_answer_decode(const char *bytes, size_t length, struct vip_answer *ret_answer);

/* Sockets that never block, or -1 with errno set. */
int vip_listen(const struct vip_config *config);
int vip_open(void);

/* False, with errno set, if pgregent-vip does not run. */
bool vip_send(int fd, const struct vip_config *config, struct vip_request request);
/* The newest answer. False if none has arrived. */
bool vip_receive(int fd, struct vip_answer *ret_answer);

/* Before the program at @port is stopped: holds new connections to it back, and lets logins finish. It returns at once
 * without a virtual address, and otherwise within 1.5 s. */
void vip_pause(const struct vip_config *config, enum vip_port port);

#endif
