/* The connections of one port that have yet to earn their place, such as those of peers who are not authenticated.
 *
 * A full lobby never refuses a newcomer. The oldest connection of the address that has the most gives way, so a flood
 * from one host displaces only itself, and idle connections from many hosts keep nobody out. */
#ifndef BASE_LOBBY_H
#define BASE_LOBBY_H

#include <netinet/in.h>
#include <stdint.h>
#include <uv.h>

/* Embedded by the owner of a connection. All zeroes is in no lobby. */
struct guest {
    struct lobby *lobby;
    struct guest *next; /* Newest first. */
    void *data;
    struct in6_addr address;
    unsigned n_alike; /* The guests with this address. */
    uint64_t entered_ms;
};

struct lobby {
    unsigned capacity;
    /* Closes the connection, whose guest has left already. It must not make another one enter or leave. */
    void (*dismiss)(void *data);
    /* Private. */
    struct guest *guests;
    unsigned n_guests;
};

/* @guest first leaves any lobby that it is in. @fd is its socket, and @data is for dismiss(). */
void lobby_enter(struct lobby *lobby, struct guest *guest, int fd, void *data);
void lobby_enter_tcp(struct lobby *lobby, struct guest *guest, const uv_tcp_t *tcp, void *data);

/* Does nothing to a guest that is in no lobby. */
void lobby_leave(struct guest *guest);

/* For a port whose connections have no deadline of their own: dismisses those that entered over @limit_ms ago. */
void lobby_expire(struct lobby *lobby, uint64_t limit_ms);

#endif
