/* SCRAM-SHA-256 verifiers, as PostgreSQL stores them (RFC 5802, section 3). */
#ifndef BASE_SCRAM_H
#define BASE_SCRAM_H

#include <stdbool.h>
#include <stddef.h>

#define SCRAM_PREFIX "SCRAM-SHA-256$"

enum { SCRAM_KEY_SIZE = 32, SCRAM_TEXT_SIZE = 256 };

void scram_sign(const void *key, size_t key_size, const char *label, unsigned char ret_mac[SCRAM_KEY_SIZE]);

/* Whether @verifier, which may be any text, is that of @password, taken without SASLprep. */
bool scram_accepts(const char *verifier, const char *password);

/* The verifier of a password that pgregent has generated, with a single iteration. Iterations protect a guessable
 * password, and they are most of what a login costs; these passwords have 192 random bits. The salt follows from
 * @salt_seed, because PgBouncer on every host needs the same verifier as PostgreSQL. */
char *scram_format(const char *password, const char *salt_seed, char ret_verifier[SCRAM_TEXT_SIZE]);

/* A password for @purpose that any holder of @secret can compute, and that does not reveal @secret. */
char *scram_derive(const char *secret, const char *purpose, char ret_password[SCRAM_TEXT_SIZE]);

/* Whether @text begins like a verifier, and needs no escape in SQL or in PgBouncer's auth_file. */
bool scram_is_verifier(const char *text);

#endif
