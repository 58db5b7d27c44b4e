#include "cluster/policy.h"

#include <string.h>

#include "cluster/privileged_roles.h"

/* Not pg_has_role(), for which a superuser is in every group. No rule can name a group that has a line break. */
const char policy_sql[] =
    "SET jit = off; WITH RECURSIVE membership(login, id) AS (SELECT oid, oid FROM pg_authid WHERE rolcanlogin"
    " UNION SELECT login, roleid FROM pg_auth_members JOIN membership ON member = id)"
    " SELECT 'rules', ordinality, type, array_to_string(user_name, chr(10)), array_to_string(database, chr(10)),"
    "  array_to_string(options, ' ') ~ '(^| )clientcert=', address, netmask, auth_method"
    "  FROM pg_hba_file_rules() WITH ORDINALITY"
    " UNION ALL SELECT 'roles', oid::int8, rolname::text, names,"
    "  hashtextextended(concat_ws(' ', rolconnlimit, rolinherit,"
    "   ARRAY(SELECT m::text FROM pg_auth_members AS m WHERE member = ANY (ids) ORDER BY 1),"
    "   ARRAY(SELECT s::text FROM pg_db_role_setting AS s WHERE setrole = pg_authid.oid ORDER BY 1)), 0)::text,"
    "  rolpassword IS NOT NULL AND oid NOT IN (" PRIVILEGED_ROLES_SQL
    "), starts_with(rolpassword, 'md5')::text, NULL, NULL"
    "  FROM pg_authid JOIN (SELECT login, array_agg(id) AS ids, string_agg(pg_get_userbyid(id), chr(10) ORDER BY id)"
    "   FILTER (WHERE strpos(pg_get_userbyid(id), chr(10)) = 0) AS names FROM membership GROUP BY 1) AS g"
    "  ON login = oid"
    " UNION ALL SELECT 'databases', oid::int8, datname::text, NULL,"
    "  hashtextextended(concat_ws(' ', datdba, datconnlimit, datacl,"
    "   ARRAY(SELECT s::text FROM pg_db_role_setting AS s WHERE setrole = 0"
    "    AND setdatabase IN (0, pg_database.oid) ORDER BY 1)), 0)::text, NULL, NULL, NULL, NULL"
    "  FROM pg_database WHERE datallowconn AND NOT datistemplate"
    " ORDER BY 1, 2";

enum { SECTION, NAME = 2, GROUPS, TERMS, IS_POOLED, HAS_MD5 };
enum { TYPE = 2, USERS, DATABASES, NEEDS_CERTIFICATE, ADDRESS, NETMASK, METHOD, COLUMNS_NR };

static json_t *split(const char *lines)
{
    json_t *list = json_array();
    for (size_t length; *lines != '\0'; lines += length + (lines[length] == '\n')) {
        length = strcspn(lines, "\n");
        (void)json_array_append_new(list, json_stringn_nocheck(lines, length));
    }
    return list;
}

static json_t *read_rule(const PGresult *result, int row)
{
    return json_pack(
        "{s:s, s:o, s:o, s:o, s:s, s:s, s:o}", "type", PQgetvalue(result, row, TYPE), "database",
        split(PQgetvalue(result, row, DATABASES)), "user_name", split(PQgetvalue(result, row, USERS)),
        "address", json_string_nocheck(PQgetvalue(result, row, ADDRESS)), "netmask",
        PQgetvalue(result, row, NETMASK), "auth_method", PQgetvalue(result, row, METHOD), "options",
        split(*PQgetvalue(result, row, NEEDS_CERTIFICATE) == 't' ? "clientcert=" : ""));
}

json_t *policy_read(const PGresult *result)
{
    json_t *policy = json_pack("{s:[], s:{}, s:{}}", "rules", "roles", "databases");
    for (int row = 0; PQnfields(result) == COLUMNS_NR && row < PQntuples(result); row++) {
        json_t *section = json_object_get(policy, PQgetvalue(result, row, SECTION));
        if (json_is_object(section)) {
            (void)json_object_set_new_nocheck(
                section, PQgetvalue(result, row, NAME),
                json_pack("{s:o, s:b, s:b, s:s}", "groups", split(PQgetvalue(result, row, GROUPS)),
                          "is_pooled", *PQgetvalue(result, row, IS_POOLED) == 't', "has_md5",
                          *PQgetvalue(result, row, HAS_MD5) == 't', "terms", PQgetvalue(result, row, TERMS)));
        } else if (PQgetisnull(result, row, TYPE)) {
            (void)json_object_del(policy, "rules");
        } else {
            (void)json_array_append_new(section, read_rule(result, row));
        }
    }
    if (json_array_size(json_object_get(policy, "rules")) == 0) { /* PostgreSQL does not load such a file. */
        (void)json_object_del(policy, "rules");
    }
    return policy;
}

const json_t *policy_groups(const json_t *policy, const char *role)
{
    return json_object_get(json_object_get(json_object_get(policy, "roles"), role), "groups");
}

static bool has_other_terms(const json_t *old, const json_t *new, const char *section)
{
    const char *name;
    json_t *before;
    json_object_foreach(json_object_get(old, section), name, before)
    {
        const json_t *after = json_object_get(json_object_get(new, section), name);
        if (after != NULL && !json_equal(json_object_get(before, "terms"), json_object_get(after, "terms"))) {
            return true;
        }
    }
    return false;
}

bool policy_outdates_sessions(const json_t *old, const json_t *new)
{
    const json_t *before = json_object_get(old, "rules"), *after = json_object_get(new, "rules");
    return (before != after && !json_equal(before, after)) || has_other_terms(old, new, "roles") ||
           has_other_terms(old, new, "databases");
}
