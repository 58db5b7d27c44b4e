/* When to warn of a certificate, and the two exceptions that let expired ones be renewed. */
#ifndef BASE_VALIDITY_H
#define BASE_VALIDITY_H

#include <openssl/types.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Whether a CA that pgregent has created issued it. Such a CA's own certificate counts too. */
bool validity_is_ours(const X509 *certificate);

/* When the first certificate ends that the peer of @ssl presents, of those from another CA that should have been renewed
 * by @now_ms. 0: there is none, or @ssl is NULL. @ret_is_own tells the peer's own from a CA in its chain. */
int64_t validity_find_overdue(const SSL *ssl, int64_t now_ms, bool *ret_is_own);

/* Loads a certificate's chain and its key into @context as PostgreSQL would, as the effective user, whom messages call
 * @user. False: PostgreSQL would not start with these files, and @ret_flaw says why. */
bool validity_load_pair(SSL_CTX *context, const char *cert, const char *key, const char *user, char *ret_flaw,
                        size_t size);

/* The same for the settings of a running server, whose relative paths begin in @data_dir. True: there is a flaw. */
bool validity_find_pair_flaw(const char *data_dir, const char *cert, const char *key, char *ret_flaw,
                             size_t size);

/* From now on this process accepts peers whose certificates have expired. Only the renewal on the CA's host calls it. */
void validity_admit_expired_peers(void);

/* For SSL_CTX_set_verify(). It also accepts an expired copy of our own CA for a certificate that the CA has issued since
 * then: the CA has been extended, and this peer may be bringing the new copy. */
int validity_verify(int is_valid, X509_STORE_CTX *context);

#endif
