/* The newest major release of PostgreSQL that the tests run on. Set-up and `check` warn of a later one. */
#ifndef CLUSTER_POSTGRES_RELEASES_H
#define CLUSTER_POSTGRES_RELEASES_H

#define POSTGRES_NEWEST_TESTED "18"

#define UNTESTED_RELEASE                                                                                     \
    "pgregent has not been tested with a PostgreSQL release after " POSTGRES_NEWEST_TESTED
#define UNTESTED_RELEASE_HINT "Upgrade pgregent, or rehearse a failover and a repair before you rely on them."

#endif
