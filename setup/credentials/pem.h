/* Certificates, keys and signatures as text. The caller frees OpenSSL's objects; texts are kept (setup/host/text.h). */
#ifndef SETUP_CREDENTIALS_PEM_H
#define SETUP_CREDENTIALS_PEM_H

#include <openssl/x509.h>
#include <stdbool.h>
#include <stdint.h>

/* The first one in @text; NULL if there is none. */
X509 *pem_read_certificate(const char *text);
EVP_PKEY *pem_read_private_key(const char *text);
EVP_PKEY *pem_read_public_key(const char *text);

/* "" on failure. */
const char *pem_write_certificate(X509 *certificate);
const char *pem_write_private_key(EVP_PKEY *key);
const char *pem_write_public_key(EVP_PKEY *key);

/* Without whatever else is in @text, such as a key. */
const char *pem_keep_certificates(const char *text);
/* Such a @text, and those certificates in @more that it lacks. */
const char *pem_merge_certificates(const char *text, const char *more);

/* In hexadecimal; NULL on failure. It is valid only for a renewal, never in a TLS handshake. */
const char *pem_sign(EVP_PKEY *key, const char *text);
bool pem_is_signed(const X509 *signer, const char *text, const char *signature);

/* Why a peer that trusts @authorities would refuse @certificate now; NULL: it would not. */
const char *pem_find_flaw(X509 *certificate, const char *authorities);
/* The same for libpq and a server that also sends @chain. libpq follows the issuers up to a root. */
const char *pem_find_server_flaw(X509 *certificate, STACK_OF(X509) * chain, const char *authorities);

/* When the last of the certificates in @text ends that @signer has signed; 0: there is none. */
int64_t pem_find_end(const char *text, EVP_PKEY *signer);

/* @authorities with @renewed in the place of an earlier certificate of the same CA. A CA with another name or key is
 * never added. */
const char *pem_update_authority(const char *authorities, const char *renewed);

#endif
