#include "setup/invitation/token.h"

#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "setup/host/network.h"
#include "setup/host/text.h"

enum { TIME_DIGITS_MAX = 11 };

bool token_parse(const char *text, struct token *ret_token)
{
    char **parts = text_split(text_trim(text), '/'), host[64];
    uint16_t port;
    if (parts[0] == NULL || parts[1] == NULL || parts[2] == NULL || parts[3] != NULL ||
        !address_parse(parts[0], host, sizeof host, &port) || network_normalize(host) == NULL) {
        return false;
    }
    size_t digits = strspn(parts[1], "0123456789");
    if (digits == 0 || digits > TIME_DIGITS_MAX || parts[1][digits] != '\0' ||
        strlen(parts[2]) != (size_t)2 * TOKEN_SECRET_BYTES ||
        parts[2][strspn(parts[2], "0123456789abcdef")] != '\0') {
        return false;
    }
    *ret_token = (struct token){network_normalize(host), port, strtoll(parts[1], NULL, 10), parts[2]};
    return true;
}

const char *token_format(const struct token *token)
{
    return text_printf("%s/%lld/%s", host_and_port(token->address, token->port), (long long)token->expires_s,
                       token->secret);
}
