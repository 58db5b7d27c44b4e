/* An OpenSSL provider that offers what the default one does, less what a FIPS provider refuses: MD5, other algorithms
 * that are not approved, and HMAC keys of under 112 bits. Debian 12 has no FIPS provider, and no property of the default
 * one tells MD5 from SHA-2. fips.py builds it. */
#include <openssl/core_dispatch.h>
#include <openssl/crypto.h>
#include <openssl/provider.h>
#include <string.h>

enum { ALGORITHMS_MAX = 512, FUNCTIONS_MAX = 32, KEY_BYTES_LEAST = 14 };

static OSSL_PROVIDER *real;
static OSSL_ALGORITHM offered[OSSL_OP__HIGHEST + 1][ALGORITHMS_MAX];
static OSSL_DISPATCH hmac_functions[FUNCTIONS_MAX];
static OSSL_FUNC_mac_init_fn *real_hmac_init;

static int is_refused(const char *names)
{
    static const char *const words[] = {"MD5",      "RIPEMD",   "BLAKE2", "SM3",  "SM4",
                                        "ChaCha20", "POLY1305", "SCRYPT", "ARIA", "CAMELLIA",
                                        "ED25519",  "ED448",    "X25519", "X448"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strstr(names, words[i]) != NULL) {
            return 1;
        }
    }
    return 0;
}

static int init_hmac(void *context, const unsigned char *key, size_t size, const OSSL_PARAM parameters[])
{
    return (key == NULL || size >= KEY_BYTES_LEAST) && real_hmac_init(context, key, size, parameters);
}

static const OSSL_DISPATCH *restrict_hmac(const OSSL_DISPATCH *functions)
{
    for (int i = 0; functions[i].function_id != 0; i++) {
        hmac_functions[i] = functions[i];
        if (functions[i].function_id == OSSL_FUNC_MAC_INIT) {
            real_hmac_init = OSSL_FUNC_mac_init(&functions[i]);
            hmac_functions[i].function = (void (*)(void))init_hmac;
        }
    }
    return hmac_functions;
}

static void choose_algorithms(int operation)
{
    int is_uncached;
    OSSL_ALGORITHM *next = offered[operation];
    const OSSL_ALGORITHM *it = OSSL_PROVIDER_query_operation(real, operation, &is_uncached);
    for (; it != NULL && it->algorithm_names != NULL; it++) {
        if (!is_refused(it->algorithm_names)) {
            *next = *it;
            if (operation == OSSL_OP_MAC && strcmp(it->algorithm_names, "HMAC") == 0) {
                next->implementation = restrict_hmac(it->implementation);
            }
            next++;
        }
    }
}

static const OSSL_ALGORITHM *list_algorithms(void *context, int operation, int *ret_is_uncached)
{
    (void)context;
    *ret_is_uncached = 0;
    return offered[operation];
}

static int list_capabilities(void *context, const char *capability, OSSL_CALLBACK *callback, void *data)
{
    (void)context;
    return OSSL_PROVIDER_get_capabilities(real, capability, callback, data);
}

int OSSL_provider_init(const OSSL_CORE_HANDLE *handle, const OSSL_DISPATCH *core,
                       const OSSL_DISPATCH **ret_functions, void **ret_context)
{
    static const OSSL_DISPATCH functions[] = {
        {OSSL_FUNC_PROVIDER_QUERY_OPERATION, (void (*)(void))list_algorithms},
        {OSSL_FUNC_PROVIDER_GET_CAPABILITIES, (void (*)(void))list_capabilities},
        {0, NULL}};
    (void)handle;
    (void)core;
    if (real == NULL) {
        real = OSSL_PROVIDER_load(OSSL_LIB_CTX_new(), "default");
        for (int operation = 1; real != NULL && operation <= OSSL_OP__HIGHEST; operation++) {
            choose_algorithms(operation);
        }
    }
    *ret_functions = functions;
    *ret_context = OSSL_PROVIDER_get0_provider_ctx(real);
    return real != NULL;
}
