/* The CA's side of a renewal. */
#include <string.h>
#include <time.h>

#include "base/address.h"
#include "base/certificates.h"
#include "base/json_stream.h"
#include "base/resolve.h"
#include "base/revoked.h"
#include "base/validity.h"
#include "setup/credentials/pem.h"
#include "setup/credentials/renewal.h"
#include "setup/host/system.h"
#include "setup/host/text.h"
#include "setup/invitation/bundle.h"

enum { DAY_S = 86400, DUE_S = 1825 * DAY_S, NAMES_MOST = 32, DNS_NAME_MOST = 253 };

struct authority {
    X509 *certificate;
    EVP_PKEY *key;
};

/* Close it also after an error. */
static int open_authority(const char *directory, struct authority *ret_ca, struct error *err)
{
    ret_ca->certificate = pem_read_certificate(file_text(text_printf("%s/ca.crt", directory)));
    ret_ca->key = pem_read_private_key(file_text(text_printf("%s/ca.key", directory)));
    return ret_ca->certificate != NULL && ret_ca->key != NULL &&
                   X509_check_private_key(ret_ca->certificate, ret_ca->key) == 1
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "ca_missing",
                                      .message = text_printf("%s has no ca.crt with its ca.key", directory),
                                      .hint = "Restore the directory from your backup."));
}

static void close_authority(struct authority *ca)
{
    X509_free(ca->certificate);
    EVP_PKEY_free(ca->key);
}

int64_t renewal_find_end(const char *directory, json_t *certificates)
{
    struct authority ca;
    int64_t first_s = INT64_MAX;
    if (open_authority(directory, &ca, NULL) == ERR_OK && validity_is_ours(ca.certificate)) {
        const char *name;
        json_t *text;
        json_object_foreach(certificates, name, text)
        {
            int64_t end_s = pem_find_end(json_text_at(certificates, name), ca.key);
            first_s = end_s != 0 && end_s < first_s ? end_s : first_s;
        }
    }
    close_authority(&ca);
    return first_s;
}

bool renewal_is_due(int64_t end_s)
{
    return end_s < time(NULL) + DUE_S;
}

bool renewal_is_due_here(const char *directory, const char *host_directory)
{
    json_t *certificates = renewal_list_certificates(host_directory);
    return renewal_is_due(renewal_find_end(directory, certificates)) ||
           renewal_is_due(renewal_find_end(text_printf("%s/server", directory), certificates));
}

static bool set_dates(X509 *renewed, const X509 *old, enum renewal_kind kind, const struct authority *ca)
{
    time_t tomorrow = time(NULL) + DAY_S;
    bool is_set = X509_set1_notBefore(renewed, X509_get0_notBefore(old)) == 1;
    if (kind == RENEWAL_PROVISIONAL) {
        is_set &= X509_cmp_time(X509_get0_notAfter(old), &tomorrow) > 0
                      ? X509_set1_notAfter(renewed, X509_get0_notAfter(old)) == 1
                      : ASN1_TIME_set(X509_getm_notAfter(renewed), tomorrow) != NULL;
    }
    return is_set && X509_sign(renewed, ca->key, EVP_sha256()) != 0;
}

static int write_renewed(const X509 *old, EVP_PKEY *key, const struct authority *ca, enum renewal_kind kind,
                         const char **ret_text, struct error *err)
{
    X509 *renewed = key == NULL ? NULL : certificates_renew(old, key, ca->key);
    bool is_signed = renewed != NULL && (kind == RENEWAL_FULL || set_dates(renewed, old, kind, ca));
    *ret_text = pem_write_certificate(is_signed ? renewed : NULL);
    X509_free(renewed);
    return **ret_text != '\0' ? ERR_OK : error_set(err, ERR_IO, "could not sign a certificate");
}

int renewal_extend_ca(const char *directory, bool *ret_is_extended, struct error *err)
{
    struct authority ca;
    const char *text;
    int rv = open_authority(directory, &ca, err);
    *ret_is_extended = rv == ERR_OK && validity_is_ours(ca.certificate) &&
                       X509_verify(ca.certificate, ca.key) == 1 && certificates_outlast(ca.certificate);
    if (*ret_is_extended) {
        rv = write_renewed(ca.certificate, ca.key, &ca, RENEWAL_LOCAL, &text, err);
        rv = rv == ERR_OK
                 ? file_put(text_printf("%s/ca.crt", directory), text, (uid_t)-1, (gid_t)-1, 0644, err)
                 : rv;
    }
    close_authority(&ca);
    return rv;
}

static bool is_dns_name(const char *name)
{
    const char *rest = starts_with(name, "*.") ? name + 2 : name;
    return strlen(name) <= DNS_NAME_MOST && address_is_host(rest) && !resolve_is_address(rest, NULL) &&
           strstr(rest, "..") == NULL && !ends_with(rest, ".");
}

int renewal_parse_names(const char *list, const char **ret_lines, struct error *err)
{
    *ret_lines = "";
    char **names = text_split(text_printf("%s,", list), ',');
    for (size_t i = 0; strcmp(list, "none") != 0 && names[i] != NULL; i++) {
        const char *name = text_trim(names[i]);
        if (!is_dns_name(name) || i == NAMES_MOST) {
            return error_set(err, ERR_INVALID,
                             "expected up to %d DNS names such as db.example.com, or none, not \"%.64s\"",
                             NAMES_MOST, name);
        }
        *ret_lines = text_printf("%s%s\n", *ret_lines, name);
    }
    return ERR_OK;
}

int renewal_declare_names(const char *directory, const char *lines, struct error *err)
{
    return file_put(text_printf("%s/" SERVER_NAMES, directory), lines, (uid_t)-1, (gid_t)-1, 0644, err);
}

const char *renewal_find_names(const char *directory)
{
    const char *lines;
    return file_get(text_printf("%s/" SERVER_NAMES, directory), &lines, NULL) == ERR_OK ? lines : NULL;
}

int renewal_add_names(const char *directory, json_t *files, const char *address, const char *lines,
                      struct error *err)
{
    char **names = lines != NULL ? text_split(lines, '\n') : NULL;
    if ((address == NULL && names == NULL) || json_object_get(files, "server.crt") == NULL) {
        return ERR_OK;
    }
    X509 *certificate = pem_read_certificate(json_text_at(files, "server.crt"));
    struct authority ca;
    int rv = open_authority(text_printf("%s/server", directory), &ca, err);
    if (rv == ERR_OK && (certificate == NULL || !certificates_add_names(certificate, address, names) ||
                         X509_sign(certificate, ca.key, EVP_sha256()) == 0)) {
        rv = error_set(err, ERR_IO, "could not add the names to the server's certificate");
    }
    if (rv == ERR_OK) {
        (void)json_object_set_new(files, "server.crt", json_string(pem_write_certificate(certificate)));
    }
    close_authority(&ca);
    X509_free(certificate);
    return rv;
}

static int refuse(struct error *err, const char *why)
{
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "renewal_refused", .message = text_printf("the CA refuses the request: %s", why)));
}

/* It may have expired. This is all that such a certificate is still good for. */
static const char *find_flaw(X509 *old, const char *pair, const char *name, const struct authority *ca)
{
    struct tls_identity identity;
    if (old == NULL || X509_verify(old, ca->key) != 1) {
        return "is from another CA";
    }
    tls_identity_read(old, &identity);
    const char *role = identity.is_agent                ? TLS_AGENT_UNIT
                       : identity.role == TLS_ROLE_NONE ? "server"
                                                        : tls_role_names[identity.role];
    if (strcmp(identity.name, name) != 0 || strcmp(role, pair) != 0) {
        return "is for another host or role";
    }
    return revoked_check(old, NULL) != ERR_OK ? "is revoked" : NULL;
}

static int grant_pair(const char *directory, const char *name, const char *pair, const json_t *wish,
                      enum renewal_kind kind, json_t *grant, struct error *err)
{
    bool is_server = strcmp(pair, "server") == 0;
    X509 *old = pem_read_certificate(json_text_at(wish, "certificate"));
    EVP_PKEY *key = pem_read_public_key(json_text_at(wish, "key"));
    struct authority ca;
    int rv = open_authority(is_server ? text_printf("%s/server", directory) : directory, &ca, err);
    bool is_operators_own = rv == ERR_OK && is_server && (old == NULL || X509_verify(old, ca.key) != 1);
    if (rv == ERR_OK && !is_operators_own) {
        const char *flaw = find_flaw(old, pair, name, &ca), *text = "";
        rv = flaw != NULL ? refuse(err, text_printf("%s.crt %s", pair, flaw))
                          : write_renewed(old, key, &ca, kind, &text, err);
        (void)json_object_set_new(grant, text_printf("%s.crt", pair), json_string(text));
    }
    close_authority(&ca);
    X509_free(old);
    EVP_PKEY_free(key);
    return rv;
}

static const char *read_public_part(const char *path)
{
    return pem_keep_certificates(file_text(path));
}

int renewal_grant(const char *directory, const char *name, const char *rotation, const json_t *request,
                  enum renewal_kind kind, json_t **ret_grant, struct error *err)
{
    const char *text = json_text_at(request, "body");
    const json_t *body = keep_json(json_loads(text, JSON_REJECT_DUPLICATES, NULL));
    const json_t *pairs = json_object_get(body, "pairs");
    /* grant_pair() proves that this is the host's operator, or else nothing is granted. */
    X509 *signer = pem_read_certificate(json_text_at(json_object_get(pairs, "operator"), "certificate"));
    int rv = !pem_is_signed(signer, text, json_text_at(request, "signature"))
                 ? refuse(err, "it is not signed with the host's operator key")
             : strcmp(json_text_at(body, "rotation"), rotation) != 0
                 ? refuse(err, "it is for another rotation")
                 : ERR_OK;
    X509_free(signer);
    json_t *grant = keep_json(json_object());
    for (const char *const *pair = bundle_pairs; rv == ERR_OK && *pair != NULL; pair++) {
        const json_t *wish = json_object_get(pairs, *pair);
        if (wish != NULL && (kind != RENEWAL_PROVISIONAL || strcmp(*pair, "server") != 0)) {
            rv = grant_pair(directory, name, *pair, wish, kind, grant, err);
        }
    }
    (void)json_object_set_new(grant, "ca.crt",
                              json_string(read_public_part(text_printf("%s/ca.crt", directory))));
    (void)json_object_set_new(grant, "server-ca.crt",
                              json_string(read_public_part(text_printf("%s/server/ca.crt", directory))));
    *ret_grant = rv == ERR_OK ? grant : NULL;
    return rv;
}
