#include "base/scram.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ITERATIONS_MOST = 1 << 20 }; /* Any role can store a verifier, and must not stall us with it. */
enum { SALT_SIZE = 16, DERIVE_ITERATIONS = 4096 /* As PostgreSQL's. */ };

void scram_sign(const void *key, size_t key_size, const char *label, unsigned char ret_mac[SCRAM_KEY_SIZE])
{
    const unsigned char *bytes = (const unsigned char *)label;
    /* A FIPS provider may refuse a key of under 112 bits. HMAC pads its key with zeroes, so the result is the same. */
    unsigned char padded[SCRAM_KEY_SIZE] = {0};
    if (key_size < sizeof padded) {
        key = memcpy(padded, key, key_size);
        key_size = sizeof padded;
    }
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

static char *base64(const unsigned char *bytes, int size, char *ret_text)
{
    (void)EVP_EncodeBlock((unsigned char *)ret_text, bytes, size);
    return ret_text;
}

char *scram_format(const char *password, const char *salt_seed, char ret_verifier[SCRAM_TEXT_SIZE])
{
    unsigned char salt[SCRAM_KEY_SIZE], salted[SCRAM_KEY_SIZE], client_key[SCRAM_KEY_SIZE],
        stored_key[SCRAM_KEY_SIZE], server_key[SCRAM_KEY_SIZE];
    char texts[3][2 * SCRAM_KEY_SIZE];
    scram_sign(salt_seed, strlen(salt_seed), "pgregent salt", salt);
    if (PKCS5_PBKDF2_HMAC(password, (int)strlen(password), salt, SALT_SIZE, 1, EVP_sha256(), SCRAM_KEY_SIZE,
                          salted) != 1) {
        abort();
    }
    scram_sign(salted, SCRAM_KEY_SIZE, "Client Key", client_key);
    scram_sign(salted, SCRAM_KEY_SIZE, "Server Key", server_key);
    (void)SHA256(client_key, SCRAM_KEY_SIZE, stored_key);
    (void)snprintf(ret_verifier, SCRAM_TEXT_SIZE, SCRAM_PREFIX "1:%s$%s:%s",
                   base64(salt, SALT_SIZE, texts[0]), base64(stored_key, SCRAM_KEY_SIZE, texts[1]),
                   base64(server_key, SCRAM_KEY_SIZE, texts[2]));
    return ret_verifier;
}

char *scram_derive(const char *secret, const char *purpose, char ret_password[SCRAM_TEXT_SIZE])
{
    unsigned char key[24]; /* Its base64 needs no padding. */
    if (PKCS5_PBKDF2_HMAC(secret, (int)strlen(secret), (const unsigned char *)purpose, (int)strlen(purpose),
                          DERIVE_ITERATIONS, EVP_sha256(), sizeof key, key) != 1) {
        abort();
    }
    return base64(key, sizeof key, ret_password);
}

bool scram_is_verifier(const char *text)
{
    static const char alphabet[] = "-$:+/=0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    size_t length = strspn(text, alphabet);
    return strncmp(text, SCRAM_PREFIX, strlen(SCRAM_PREFIX)) == 0 && text[length] == '\0' &&
           length < SCRAM_TEXT_SIZE;
}
