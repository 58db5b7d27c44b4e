#include "base/scram.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdlib.h>
#include <string.h>

enum { ITERATIONS_MOST = 1 << 20 }; /* Any role can store a verifier, and must not stall us with it. */

void scram_sign(const void *key, size_t key_size, const char *label, unsigned char ret_mac[SCRAM_KEY_SIZE])
{
    const unsigned char *bytes = (const unsigned char *)label;
    if (HMAC(EVP_sha256(), key, (int)key_size, bytes, strlen(label), ret_mac, NULL) == NULL) {
        abort();
    }
}

bool scram_accepts(const char *verifier, const char *password)
{
    unsigned char salt[3 * SCRAM_KEY_SIZE], salted[SCRAM_KEY_SIZE], server_key[SCRAM_KEY_SIZE],
        encoded[2 * SCRAM_KEY_SIZE];
    size_t prefix = strlen(SCRAM_PREFIX);
    char *rest = NULL;
    long iterations = strncmp(verifier, SCRAM_PREFIX, prefix) == 0 ? strtol(verifier + prefix, &rest, 10) : 0;
    if (iterations < 1 || iterations > ITERATIONS_MOST || *rest++ != ':') {
        return false;
    }
    size_t length = strcspn(rest, "$");
    int size = length > sizeof salt ? -1 : EVP_DecodeBlock(salt, (const unsigned char *)rest, (int)length);
    size -= (int)(length - strcspn(rest, "=$")); /* It has counted the padding. */
    if (size < 1 || PKCS5_PBKDF2_HMAC(password, (int)strlen(password), salt, size, (int)iterations,
                                      EVP_sha256(), SCRAM_KEY_SIZE, salted) != 1) {
        return false;
    }
    scram_sign(salted, SCRAM_KEY_SIZE, "Server Key", server_key);
    (void)EVP_EncodeBlock(encoded, server_key, SCRAM_KEY_SIZE);
    return strcmp(strrchr(verifier, ':') + 1, (const char *)encoded) == 0;
}
