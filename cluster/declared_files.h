/* Where a node keeps its declared settings (declaration.h). The agent writes them; `join` and `leave` carry them over. */
#ifndef CLUSTER_DECLARED_FILES_H
#define CLUSTER_DECLARED_FILES_H

#define DECLARED_FILE  "pgregent.conf" /* The parameters, beside postgresql.conf. */
#define DECLARED_BLOCK "declared"      /* Labels a block in postgresql.conf, pg_hba.conf and pg_ident.conf. */
/* The block in postgresql.conf. A copy of that file alone must still start a server. */
#define DECLARED_INCLUDE "include_if_exists = '" DECLARED_FILE "'\n"

#endif
