#include "base/lobby.h"

#include <stdbool.h>
#include <string.h>

#include "base/clock.h"

/* All zeroes if the peer has gone already. */
static struct in6_addr find_address(int fd)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } peer = {.v6 = {0}};
    struct in6_addr address = {0};
    socklen_t size = sizeof peer;
    (void)getpeername(fd, &peer.any, &size);
    if (peer.any.sa_family == AF_INET) {
        (void)memcpy(&address, &peer.v4.sin_addr, sizeof peer.v4.sin_addr);
    }
    return peer.any.sa_family == AF_INET6 ? peer.v6.sin6_addr : address;
}

static bool are_alike(const struct guest *a, const struct guest *b)
{
    return memcmp(&a->address, &b->address, sizeof a->address) == 0;
}

void lobby_leave(struct guest *guest)
{
    struct lobby *lobby = guest->lobby;
    if (lobby == NULL) {
        return;
    }
    for (struct guest **link = &lobby->guests; *link != NULL;) {
        if (*link == guest) {
            *link = guest->next;
        } else {
            (*link)->n_alike -= are_alike(*link, guest);
            link = &(*link)->next;
        }
    }
    lobby->n_guests--;
    guest->lobby = NULL;
}

static void dismiss(struct lobby *lobby, struct guest *guest)
{
    lobby_leave(guest);
    lobby->dismiss(guest->data);
}

void lobby_enter(struct lobby *lobby, struct guest *guest, int fd, void *data)
{
    lobby_leave(guest);
    *guest = (struct guest){.lobby = lobby,
                            .next = lobby->guests,
                            .data = data,
                            .address = find_address(fd),
                            .n_alike = 1,
                            .entered_ms = clock_now_ms()};
    struct guest *first_to_go = guest->next;
    for (struct guest *other = guest->next; other != NULL; other = other->next) {
        other->n_alike += are_alike(other, guest);
        guest->n_alike += are_alike(other, guest);
        first_to_go = other->n_alike >= first_to_go->n_alike ? other : first_to_go;
    }
    lobby->guests = guest;
    if (++lobby->n_guests > lobby->capacity && first_to_go != NULL) {
        dismiss(lobby, first_to_go);
    }
}

void lobby_enter_tcp(struct lobby *lobby, struct guest *guest, const uv_tcp_t *tcp, void *data)
{
    int fd = -1;
    (void)uv_fileno((const uv_handle_t *)tcp, &fd);
    lobby_enter(lobby, guest, fd, data);
}

void lobby_expire(struct lobby *lobby, uint64_t limit_ms)
{
    const uint64_t now_ms = clock_now_ms();
    for (struct guest *guest = lobby->guests, *next; guest != NULL; guest = next) {
        next = guest->next;
        if (now_ms - guest->entered_ms > limit_ms) {
            dismiss(lobby, guest);
        }
    }
}
