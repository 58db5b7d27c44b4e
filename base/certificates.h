/* A private CA and certificates as the group's programs want them (tls.h reads them): CN is the name, O the
 * group's id, OU the role, and names and addresses stand as subject alternative names. */
#ifndef BASE_CERTIFICATES_H
#define BASE_CERTIFICATES_H

#include "base/error.h"
#include "base/tls.h"

/* The block (base/block.h) of server-ca.crt that has the CAs of the operator's company. */
#define COMPANY_BLOCK "company"

/* ca.crt and ca.key in @directory, which is made where it is missing. @group: 12 hexadecimal digits; NULL: a new
 * id. What exists is kept; ERR_REFUSED: it is another group's. ERR_INVALID, ERR_IO. */
int certificates_make_ca(const char *directory, const char *group, struct error *err);

/* The certificates that this process issues from now on date from after @time_s, whatever its clock says. */
void certificates_date_after(int64_t time_s);

/* NAME.crt and NAME.key in @directory, signed by the CA there. @address, a host name or an IP address, may be
 * NULL. What exists is kept; ERR_REFUSED: it says something else. ERR_INVALID, ERR_IO. */
int certificates_issue(const char *directory, const char *name, const char *address, enum tls_role role,
                       struct error *err);

/* CLUSTER.NODE.crt and CLUSTER.NODE.key in @directory, for that node's agent. Otherwise as above. */
int certificates_issue_agent(const char *directory, const char *cluster, const char *node, struct error *err);

/* The same for each of "main/pg1,main/pg2". */
int certificates_issue_agents(const char *directory, const char *agents, struct error *err);

/* A copy of @old for @key, with a new serial number and a whole lifetime. It dates from after @old, whatever the
 * clock says. @ca_key is that of its issuer. NULL on failure. */
X509 *certificates_renew(const X509 *old, EVP_PKEY *key, EVP_PKEY *ca_key);

/* Adds the IP @address to the names of a server's @certificate, and puts the DNS names @declared (ended by NULL) in the
 * place of those that were declared before. Either may be NULL. It then has to be signed again. */
bool certificates_add_names(X509 *certificate, const char *address, char *const *declared);
/* Whether this host name or IP address is among its names. */
bool certificates_have_address(X509 *certificate, const char *address);

/* Whether a certificate that is issued now would end after @ca. */
bool certificates_outlast(const X509 *ca);

/* `pgregent tls init`: a CA, a pair for every controller in "c1=10.0.0.11,c2=db2.example.com",
 * operator.{crt,key} and viewer.{crt,key}. Run again with other controllers it adds what is missing: delete a
 * pair to have it renewed. Keys are readable by their owner only; ca.key belongs on no controller. */
int certificates_init(const char *directory, const char *controllers, struct error *err);

#endif
