#include "controller/reconcilers/restart/activity.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/own_sessions.h"
#include "controller/act/action/action.h"

#define BACKUP_START "pg_(backup_start|start_backup)"
#define BACKUP_STOP  "pg_(backup_stop|stop_backup)"

/* No view shows a backup of the files or a dump. They are known by the names that the usual tools give their sessions,
 * or by the last statement. A backup also takes a role that may start one. */
#define ACTIVITIES_SQL                                                                                       \
    "SET statement_timeout = %" PRIu64 ";"                                                                   \
    "SELECT DISTINCT ON (kind) kind, count(*) OVER (PARTITION BY kind),"                                     \
    " greatest(extract(epoch FROM now() - since), 0)::bigint, identity"                                      \
    " FROM (SELECT CASE WHEN pid IN (SELECT pid FROM pg_stat_progress_basebackup) THEN %d"                   \
    "  WHEN backend_type <> 'client backend' THEN NULL"                                                      \
    "  WHEN (application_name = 'pgBackRest [backup]'"                                                       \
    "   OR state = 'active' AND query ~* '" BACKUP_STOP " *[(]'"                                             \
    "   OR query ~* '" BACKUP_START " *[(](?!.*" BACKUP_STOP ")') AND has_function_privilege(usesysid,"      \
    "   coalesce(to_regproc('pg_backup_start'), to_regproc('pg_start_backup'))::oid, 'EXECUTE') THEN %d"     \
    "  WHEN application_name IN ('pg_dump', 'pg_dumpall')"                                                   \
    "   OR query LIKE 'COPY %% TO stdout;' AND xact_start IS NOT NULL THEN %d"                               \
    "  WHEN xact_start < now() - %" PRIu64 " * interval '1ms' THEN %d END,"                                  \
    "  coalesce(xact_start, query_start, backend_start),"                                                    \
    "  concat_ws(', ', 'pid ' || pid, 'application ' || nullif(application_name, ''),"                       \
    "   'role ' || quote_ident(usename), 'database ' || quote_ident(datname), 'from ' || host(client_addr))" \
    "  FROM pg_stat_activity WHERE NOT " OWN_SESSION_SQL                                                     \
    " UNION ALL SELECT %d, prepared, format('%%L in database %%I', gid, database) FROM pg_prepared_xacts)"   \
    " AS found (kind, since, identity) WHERE kind IS NOT NULL ORDER BY kind, since"
enum { KIND, COUNT, AGE_S, IDENTITY };

void activities_ask(struct action *action, int next)
{
    action_ask(action, action->look, next, ACTIVITIES_SQL, action_remaining_ms(action), ACTIVITY_BASE_BACKUP,
               ACTIVITY_BACKUP, ACTIVITY_DUMP, action->record.settings.pause_deadline_ms,
               ACTIVITY_TRANSACTION, ACTIVITY_PREPARED);
}

void activities_read(const struct action *action, struct activity ret_activities[ACTIVITY_NR])
{
    (void)memset(ret_activities, 0, ACTIVITY_NR * sizeof *ret_activities);
    for (int row = 0; row < PQntuples(action->answer); row++) {
        unsigned long kind = strtoul(action_text(action, row, KIND), NULL, 10);
        if (kind < ACTIVITY_NR) {
            struct activity *it = &ret_activities[kind];
            it->count = (unsigned)strtoul(action_text(action, row, COUNT), NULL, 10);
            it->age_s = strtoull(action_text(action, row, AGE_S), NULL, 10);
            (void)snprintf(it->oldest, sizeof it->oldest, "%s", action_text(action, row, IDENTITY));
        }
    }
}

bool activities_include_backup(const struct activity activities[ACTIVITY_NR])
{
    return activities[ACTIVITY_BASE_BACKUP].count > 0 || activities[ACTIVITY_BACKUP].count > 0 ||
           activities[ACTIVITY_DUMP].count > 0;
}
