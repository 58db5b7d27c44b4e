/* How a token is exchanged for a bundle: TLS 1.3 with a pre-shared key that is derived from the token.
 *
 * Each side thereby proves that it knows the token, which never crosses the network. The joining host sends
 * "NAME ADDRESS\n", and the issuer answers with the bundle and closes. A container can also be sent "?\n". */
#ifndef SETUP_INVITATION_EXCHANGE_H
#define SETUP_INVITATION_EXCHANGE_H

#include "base/error.h"
#include "setup/invitation/token.h"

/* ERR_UNREACHABLE, or ERR_REJECTED if the other side has another token. */
int exchange_ask(const struct token *token, const char *name, const char *address, const char **ret_answer,
                 struct error *err);
/* Asks a container to describe itself. The same errors. */
int exchange_inquire(const struct token *token, const char **ret_answer, struct error *err);

struct exchange_server {
    /* Called in a child process, with a valid name and address. NULL: no answer. */
    const char *(*answer)(void *data, const char *name, const char *address);
    /* Called in the same way for exchange_inquire(). Only containers have it, and their addresses are DNS names. */
    const char *(*describe)(void *data);
    /* Called every few seconds once a request has been answered. May be NULL. */
    void (*tick)(void *data);
    void *data;
};

/* Answers on the listening socket @listener until the token expires. */
void exchange_serve(int listener, const struct token *token, const struct exchange_server *server);

#endif
