#include "cluster/host_facts.h"

#include "base/json_stream.h"

enum { FACTS_MAX = 150, FAULTY_FACTS_MAX = 200 }; /* They have to fit into one message. */

#define IS_LINGUISTIC_SQL " !~* '^(C|POSIX)([.]|$)'"

/* Each need has a probe: a statement that fails if the host lacks it, or else returns its value and, optionally, the
 * rest of its name. An ordinary role can set local_preload_libraries, so only $libdir/plugins is loaded for that. */
// clang-format off
const char host_facts_sql[] =
    "SET client_min_messages = error; SET synchronous_commit = local;"
    " SET lock_timeout = 2000; SET jit = off;"
    " DO $do$DECLARE need record; has text; suffix text; error text; facts jsonb := '[]';"
    " scope text := current_setting('pgregent.survey');"
    " is_old bool := current_setting('server_version_num')::int < 150000;"
    " sorted text := $$(SELECT to_hex(hashtext(string_agg(s, ' ' ORDER BY s COLLATE %s, s COLLATE \"C\")))"
    "  FROM generate_series(32, CASE getdatabaseencoding() WHEN 'UTF8' THEN 591 ELSE 126 END) AS i,"
    "  unnest(ARRAY[chr(i), 'a' || chr(i) || 'b', 'c' || chr(i)]) AS s)$$;"
    " BEGIN FOR need IN WITH databases AS (SELECT oid, datname::text, datcollate::text, datctype::text,"
    "  j->>'datcollversion' AS version, CASE j->>'datlocprovider' WHEN 'b' THEN 'C'"
    "  WHEN 'i' THEN coalesce(j->>'datlocale', j->>'daticulocale') || ' (ICU)' ELSE datcollate::text END AS locale"
    "  FROM pg_database AS d, to_jsonb(d) AS j"
    "  WHERE datallowconn AND datconnlimit <> -2 AND (scope ~ 'shared' OR datname = current_database())),"
    " own AS (SELECT * FROM databases WHERE datname = current_database() AND locale" IS_LINGUISTIC_SQL "),"
    " collations AS (SELECT oid, oid::regcollation::text AS name, collversion FROM pg_collation"
    "  WHERE oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass"
    "  UNION SELECT unnest(indcollation::oid[]) FROM pg_index)"
    "  AND (collprovider = 'i' OR collprovider = 'c' AND collcollate" IS_LINGUISTIC_SQL ")),"
    " settings (key, setting) AS (SELECT lower(split_part(item, '=', 1)), substr(item, strpos(item, '=') + 1)"
    "  FROM pg_db_role_setting, unnest(setconfig) AS item WHERE scope ~ 'shared'"
    "  UNION (SELECT DISTINCT ON (lower(name)) lower(name), setting FROM pg_file_settings"
    "  WHERE scope ~ 'shared' AND name !~* '^shared_preload' ORDER BY lower(name), seqno DESC)"
    "  UNION SELECT 'shared_preload_libraries', current_setting('shared_preload_libraries') WHERE scope ~ 'shared'),"
    " needs (kind, name, probe, database, wants, refresh) AS ("
    /* Collations. The order of a sample tells hosts apart that claim the same version. */
    "  SELECT 'collation', locale, format('SELECT pg_database_collation_actual_version(%s)', min(oid)), min(datname),"
    "  version, format('ALTER DATABASE %I REFRESH COLLATION VERSION', min(datname))"
    "  FROM databases WHERE version IS NOT NULL AND locale" IS_LINGUISTIC_SQL " GROUP BY locale, version"
    " UNION ALL SELECT 'collation', locale, 'SELECT concat((SELECT pg_collation_actual_version(min(oid)) || ''/''"
    "  FROM pg_collation WHERE oid < 16384 AND collprovider = ''c'' AND collcollate ~ ''_''), '"
    "  || format(sorted, '\"default\"') || ')', datname, current_setting('pgregent.collation_version', true),"
    "  format('ALTER DATABASE %I RESET pgregent.collation_version', datname) FROM own WHERE is_old"
    " UNION ALL SELECT 'order', locale || ' in ' || getdatabaseencoding(), format('SELECT ' || sorted"
    "  || ', pg_database_collation_actual_version(%s)', '\"default\"', oid), datname, NULL, NULL FROM own WHERE NOT is_old"
    " UNION ALL SELECT 'collation', name, format('SELECT pg_collation_actual_version(%s)', oid), current_database(),"
    "  collversion, format('ALTER COLLATION %s REFRESH VERSION', name) FROM collations"
    " UNION ALL SELECT 'order', name || ' in ' || getdatabaseencoding(), format('SELECT ' || sorted"
    "  || ', pg_collation_actual_version(%s)', name, oid), current_database(), NULL, NULL FROM collations"
    " UNION ALL SELECT 'locale', name, format('SELECT set_config(''lc_time'', %L, true)', name), min(datname), NULL, NULL"
    "  FROM (SELECT unnest(ARRAY[datcollate, datctype]), datname FROM databases"
    "  UNION SELECT setting, NULL FROM settings WHERE key ~ '^lc_') AS used (name) WHERE name <> '' GROUP BY name"
    /* Libraries. The validator loads one, and looks for the function's symbol. */
    " UNION ALL SELECT 'library', probin, format('SELECT count(fmgr_c_validator(oid)) >= 0 FROM pg_proc"
    "  WHERE oid >= 16384 AND probin = %L', probin), current_database(), NULL, NULL"
    "  FROM pg_proc WHERE oid >= 16384 AND probin <> '' GROUP BY probin"
    " UNION ALL SELECT DISTINCT 'library', name, format('LOAD %L; SELECT true', name), NULL, NULL, NULL FROM ("
    "  SELECT CASE WHEN key ~ '^local' THEN '$libdir/plugins/' || regexp_replace(item, '.*/', '') ELSE item END"
    "  FROM settings, regexp_split_to_table(setting, ',') AS word, btrim(word, ' \"') AS item"
    "  WHERE key ~ '^(shared|session|local)_preload_libraries$' AND item !~ '^$|pgregent_') AS preloaded (name)"
    " UNION ALL SELECT 'extension', extname, format('SELECT coalesce(min(default_version), ''none'')"
    "  FROM pg_available_extensions WHERE name = %L', extname), current_database(), NULL, NULL"
    "  FROM pg_extension WHERE oid >= 16384"
    /* Files of text search, and time zones. */
    " UNION ALL SELECT DISTINCT 'dictionary', file, format('SELECT left(encode(sha256(pg_read_binary_file(setting || %L)),"
    "  ''hex''), 12) FROM pg_config WHERE name = ''SHAREDIR''', '/tsearch_data/' || file), current_database(), NULL, NULL"
    "  FROM pg_ts_dict AS d JOIN pg_ts_template AS t ON t.oid = dicttemplate,"
    "  regexp_matches(dictinitoption, '(dictfile|afffile|stopwords|synonyms|rules) = ''(\\w+)''', 'g') AS m,"
    "  concat(m[2], CASE m[1] WHEN 'afffile' THEN '.affix' WHEN 'stopwords' THEN '.stop' WHEN 'synonyms' THEN '.syn'"
    "  WHEN 'rules' THEN '.rules' ELSE CASE tmplname WHEN 'thesaurus' THEN '.ths' ELSE '.dict' END END) AS file"
    "  WHERE d.oid >= 16384 AND tmplname IN ('simple', 'synonym', 'ispell', 'thesaurus', 'snowball', 'unaccent')"
    " UNION ALL SELECT 'zone', setting, format('SELECT set_config(''timezone'', %L, true);"
    "  SELECT to_hex(hashtext(string_agg(to_char(to_timestamp(i * 604800::bigint), ''OF''), '''' ORDER BY i)))"
    "  FROM generate_series(2600, 3400) AS i', setting), NULL, NULL, NULL FROM settings WHERE key = 'timezone')"
    " SELECT * FROM needs ORDER BY kind, name, database LIMIT 1000 LOOP has := NULL; suffix := NULL; error := NULL;"
    "  BEGIN EXECUTE need.probe INTO has, suffix;"
    "  EXCEPTION WHEN transaction_rollback OR insufficient_resources OR lock_not_available THEN RAISE; WHEN OTHERS THEN"
    "   CONTINUE WHEN SQLSTATE = '42501' AND current_setting('is_superuser') = 'off'; error := left(SQLERRM, 200); END;"
    "  IF need.refresh ~ ' RESET ' AND is_old AND need.wants IS NULL AND scope ~ 'record'"
    "  AND current_setting('transaction_read_only') = 'off' THEN"
    "   EXECUTE format('ALTER DATABASE %I SET pgregent.collation_version = %L', current_database(), has);"
    "   RAISE LOG 'pgregent: ALTER DATABASE % SET pgregent.collation_version = %', current_database(), has;"
    "   need.wants := has; END IF;"
    "  facts := facts || jsonb_build_object(left(concat_ws(' ', need.kind, need.name, 'of version ' || suffix), 150),"
    "   jsonb_strip_nulls(jsonb_build_object('has', left(has, 60), 'wants', left(need.wants, 60), 'error', error,"
    "   'database', need.database, 'refresh', CASE WHEN has <> need.wants THEN need.refresh END)));"
    " END LOOP; PERFORM set_config('pgregent.survey', facts::text, false); END$do$;"
    " SET client_encoding = UTF8; SELECT current_setting('pgregent.survey')";
// clang-format on

bool host_fact_is_faulty(const json_t *fact)
{
    const json_t *wants = json_object_get(fact, "wants");
    return json_object_get(fact, "error") != NULL ||
           (wants != NULL && !json_equal(wants, json_object_get(fact, "has")));
}

void host_facts_merge(json_t *facts, json_t *more)
{
    const char *key;
    json_t *fact;
    json_object_foreach(more, key, fact)
    {
        const json_t *known = json_object_get(facts, key);
        const bool is_faulty = host_fact_is_faulty(fact);
        if (known != NULL ? is_faulty && !host_fact_is_faulty(known)
                          : json_object_size(facts) < (is_faulty ? FAULTY_FACTS_MAX : FACTS_MAX)) {
            (void)json_object_set(facts, key, fact);
        }
    }
}

json_t *host_facts_read(const char *answer, const char *database, const char *failure)
{
    json_t *list = answer != NULL ? json_loads(answer, 0, NULL) : NULL, *facts = json_object();
    for (size_t i = 0; i < json_array_size(list); i++) {
        host_facts_merge(facts, json_array_get(list, i));
    }
    if (list == NULL) {
        (void)json_object_set_new(facts, UNREAD_FACT,
                                  json_pack("{s:o*, s:o*}", "database", json_printable(database), "error",
                                            json_printable(failure != NULL ? failure : "invalid answer")));
    }
    json_decref(list);
    return facts;
}
