/* The roles that do not get through a PgBouncer from `pgregent init`, which hides the client's address from pg_hba.conf. */
#ifndef CLUSTER_PRIVILEGED_ROLES_H
#define CLUSTER_PRIVILEGED_ROLES_H

/* A query for the OIDs of superusers, of replication roles, of the predefined roles that are as good as a superuser, and
 * of their members, who are a SET ROLE away. */
#define PRIVILEGED_ROLES_IN(catalog)                                                                         \
    "WITH RECURSIVE privileged AS (SELECT oid FROM " catalog " WHERE rolsuper OR rolreplication"             \
    " OR rolname IN ('pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files')"          \
    " UNION SELECT member FROM pg_auth_members JOIN privileged ON roleid = privileged.oid) TABLE privileged"
#define PRIVILEGED_ROLES_SQL PRIVILEGED_ROLES_IN("pg_authid")

/* A query for the names of the roles that a declared rule of pg_ident.conf may not lead to by default. */
#define GUARDED_ROLES_SQL                                                                                    \
    "SELECT rolname FROM pg_roles WHERE oid IN (" PRIVILEGED_ROLES_SQL ")"                                   \
    " OR rolname = 'pgregent' OR rolcreaterole"

#endif
