/* Which certificate this host's server presents. Clients that verify the primary's must accept it after a failover. */
#ifndef SETUP_POSTGRES_SERVER_TLS_H
#define SETUP_POSTGRES_SERVER_TLS_H

#include "setup/credentials/company.h"
#include "setup/postgres/server.h"

/* Whether it serves TLS with a certificate that the operator has chosen. */
bool has_own_certificate(struct session *session);
/* Adds the choice to host.settings. @primary is a connection to it, or NULL on its own host. ERR_REFUSED. */
int server_tls_survey(struct setup *setup, PGconn *primary, struct error *err);
/* ERR_REFUSED unless the server could present the pair of @company, and logins that trust @roots would accept it. */
int server_tls_check(const struct setup *setup, struct company company, const char *roots, struct error *err);

#endif
