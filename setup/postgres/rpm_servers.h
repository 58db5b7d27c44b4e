/* The servers that RPMs have installed: PostgreSQL's own (PGDG) with a unit postgresql-N for each release, and RHEL's
 * with the unit postgresql. Such a unit exists before its data does, and names the directory in PGDATA. */
#ifndef SETUP_POSTGRES_RPM_SERVERS_H
#define SETUP_POSTGRES_RPM_SERVERS_H

#include <stdbool.h>

struct rpm_server {
    const char *unit;
    const char *directory; /* PGDATA, without a final slash. */
    const char *bin_dir;
    int version;
};

/* Ended by one whose unit is NULL. With a @unit, only that one, which may be a copy under another name. */
const struct rpm_server *rpm_servers_list(const char *unit);

/* Takes the directories from the output of `systemctl show`. False: it is another kind of unit. */
bool rpm_server_parse(const char *properties, struct rpm_server *ret_server);

/* For hints that name a package. */
bool host_has_dnf(void);

#endif
