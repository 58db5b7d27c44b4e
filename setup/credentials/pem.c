#include "setup/credentials/pem.h"

#include <openssl/pem.h>
#include <string.h>

#include "base/tls.h"
#include "setup/host/text.h"

#define SIGNATURE_PREFIX "pgregent-renewal-1 "

enum { SIGNATURE_SIZE_MAX = 1024 };

/* Instead of a prompt on the terminal. */
static char no_passphrase[] = "";

X509 *pem_read_certificate(const char *text)
{
    BIO *bytes = BIO_new_mem_buf(text, -1);
    X509 *certificate = PEM_read_bio_X509(bytes, NULL, NULL, no_passphrase);
    BIO_free(bytes);
    return certificate;
}

EVP_PKEY *pem_read_private_key(const char *text)
{
    BIO *bytes = BIO_new_mem_buf(text, -1);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bytes, NULL, NULL, no_passphrase);
    BIO_free(bytes);
    return key;
}

EVP_PKEY *pem_read_public_key(const char *text)
{
    BIO *bytes = BIO_new_mem_buf(text, -1);
    EVP_PKEY *key = PEM_read_bio_PUBKEY(bytes, NULL, NULL, no_passphrase);
    BIO_free(bytes);
    return key;
}

/* Frees @bytes. */
static const char *take_text(BIO *bytes, bool is_written)
{
    char *start;
    long length = is_written ? BIO_get_mem_data(bytes, &start) : 0;
    const char *text = length > 0 ? text_printf("%.*s", (int)length, start) : "";
    BIO_free(bytes);
    return text;
}

const char *pem_write_certificate(X509 *certificate)
{
    BIO *bytes = BIO_new(BIO_s_mem());
    return take_text(bytes, certificate != NULL && PEM_write_bio_X509(bytes, certificate) == 1);
}

const char *pem_write_private_key(EVP_PKEY *key)
{
    BIO *bytes = BIO_new(BIO_s_mem());
    return take_text(bytes,
                     key != NULL && PEM_write_bio_PrivateKey(bytes, key, NULL, NULL, 0, NULL, NULL) == 1);
}

const char *pem_write_public_key(EVP_PKEY *key)
{
    BIO *bytes = BIO_new(BIO_s_mem());
    return take_text(bytes, key != NULL && PEM_write_bio_PUBKEY(bytes, key) == 1);
}

const char *pem_sign(EVP_PKEY *key, const char *text)
{
    const char *message = text_printf(SIGNATURE_PREFIX "%s", text);
    unsigned char signature[SIGNATURE_SIZE_MAX];
    char digits[2 * SIGNATURE_SIZE_MAX + 1];
    size_t length = sizeof signature;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool is_signed =
        context != NULL && key != NULL && EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key) == 1 &&
        EVP_DigestSign(context, signature, &length, (const unsigned char *)message, strlen(message)) == 1 &&
        OPENSSL_buf2hexstr_ex(digits, sizeof digits, NULL, signature, length, '\0') == 1;
    EVP_MD_CTX_free(context);
    return is_signed ? text_printf("%s", digits) : NULL;
}

bool pem_is_signed(const X509 *signer, const char *text, const char *signature)
{
    const char *message = text_printf(SIGNATURE_PREFIX "%s", text);
    unsigned char bytes[SIGNATURE_SIZE_MAX];
    size_t length;
    EVP_PKEY *key = signer == NULL ? NULL : X509_get0_pubkey(signer);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool is_signed =
        context != NULL && key != NULL &&
        OPENSSL_hexstr2buf_ex(bytes, sizeof bytes, &length, signature, '\0') == 1 &&
        EVP_DigestVerifyInit(context, NULL, EVP_sha256(), NULL, key) == 1 &&
        EVP_DigestVerify(context, bytes, length, (const unsigned char *)message, strlen(message)) == 1;
    EVP_MD_CTX_free(context);
    return is_signed;
}

static STACK_OF(X509) * read_all(const char *text)
{
    STACK_OF(X509) *all = sk_X509_new_null();
    BIO *bytes = BIO_new_mem_buf(text, -1);
    for (X509 *next; (next = PEM_read_bio_X509(bytes, NULL, NULL, no_passphrase)) != NULL;) {
        if (sk_X509_push(all, next) <= 0) {
            X509_free(next);
        }
    }
    BIO_free(bytes);
    return all;
}

const char *pem_keep_certificates(const char *text)
{
    return pem_merge_certificates("", text);
}

static const char *verify(X509 *certificate, STACK_OF(X509) * chain, bool is_server, const char *authorities)
{
    STACK_OF(X509) *trusted = read_all(authorities);
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    const char *flaw = "out of memory";
    if (context != NULL && X509_STORE_CTX_init(context, NULL, certificate, chain) == 1 &&
        (!is_server || X509_STORE_CTX_set_default(context, "ssl_server") == 1)) {
        X509_STORE_CTX_set0_trusted_stack(context, trusted);
        X509_STORE_CTX_set_flags(context, is_server ? 0 : X509_V_FLAG_PARTIAL_CHAIN);
        flaw = X509_verify_cert(context) == 1
                   ? NULL
                   : X509_verify_cert_error_string(X509_STORE_CTX_get_error(context));
    }
    X509_STORE_CTX_free(context);
    sk_X509_pop_free(trusted, X509_free);
    return flaw;
}

const char *pem_find_flaw(X509 *certificate, const char *authorities)
{
    return verify(certificate, NULL, false, authorities);
}

const char *pem_find_server_flaw(X509 *certificate, STACK_OF(X509) * chain, const char *authorities)
{
    return verify(certificate, chain, true, authorities);
}

const char *pem_merge_certificates(const char *text, const char *more)
{
    STACK_OF(X509) *all = read_all(more);
    for (int i = 0; i < sk_X509_num(all); i++) {
        const char *next = pem_write_certificate(sk_X509_value(all, i));
        text = strstr(text, next) != NULL ? text : text_printf("%s%s", text, next);
    }
    sk_X509_pop_free(all, X509_free);
    return text;
}

int64_t pem_find_end(const char *text, EVP_PKEY *signer)
{
    STACK_OF(X509) *all = read_all(text);
    int64_t end_ms = 0;
    for (int i = 0; i < sk_X509_num(all); i++) {
        struct tls_identity identity;
        tls_identity_read(sk_X509_value(all, i), &identity);
        if (identity.expiry_ms > end_ms && X509_verify(sk_X509_value(all, i), signer) == 1) {
            end_ms = identity.expiry_ms;
        }
    }
    sk_X509_pop_free(all, X509_free);
    return end_ms / 1000;
}

static bool is_renewal_of(X509 *renewed, const X509 *old)
{
    EVP_PKEY *key = X509_get0_pubkey(old);
    return key != NULL && X509_verify(renewed, key) == 1 && X509_check_private_key(renewed, key) == 1 &&
           X509_NAME_cmp(X509_get_subject_name(renewed), X509_get_subject_name(old)) == 0 &&
           ASN1_TIME_compare(X509_get0_notAfter(renewed), X509_get0_notAfter(old)) == 1;
}

const char *pem_update_authority(const char *authorities, const char *renewed)
{
    STACK_OF(X509) *all = read_all(authorities);
    X509 *certificate = pem_read_certificate(renewed);
    for (int i = 0; certificate != NULL && i < sk_X509_num(all); i++) {
        if (is_renewal_of(certificate, sk_X509_value(all, i))) {
            authorities = text_replace(authorities, pem_write_certificate(sk_X509_value(all, i)),
                                       pem_write_certificate(certificate));
        }
    }
    X509_free(certificate);
    sk_X509_pop_free(all, X509_free);
    return authorities;
}
