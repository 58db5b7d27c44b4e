/* A token lets a host fetch its bundle: "10.0.0.11:7434/1798532000/9f86d081884c7d659a2feaa0c55ad015". */
#ifndef SETUP_INVITATION_TOKEN_H
#define SETUP_INVITATION_TOKEN_H

#include <stdbool.h>
#include <stdint.h>

enum { TOKEN_PORT = 7434, TOKEN_SECRET_BYTES = 16 };

struct token {
    const char *address; /* Of the host that issued it. */
    int port;
    int64_t expires_s; /* Wall clock. The issuer's clock decides. */
    const char *secret;
};

bool token_parse(const char *text, struct token *ret_token);
const char *token_format(const struct token *token);

#endif
