#include "setup/verifier.h"

#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "base/scram.h"
#include "setup/text.h"

enum { KEY_SIZE = SCRAM_KEY_SIZE, SALT_SIZE = 16, DERIVE_ITERATIONS = 4096 /* As PostgreSQL's. */ };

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
    scram_sign(salt_seed, strlen(salt_seed), "pgregent salt", salt);
    if (PKCS5_PBKDF2_HMAC(password, (int)length, salt, SALT_SIZE, 1, EVP_sha256(), KEY_SIZE, salted) != 1) {
        abort();
    }
    scram_sign(salted, KEY_SIZE, "Client Key", client_key);
    scram_sign(salted, KEY_SIZE, "Server Key", server_key);
    (void)SHA256(client_key, KEY_SIZE, stored_key);
    return text_printf(SCRAM_PREFIX "1:%s$%s:%s", base64(salt, SALT_SIZE), base64(stored_key, KEY_SIZE),
                       base64(server_key, KEY_SIZE));
}

const char *verifier_format(const char *random_password)
{
    return verifier_format_salted(random_password, random_password);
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
