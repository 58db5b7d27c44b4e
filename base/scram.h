/* SCRAM-SHA-256 verifiers, as PostgreSQL stores them (RFC 5802, section 3). */
#ifndef BASE_SCRAM_H
#define BASE_SCRAM_H

#include <stdbool.h>
#include <stddef.h>

#define SCRAM_PREFIX "SCRAM-SHA-256$"

enum { SCRAM_KEY_SIZE = 32 };

void scram_sign(const void *key, size_t key_size, const char *label, unsigned char ret_mac[SCRAM_KEY_SIZE]);

/* Whether @verifier, which may be any text, is that of @password, taken without SASLprep. */
bool scram_accepts(const char *verifier, const char *password);

#endif
