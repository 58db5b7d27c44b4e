#include "base/pg_audit.h"

#include <string.h>

/* The role may get its privileges later, or the server may begin to log. */
enum { N_QUIET_SETTINGS = 4, AGAIN_MS = 30000 };

/* A session's first statement may have the search_path of a database's owner. A later one must not wait for a catalog. */
#define LATER      "SET LOCAL search_path = pg_catalog; SET LOCAL lock_timeout = 100; "
#define SET_TO(to) "SELECT pg_catalog.set_config(name, " to ", false) FROM " PG_QUIET_SETTINGS_SQL " WHERE "
/* So a session that also makes changes has nothing to undo during a failover, unless the server logs. */
#define IS_LOGGING "current_setting(name, true) NOT IN (value, '') AND "
#define WHERE_PERMITTED(sql)                                                                                 \
    {                                                                                                        \
        sql "true", sql "pg_catalog.has_parameter_privilege(name, 'SET')"                                    \
    }

const char *pg_audit_switch_sql(struct pg_audit *audit, const PGconn *conn, bool is_probe, uint64_t now_ms)
{
    static const char *const first[] = WHERE_PERMITTED(SET_TO("value"));
    static const char *const later[] = WHERE_PERMITTED(LATER SET_TO("value") IS_LOGGING);
    static const char *const back[] = WHERE_PERMITTED(LATER SET_TO("NULL"));
    const bool was_used = audit->is_used;
    audit->is_used = true;
    if (is_probe ? now_ms < audit->due_ms : !audit->is_quiet) {
        return NULL;
    }
    const char *superuser = PQparameterStatus(conn, "is_superuser");
    const bool needs_grant = superuser == NULL || strcmp(superuser, "on") != 0;
    return needs_grant && PQserverVersion(conn) < 150000 ? NULL
                                                         : (!is_probe  ? back
                                                            : was_used ? later
                                                                       : first)[needs_grant];
}

void pg_audit_note_switch(struct pg_audit *audit, const PGresult *result, bool is_probe, uint64_t now_ms)
{
    if (is_probe) {
        audit->is_quiet |= PQntuples(result) > 0;
        audit->due_ms = PQntuples(result) == N_QUIET_SETTINGS ? UINT64_MAX : now_ms + AGAIN_MS;
    } else if (PQresultStatus(result) == PGRES_TUPLES_OK) {
        *audit = (struct pg_audit){.is_used = true};
    }
}
