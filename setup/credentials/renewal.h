/* Renews the certificates of one host, whose new keys never leave it. cli/setup/rotate_certificates.c has the whole
 * picture. Both messages pass through the user postgres, so neither side trusts what it receives.
 *
 *     request   {"body": TEXT, "signature": HEX}, signed with the host's operator key, which only root can read.
 *               TEXT is {"rotation": ID, "pairs": {"agent": {"certificate": the old one, "key": the new public one}}}.
 *     grant     {"agent.crt": PEM, "ca.crt": PEM}
 *
 * A new certificate is a copy of the old one with another key and other dates, so a request gains no name, address or
 * role. Only the CA adds the virtual address and the declared names. The id keeps an earlier request from being used
 * again. */
#ifndef SETUP_CREDENTIALS_RENEWAL_H
#define SETUP_CREDENTIALS_RENEWAL_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

/* Beside a servers' CA that a takeover has made: the CAs from before, which have signed the other hosts. */
#define FORMER_SERVER_CAS "former.crt"
/* In the directory of the group's CA, one name in each line. Without it, a renewal keeps the names of the old certificate. */
#define SERVER_NAMES "server/names"

enum { ROTATION_ID_BYTES = 16 };

/* --- renewal_host.c. @directory has the host's certificates, and the state of their renewal. */

enum renewal_stage {
    RENEWAL_DUE,
    RENEWAL_INSTALLED, /* The programs may still use the old files. */
    RENEWAL_LOADED,
};

enum renewal_stage renewal_stage(const char *directory, const char *rotation);
/* {"agent.crt": PEM, "ca.crt": PEM}, without any key. */
json_t *renewal_list_certificates(const char *directory);
/* Makes new keys, unless it has some for this rotation. */
int renewal_request(const char *directory, const char *rotation, json_t **ret_request, struct error *err);
/* Replaces all files at once, or none. ERR_REFUSED: the grant is not for those keys, or not from the host's CAs. */
int renewal_install(const char *directory, const char *rotation, const json_t *grant, struct error *err);
/* Deletes the old keys, and leads to RENEWAL_LOADED. */
int renewal_finish(const char *directory, const char *rotation, struct error *err);

/* --- renewal_ca.c. @directory has the group's CA, and the servers' in its subdirectory "server". */

enum renewal_kind {
    RENEWAL_FULL,
    /* The other two are for a signer that may not know all revocations. They keep the date of issue, so whatever
     * revokes the old certificate revokes the new one. A wrong clock cannot make them start in the future either. */
    RENEWAL_PROVISIONAL, /* For one more day, and none for the server. */
    RENEWAL_LOCAL,       /* In a container, which signs its own. */
};

/* When the first of @certificates (renewal_list_certificates()) ends that the one CA in @directory has signed. INT64_MAX
 * if there is none, or pgregent has not created that CA. */
int64_t renewal_find_end(const char *directory, json_t *certificates);
/* After half of a certificate's ten years. */
bool renewal_is_due(int64_t end_s);
/* The same for the certificates in @host_directory, and both CAs. */
bool renewal_is_due_here(const char *directory, const char *host_directory);

/* Signs the certificate of a CA that pgregent has created again, with the same key and subject, if it would end before
 * one that it issues now. */
int renewal_extend_ca(const char *directory, bool *ret_is_extended, struct error *err);
/* ERR_REFUSED unless root on the host @name has made the request for this rotation, with certificates that are not
 * revoked (base/revoked.h). A server certificate from another CA is left out of the grant. */
int renewal_grant(const char *directory, const char *name, const char *rotation, const json_t *request,
                  enum renewal_kind kind, json_t **ret_grant, struct error *err);
/* DNS names for the servers' certificates, from a @list with commas, or "none". ERR_INVALID. */
int renewal_parse_names(const char *list, const char **ret_lines, struct error *err);
int renewal_declare_names(const char *directory, const char *lines, struct error *err);
/* Those that were declared last; NULL: none ever were. */
const char *renewal_find_names(const char *directory);
/* Replaces the member "server.crt" of @files, if it has one, by a copy that also names @address, and has the names in
 * @lines instead of those that were declared before. Either may be NULL. */
int renewal_add_names(const char *directory, json_t *files, const char *address, const char *lines,
                      struct error *err);

#endif
