/* The options of the set-up commands: a part of OPTION_MAP in cli.h. */
#ifndef CLI_SETUP_OPTIONS_H
#define CLI_SETUP_OPTIONS_H

#define SETUP_OPTION_MAP(X)                                                                                  \
    X(NAME, "name", "NAME", "the name of this node and its controller; default: the host name")              \
    X(ADDRESS, "address", "IP", "the address at which the other hosts reach this one")                       \
    X(NETWORK, "network", "CIDR,...", "what pg_hba.conf admits as a whole; default: this host's subnet")     \
    X(CLIENTS, "clients", "CIDR,...", "subnets or addresses of your applications; admitted on both ports")   \
    X(SITE, "site", "NAME", "this host's data centre or zone")                                               \
    X(DURABILITY_SITE, "durability-site", "any|other", "other: commits wait for a standby in another site")  \
    X(VIP, "vip", "IP|none", "a virtual address that follows the primary")                                   \
    X(WITNESS, "witness", "", "run only a controller here, without PostgreSQL")                              \
    X(DATA_DIR, "data-dir", "DIR", "the data directory; default: that of the only packaged server")          \
    X(SERVICE, "service", "UNIT", "PostgreSQL's systemd unit; default: the package's, or a new one")         \
    X(NO_PGBOUNCER, "no-pgbouncer", "", "leave PgBouncer alone")                                             \
    X(PGBOUNCER_FOLLOWS, "pgbouncer-follows", "",                                                            \
      "let PgBouncer's entries for this server follow the primary")                                          \
    X(NO_IMPORT, "no-import", "", "do not declare Patroni's parameters and rules")                           \
    X(PATRONI_CONFIG, "patroni-config", "PATH|none", "Patroni's file or directory, if it is not found")      \
    X(LEAVE_OUT, "leave-out", "KEY,...", "go on without these keys of Patroni, which protect data")          \
    X(SERVER_CERT, "server-cert", "FILE", "PostgreSQL's certificate, if the primary has one of your own")    \
    X(SERVER_KEY, "server-key", "FILE", "its key")                                                           \
    X(SERVER_CA, "server-ca", "FILE|pgregent", "move the servers to certificates from your CA, or back")     \
    X(SERVER_NAMES, "server-names", "NAME,...|none", "DNS names for the servers' certificates from now on")  \
    X(REPLACE_DATA, "replace-data", "", "move the existing data aside, and copy the primary")                \
    X(WITH_CONTROLLER, "with-controller", "", "run a controller here even if the group has three")           \
    X(NO_CONTROLLER, "no-controller", "", "run neither a controller nor PgBouncer here")                     \
    X(KEEP_CONTROLLER, "keep-controller", "", "keep that host's controller, frontend and certificates")      \
    X(EXPIRES, "expires", "TIME", "how long the token is valid, up to 7d; default: 1h")                      \
    X(BUNDLE, "bundle", "FILE", "write a file for one host instead; needs --name and --address")             \
    X(REVOKE, "revoke", "", "end the current token")                                                         \
    X(ANSWER, "answer", "", "do this host's part; the unit pgregent-certificates@ runs this")                \
    X(SERVE, "serve", "", "answer joining hosts; the unit pgregent-invite runs this")

#endif
