#include "base/address.h"

#include <string.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* At least two colons, which tells it from host:port. An interface may follow, as in fe80::1%eth0. */
static bool is_ipv6(const char *text)
{
    size_t length = strspn(text, "0123456789abcdefABCDEF:.");
    const char *rest = text + length;
    return strchr(text, ':') != strrchr(text, ':') &&
           (*rest == '\0' ||
            (*rest == '%' && rest[1] != '\0' && rest[1 + strspn(rest + 1, NAME_CHARACTERS)] == '\0'));
}

bool address_is_host(const char *text)
{
    size_t name = strspn(text, NAME_CHARACTERS);
    return name > 0 && text[name] == '\0' ? text[0] != '-' && text[0] != '.' : is_ipv6(text);
}

bool address_parse(const char *text, char *ret_host, size_t size, uint16_t *ret_port)
{
    const char *colon = strrchr(text, ':');
    if (colon == NULL) {
        return false;
    }
    const char *host = text;
    size_t length = (size_t)(colon - text);
    bool bracketed = length > 2 && text[0] == '[' && colon[-1] == ']';
    if (bracketed) {
        host++;
        length -= 2;
    }
    size_t digits = strspn(colon + 1, "0123456789");
    if (length == 0 || length >= size || digits == 0 || digits > 5 || colon[1 + digits] != '\0') {
        return false;
    }
    unsigned port = 0;
    for (size_t i = 1; i <= digits; i++) {
        port = port * 10 + (unsigned)(colon[i] - '0');
    }
    (void)memcpy(ret_host, host, length);
    ret_host[length] = '\0';
    *ret_port = (uint16_t)port;
    return port > 0 && port <= UINT16_MAX && address_is_host(ret_host) &&
           bracketed == (strchr(ret_host, ':') != NULL);
}
