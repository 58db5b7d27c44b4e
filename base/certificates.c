#include "base/certificates.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/address.h"
#include "base/resolve.h"
#include "base/text.h"

#define DAY          86400L
#define CA_DAYS      7300L
#define DAYS         3650L
#define NAME_LENGTH  40
#define GROUP_LENGTH 12

struct pair {
    X509 *certificate;
    EVP_PKEY *key;
};

static int64_t earliest_issue_s;

void certificates_date_after(int64_t time_s)
{
    earliest_issue_s = time_s + 1;
}

static void pair_release(struct pair *pair)
{
    X509_free(pair->certificate);
    EVP_PKEY_free(pair->key);
    *pair = (struct pair){0};
}

static int failed(struct error *err, const char *what)
{
    const char *reason = tls_last_error();
    return error_set(err, ERR_IO, "%s: %s", what, reason != NULL ? reason : strerror(errno));
}

/* "DIR/NAME.crt" or "DIR/NAME.key"; NULL where there is none yet. A key is born unreadable for others. */
static FILE *open_file(const char *directory, const char *name, const char *suffix, bool create)
{
    char path[4096];
    (void)snprintf(path, sizeof path, "%s/%s.%s", directory, name, suffix);
    mode_t mode = strcmp(suffix, "key") == 0 ? 0600 : 0644;
    int fd = open(path, (create ? O_WRONLY | O_CREAT | O_EXCL : O_RDONLY) | O_CLOEXEC, mode);
    return fd < 0 ? NULL : fdopen(fd, create ? "w" : "r");
}

static bool pair_read(const char *directory, const char *name, struct pair *ret_pair)
{
    FILE *certificate = open_file(directory, name, "crt", false);
    FILE *key = open_file(directory, name, "key", false);
    ret_pair->certificate = certificate == NULL ? NULL : PEM_read_X509(certificate, NULL, NULL, NULL);
    ret_pair->key = key == NULL ? NULL : PEM_read_PrivateKey(key, NULL, NULL, NULL);
    if (certificate != NULL) {
        (void)fclose(certificate);
    }
    if (key != NULL) {
        (void)fclose(key);
    }
    return ret_pair->certificate != NULL && ret_pair->key != NULL;
}

/* Nothing is written beside half a pair: the key of a CA is rightly kept elsewhere. */
static int pair_write(const char *directory, const char *name, const struct pair *pair, struct error *err)
{
    static const char *const suffixes[] = {"crt", "key"};
    for (unsigned i = 0; i < 2; i++) {
        FILE *old = open_file(directory, name, suffixes[i], false);
        if (old != NULL) {
            (void)fclose(old);
            return error_set(err, ERR_INVALID, "%s.%s is there, but no %s.%s that can be read: put it back",
                             name, suffixes[i], name, suffixes[1 - i]);
        }
    }
    FILE *key = open_file(directory, name, "key", true);
    FILE *certificate = key == NULL ? NULL : open_file(directory, name, "crt", true);
    bool written = certificate != NULL &&
                   PEM_write_PrivateKey(key, pair->key, NULL, NULL, 0, NULL, NULL) == 1 &&
                   PEM_write_X509(certificate, pair->certificate) == 1;
    if (key != NULL) {
        written = fclose(key) == 0 && written;
    }
    if (certificate != NULL) {
        written = fclose(certificate) == 0 && written;
    }
    return written ? ERR_OK : failed(err, "writing");
}

static bool add_extension(X509 *certificate, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX context;
    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
    bool added = extension != NULL && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return added;
}

static bool add_name(X509 *certificate, const char *field, const char *value)
{
    return X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), field, MBSTRING_UTF8,
                                      (const unsigned char *)value, -1, -1, 0) == 1;
}

/* A new key, and a certificate for it that is signed by @ca, or by itself. @role NULL: a CA. */
static int pair_make(struct pair *ret_pair, const struct pair *ca, const char *name, const char *group,
                     const char *role, const char *alternative_names, struct error *err)
{
    uint64_t serial;
    time_t now = time(NULL), issued = now > earliest_issue_s ? now : earliest_issue_s;
    X509 *x = X509_new();
    EVP_PKEY *key = EVP_EC_gen("P-256");
    *ret_pair = (struct pair){.certificate = x, .key = key};
    const struct pair *issuer = ca != NULL ? ca : ret_pair;
    bool made = x != NULL && key != NULL && RAND_bytes((unsigned char *)&serial, sizeof serial) == 1 &&
                X509_set_version(x, X509_VERSION_3) == 1 &&
                ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), serial >> 1) == 1 &&
                X509_time_adj(X509_getm_notBefore(x), -TLS_BACKDATING_S, &issued) != NULL &&
                X509_gmtime_adj(X509_getm_notAfter(x), (role == NULL ? CA_DAYS : DAYS) * DAY) != NULL &&
                X509_set_pubkey(x, key) == 1 && add_name(x, "O", group) &&
                (role == NULL || add_name(x, "OU", role)) && add_name(x, "CN", name) &&
                X509_set_issuer_name(x, X509_get_subject_name(issuer->certificate)) == 1 &&
                add_extension(x, issuer->certificate, NID_subject_key_identifier, "hash") &&
                add_extension(x, issuer->certificate, NID_authority_key_identifier, "keyid");
    if (role == NULL) {
        made = made && add_extension(x, x, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
               add_extension(x, x, NID_key_usage, "critical,keyCertSign,cRLSign");
    } else {
        made = made && add_extension(x, issuer->certificate, NID_basic_constraints, "critical,CA:FALSE") &&
               add_extension(x, issuer->certificate, NID_key_usage, "critical,digitalSignature") &&
               add_extension(x, issuer->certificate, NID_ext_key_usage, "serverAuth,clientAuth") &&
               add_extension(x, issuer->certificate, NID_subject_alt_name, alternative_names);
    }
    if (!made || X509_sign(x, issuer->key, EVP_sha256()) == 0) {
        pair_release(ret_pair);
        return failed(err, "making a certificate");
    }
    return ERR_OK;
}

X509 *certificates_renew(const X509 *old, EVP_PKEY *key, EVP_PKEY *ca_key)
{
    struct tls_identity identity;
    uint64_t serial;
    X509 *x = X509_dup(old);
    if (x == NULL) {
        return NULL;
    }
    tls_identity_read(old, &identity);
    time_t now = time(NULL), issued = now > identity.issued_s ? now : identity.issued_s + 1;
    long days = X509_check_ca(x) != 0 ? CA_DAYS : DAYS;
    X509_EXTENSION_free(X509_delete_ext(x, X509_get_ext_by_NID(x, NID_subject_key_identifier, -1)));
    if (RAND_bytes((unsigned char *)&serial, sizeof serial) != 1 ||
        ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), serial >> 1) != 1 ||
        X509_time_adj(X509_getm_notBefore(x), -TLS_BACKDATING_S, &issued) == NULL ||
        X509_gmtime_adj(X509_getm_notAfter(x), days * DAY) == NULL || X509_set_pubkey(x, key) != 1 ||
        !add_extension(x, x, NID_subject_key_identifier, "hash") || X509_sign(x, ca_key, EVP_sha256()) == 0) {
        X509_free(x);
        return NULL;
    }
    return x;
}

static bool add_alternative(GENERAL_NAMES *names, int type, const char *text)
{
    GENERAL_NAME *name = a2i_GENERAL_NAME(NULL, NULL, NULL, type, text, 0);
    bool is_added = name != NULL && sk_GENERAL_NAME_push(names, name) > 0;
    GENERAL_NAME_free(is_added ? NULL : name);
    return is_added;
}

/* The first two are the host's name and its address. */
static void drop_declared(GENERAL_NAMES *names)
{
    for (int i = sk_GENERAL_NAME_num(names) - 1; i >= 2; i--) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_DNS && !resolve_is_address(TEXT("%.*s", ASN1_STRING_length(name->d.dNSName),
                                                              ASN1_STRING_get0_data(name->d.dNSName)), NULL)) {
            GENERAL_NAME_free(sk_GENERAL_NAME_delete(names, i));
        }
    }
}

bool certificates_add_names(X509 *certificate, const char *address, char *const *declared)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    bool is_done = names != NULL && (address == NULL || X509_check_ip_asc(certificate, address, 0) == 1 ||
                                     add_alternative(names, GEN_IPADD, address));
    if (is_done && declared != NULL) {
        drop_declared(names);
        for (; is_done && *declared != NULL; declared++) {
            is_done = add_alternative(names, GEN_DNS, *declared);
        }
    }
    is_done = is_done && X509_add1_ext_i2d(certificate, NID_subject_alt_name, names, 0, X509V3_ADD_REPLACE) == 1;
    GENERAL_NAMES_free(names);
    return is_done;
}

bool certificates_have_address(X509 *certificate, const char *address)
{
    return X509_check_ip_asc(certificate, address, 0) == 1 ||
           X509_check_host(certificate, address, 0, 0, NULL) == 1;
}

bool certificates_outlast(const X509 *ca)
{
    time_t end = time(NULL) + DAYS * DAY;
    return X509_cmp_time(X509_get0_notAfter(ca), &end) < 0;
}

static bool is_name(const char *name)
{
    size_t length = strlen(name);
    return length > 0 && length <= NAME_LENGTH &&
           strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") == length && strcmp(name, "ca") != 0;
}

/* Why a certificate that exists is not the one that is asked for; NULL: it is. */
static const char *find_difference(X509 *certificate, const struct pair *ca, const char *address,
                                   enum tls_role role)
{
    struct tls_identity identity;
    tls_identity_read(certificate, &identity);
    if (X509_verify(certificate, ca->key) != 1) {
        return "is not signed by the ca.crt beside it";
    }
    if (identity.role != role) {
        return "is for another role";
    }
    if (X509_cmp_current_time(X509_get0_notAfter(certificate)) != 1) {
        return "has expired";
    }
    return address == NULL || certificates_have_address(certificate, address) ? NULL
                                                                              : "is for another address";
}

struct order {
    const char *file, *name, *unit, *alternative_names;
    const char *address; /* What a certificate that exists has to name, or NULL. */
    enum tls_role role;
};

static int issue(const char *directory, struct order order, struct error *err)
{
    struct pair ca = {0}, pair = {0};
    struct tls_identity issuer;
    int rv;
    if (!pair_read(directory, "ca", &ca)) {
        rv = failed(err, "reading ca.crt and ca.key");
    } else if (pair_read(directory, order.file, &pair)) {
        const char *difference = find_difference(pair.certificate, &ca, order.address, order.role);
        rv = difference == NULL
                 ? ERR_OK
                 : error_set(err, ERR_REFUSED, "%s.crt %s: delete %s.crt and %s.key to have them made anew",
                             order.file, difference, order.file, order.file);
    } else {
        pair_release(&pair);
        tls_identity_read(ca.certificate, &issuer);
        rv = pair_make(&pair, &ca, order.name, issuer.group, order.unit, order.alternative_names, err);
        rv = rv == ERR_OK ? pair_write(directory, order.file, &pair, err) : rv;
    }
    pair_release(&pair);
    pair_release(&ca);
    return rv == ERR_OK ? rv : error_wrap(err, "%s", directory);
}

int certificates_issue(const char *directory, const char *name, const char *address, enum tls_role role,
                       struct error *err)
{
    if (!is_name(name)) {
        return error_set(err, ERR_INVALID,
                         "\"%s\": expected a name of a-z, 0-9, _ and -, at most %d long, not \"ca\"", name,
                         NAME_LENGTH);
    }
    if (address != NULL && !address_is_host(address)) {
        return error_set(err, ERR_INVALID, "%s: \"%s\" is neither a host name nor an address", name, address);
    }
    const bool is_ip = address != NULL && resolve_is_address(address, NULL);
    const char *names =
        address == NULL ? TEXT("DNS:%s", name) : TEXT("DNS:%s,%s:%s", name, is_ip ? "IP" : "DNS", address);
    /* Before PostgreSQL 15, libpq compares an address only with the DNS names of a server's certificate. */
    const bool repeats = role == TLS_ROLE_NONE && is_ip && strchr(address, ':') == NULL;
    names = repeats ? TEXT("%s,DNS:%s", names, address) : names;
    return issue(directory, (struct order){name, name, tls_role_names[role], names, address, role}, err);
}

int certificates_issue_agent(const char *directory, const char *cluster, const char *node, struct error *err)
{
    char name[TLS_AGENT_NAME_SIZE];
    const char *const names[] = {cluster, node};
    for (size_t i = 0; i < 2; i++) {
        if (!is_name(names[i]) && strcmp(names[i], "ca") != 0) { /* Its file is not called ca.crt. */
            return error_set(err, ERR_INVALID,
                             "\"%s\": expected a name of a-z, 0-9, _ and -, at most %d long", names[i],
                             NAME_LENGTH);
        }
    }
    const char *file = TEXT("%s.%s", cluster, node), *host = tls_agent_name(cluster, node, name);
    return issue(directory,
                 (struct order){file, node, TLS_AGENT_UNIT, TEXT("DNS:%s", host), host, TLS_ROLE_NONE}, err);
}

int certificates_issue_agents(const char *directory, const char *agents, struct error *err)
{
    char list[4096], *rest = NULL;
    if ((size_t)snprintf(list, sizeof list, "%s", agents) >= sizeof list) {
        return error_set(err, ERR_INVALID, "the list of agents is too long");
    }
    int rv = ERR_OK;
    for (char *item = strtok_r(list, ",", &rest); item != NULL && rv == ERR_OK;
         item = strtok_r(NULL, ",", &rest)) {
        char *node = strchr(item, '/');
        if (node == NULL) {
            return error_set(err, ERR_INVALID, "\"%s\": expected CLUSTER/NODE", item);
        }
        *node++ = '\0';
        rv = certificates_issue_agent(directory, item, node, err);
    }
    return rv;
}

static int draw_group(char ret_group[GROUP_LENGTH + 1], struct error *err)
{
    unsigned char random[GROUP_LENGTH / 2];
    if (RAND_bytes(random, sizeof random) != 1) {
        return failed(err, "drawing a group id");
    }
    for (size_t i = 0; i < sizeof random; i++) {
        (void)snprintf(ret_group + 2 * i, 3, "%02x", random[i]);
    }
    return ERR_OK;
}

static int keep_ca(const struct pair *ca, const char *group, struct error *err)
{
    struct tls_identity identity;
    tls_identity_read(ca->certificate, &identity);
    return group == NULL || strcmp(identity.group, group) == 0
               ? ERR_OK
               : error_set(err, ERR_REFUSED,
                           "ca.crt is there already, of the group %s: take an empty directory",
                           identity.group);
}

int certificates_make_ca(const char *directory, const char *group, struct error *err)
{
    struct pair ca = {0};
    char id[GROUP_LENGTH + 1];
    if (group != NULL &&
        (strlen(group) != GROUP_LENGTH || strspn(group, "0123456789abcdef") != GROUP_LENGTH)) {
        return error_set(err, ERR_INVALID, "\"%s\": expected the id of a group, %d digits of 0-9 and a-f",
                         group, GROUP_LENGTH);
    }
    if (mkdir(directory, 0700) != 0 && errno != EEXIST) {
        return error_set(err, ERR_IO, "%s: %s", directory, strerror(errno));
    }
    int rv = ERR_OK;
    if (pair_read(directory, "ca", &ca)) {
        rv = keep_ca(&ca, group, err);
    } else {
        pair_release(&ca);
        rv = group == NULL ? draw_group(id, err) : ERR_OK;
        rv = rv == ERR_OK ? pair_make(&ca, NULL, TLS_CA_NAME, group == NULL ? id : group, NULL, NULL, err)
                          : rv;
        rv = rv == ERR_OK ? pair_write(directory, "ca", &ca, err) : rv;
    }
    pair_release(&ca);
    return rv == ERR_OK ? rv : error_wrap(err, "%s", directory);
}

int certificates_init(const char *directory, const char *controllers, struct error *err)
{
    char list[4096];
    if ((size_t)snprintf(list, sizeof list, "%s", controllers) >= sizeof list) {
        return error_set(err, ERR_INVALID, "the list of controllers is too long");
    }
    int rv = certificates_make_ca(directory, NULL, err);
    char *rest = NULL;
    for (char *item = strtok_r(list, ",", &rest); item != NULL && rv == ERR_OK;
         item = strtok_r(NULL, ",", &rest)) {
        char *address = strchr(item, '=');
        if (address == NULL) {
            return error_set(err, ERR_INVALID, "\"%s\": expected NAME=ADDRESS", item);
        }
        *address++ = '\0';
        rv = certificates_issue(directory, item, address, TLS_ROLE_CONTROLLER, err);
    }
    rv = rv == ERR_OK ? certificates_issue(directory, "operator", NULL, TLS_ROLE_OPERATOR, err) : rv;
    return rv == ERR_OK ? certificates_issue(directory, "viewer", NULL, TLS_ROLE_VIEWER, err) : rv;
}
