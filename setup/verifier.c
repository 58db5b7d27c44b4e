#include "setup/verifier.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "setup/text.h"

enum { KEY_SIZE = SHA256_DIGEST_LENGTH, SALT_SIZE = 16, DERIVE_ITERATIONS = 4096 /* As PostgreSQL's. */ };

static void sign(const void *key, size_t key_size, const char *label, unsigned char ret_mac[KEY_SIZE])
{
    const unsigned char *bytes = (const unsigned char *)label;
    if (HMAC(EVP_sha256(), key, (int)key_size, bytes, strlen(label), ret_mac, NULL) == NULL) {
        abort();
    }
}

static const char *base64(const unsigned char *bytes, int size)
{
    unsigned char text[2 * KEY_SIZE];
    (void)EVP_EncodeBlock(text, bytes, size);
    return text_printf("%s", (const char *)text);
}

/* RFC 5802, section 3. */
const char *verifier_format_salted(const char *password, const char *salt_seed)
{
    unsigned char salt[KEY_SIZE], salted[KEY_SIZE], client_key[KEY_SIZE], stored_key[KEY_SIZE],
        server_key[KEY_SIZE];
    size_t length = strlen(password);
    sign(salt_seed, strlen(salt_seed), "pgregent salt", salt);
    if (PKCS5_PBKDF2_HMAC(password, (int)length, salt, SALT_SIZE, 1, EVP_sha256(), KEY_SIZE, salted) != 1) {
        abort();
    }
    sign(salted, KEY_SIZE, "Client Key", client_key);
    sign(salted, KEY_SIZE, "Server Key", server_key);
    (void)SHA256(client_key, KEY_SIZE, stored_key);
    return text_printf("SCRAM-SHA-256$1:%s$%s:%s", base64(salt, SALT_SIZE), base64(stored_key, KEY_SIZE),
                       base64(server_key, KEY_SIZE));
}

const char *verifier_format(const char *random_password)
{
    return verifier_format_salted(random_password, random_password);
}

bool verifier_accepts(const char *verifier, const char *password)
{
    enum { ITERATIONS_MOST = 1 << 20 }; /* Any role can store a verifier, and must not stall us with it. */
    unsigned char salt[3 * KEY_SIZE], salted[KEY_SIZE], server_key[KEY_SIZE];
    const char *prefix = "SCRAM-SHA-256$";
    char *rest = NULL;
    long iterations = text_starts_with(verifier, prefix) ? strtol(verifier + strlen(prefix), &rest, 10) : 0;
    if (iterations < 1 || iterations > ITERATIONS_MOST || *rest++ != ':') {
        return false;
    }
    size_t length = strcspn(rest, "$");
    int size = length > sizeof salt ? -1 : EVP_DecodeBlock(salt, (const unsigned char *)rest, (int)length);
    size -= (int)(length - strcspn(rest, "=$")); /* It has counted the padding. */
    if (size < 1 || PKCS5_PBKDF2_HMAC(password, (int)strlen(password), salt, size, (int)iterations,
                                      EVP_sha256(), KEY_SIZE, salted) != 1) {
        return false;
    }
    sign(salted, KEY_SIZE, "Server Key", server_key);
    return strcmp(strrchr(verifier, ':') + 1, base64(server_key, KEY_SIZE)) == 0;
}

const char *password_derive(const char *secret, const char *purpose)
{
    unsigned char key[24]; /* Its base64 needs no padding. */
    if (PKCS5_PBKDF2_HMAC(secret, (int)strlen(secret), (const unsigned char *)purpose, (int)strlen(purpose),
                          DERIVE_ITERATIONS, EVP_sha256(), sizeof key, key) != 1) {
        abort();
    }
    return base64(key, sizeof key);
}
