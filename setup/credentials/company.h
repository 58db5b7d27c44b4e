/* Servers' certificates from a company's CA. All that a host knows of them is one block of its server-ca.crt: the CAs,
 * which everything that verifies a server thus trusts, and the paths of the certificate and its key, as comments. So
 * whatever carries that file, such as an invitation, carries all of it. */
#ifndef SETUP_CREDENTIALS_COMPANY_H
#define SETUP_CREDENTIALS_COMPANY_H

#include "setup/setup.h"

#define OWN_SERVER_CERT TLS_DIR "/server.crt"
#define OWN_SERVER_KEY  TLS_DIR "/server.key"

struct company {
    const char *authorities; /* In PEM format; "": there are none. */
    const char *cert, *key;  /* What PostgreSQL and PgBouncer present. Without a block, pgregent's. */
};

/* @roots is the text of a server-ca.crt. */
struct company company_read(const char *roots);
/* @roots with another block. (struct company){0} gives only pgregent's CAs. */
const char *company_write(const char *roots, struct company company);
/* The text of server-ca.crt in the bundle, or once that is installed, on this host. */
const char *company_find_roots(const struct bundle *bundle);

#endif
