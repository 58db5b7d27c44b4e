#include "controller/act/steps/conninfo.h"

#include <inttypes.h>
#include <libpq-fe.h>
#include <stdio.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "base/text.h"
#include "controller/act/steps/settings.h"

/* What a node's primary_conninfo says.
 *
 * It has two parts. The route (host, port, application_name) belongs to the controllers. The login (all other
 * options) belongs to the node: it may hold secrets, so it is stored nowhere else, and every change carries
 * it over. The specification overrides an option only with a value other than its default, and supplies the
 * whole login to a node that has none. */

/* In a trial (rollout.c) the options after this mark override those before it. Everything here reads only
 * the part before, so any later change undoes a trial that was cut off. The WAL receiver ignores the option. */
#define TRIAL_MARK " fallback_application_name='pgregent_trial'"

static const char *const route_keywords[] = {
    "host", "hostaddr", "port", "application_name", "fallback_application_name", NULL};

static const struct login_key {
    const char *keyword;
    size_t offset;       /* In struct settings. */
    const char *initial; /* The specification's default. */
} login_keys[] = {
    {"user", offsetof(struct settings, replication_user), "replicator"},
    {"passfile", offsetof(struct settings, replication_passfile), "/var/lib/postgresql/.pgpass"},
    {"sslmode", offsetof(struct settings, replication_sslmode), "prefer"},
    {NULL, 0, NULL},
};

static const char *specified(const struct settings *settings, const struct login_key *key)
{
    return (const char *)settings + key->offset;
}

static const char *get(const struct pg_conninfo *conninfo, const char *keyword)
{
    const char *value = pg_conninfo_get(conninfo, keyword);
    return value != NULL ? value : "";
}

/* All inputs together are far smaller than a struct pg_conninfo. */
static void set(struct pg_conninfo *conninfo, const char *keyword, const char *value)
{
    (void)pg_conninfo_set(conninfo, keyword, value);
}

static void set_all(struct pg_conninfo *conninfo, const struct pg_conninfo *more)
{
    for (unsigned i = 0; i < more->n; i++) {
        set(conninfo, pg_conninfo_keyword(more, i), pg_conninfo_value(more, i));
    }
}

char *conninfo_without_trial(const char *conninfo, char *ret_text, size_t size)
{
    const char *mark = strstr(conninfo, TRIAL_MARK);
    size_t length = mark != NULL ? (size_t)(mark - conninfo) : strlen(conninfo);
    (void)snprintf(ret_text, size, "%.*s", (int)length, conninfo);
    return ret_text;
}

/* Returns false, and no options, for a string that could not work anyway. */
static bool parse(const char *text, struct pg_conninfo *ret_conninfo)
{
    char kept[CONNINFO_SIZE];
    bool is_valid = pg_conninfo_parse(conninfo_without_trial(text, kept, sizeof kept), ret_conninfo);
    ret_conninfo->n = is_valid ? ret_conninfo->n : 0;
    return is_valid;
}

/* --- The login */

static bool is_same_login(struct pg_conninfo a, struct pg_conninfo b)
{
    pg_conninfo_drop_defaults(&a);
    pg_conninfo_drop_defaults(&b);
    bool is_same = a.n == b.n;
    for (unsigned i = 0; i < a.n; i++) {
        const char *other = pg_conninfo_get(&b, pg_conninfo_keyword(&a, i));
        is_same &= other != NULL && strcmp(pg_conninfo_value(&a, i), other) == 0;
    }
    return is_same;
}

static void drop_route(struct pg_conninfo *conninfo)
{
    for (const char *const *keyword = route_keywords; *keyword != NULL; keyword++) {
        pg_conninfo_remove(conninfo, *keyword);
    }
}

static void specified_login(const struct settings *settings, struct pg_conninfo *ret_login)
{
    ret_login->n = 0;
    ret_login->used = 0;
    for (const struct login_key *key = login_keys; key->keyword != NULL; key++) {
        if (specified(settings, key)[0] != '\0') {
            set(ret_login, key->keyword, specified(settings, key));
        }
    }
}

/* @before: NULL, or the settings that these replace; a key that goes back to its default overrides too. */
static bool overrides(const struct settings *settings, const struct settings *before,
                      const struct login_key *key)
{
    const char *value = specified(settings, key);
    return value[0] != '\0' && (strcmp(value, key->initial) != 0 ||
                                (before != NULL && strcmp(value, specified(before, key)) != 0));
}

/* The login of a node whose primary_conninfo is @own. Returns whether it differs from the specification's. */
static bool find_login(const struct settings *settings, const struct settings *before, const char *own,
                       struct pg_conninfo *ret_login)
{
    struct pg_conninfo plain;
    specified_login(settings, &plain);
    (void)parse(own, ret_login);
    if (ret_login->n == 0 || strcmp(own, CONNINFO_NOBODY) == 0) {
        *ret_login = plain;
        return false;
    }
    drop_route(ret_login);
    for (const struct login_key *key = login_keys; key->keyword != NULL; key++) {
        if (!overrides(settings, before, key)) {
            continue;
        }
        const char *user = pg_conninfo_get(ret_login, "user");
        bool is_another = user != NULL ? strcmp(user, specified(settings, key)) != 0
                                       : pg_conninfo_get(ret_login, "service") == NULL;
        if (strcmp(key->keyword, "user") == 0 && is_another) {
            pg_conninfo_remove(ret_login, "password"); /* It is the other role's. */
        }
        set(ret_login, key->keyword, specified(settings, key));
    }
    if (is_same_login(*ret_login, plain)) {
        *ret_login = plain;
        return false;
    }
    return true;
}

bool conninfo_has_own_login(const struct record *record, const char *own)
{
    struct pg_conninfo login;
    return find_login(&record->settings, NULL, own, &login);
}

char *conninfo_user(const struct record *record, const char *own, char *ret_user, size_t size)
{
    struct pg_conninfo login;
    (void)find_login(&record->settings, NULL, own, &login);
    (void)snprintf(ret_user, size, "%s", get(&login, "user"));
    return ret_user;
}

bool conninfo_has_password(const char *conninfo)
{
    struct pg_conninfo options;
    (void)parse(conninfo, &options);
    return get(&options, "password")[0] != '\0';
}

bool conninfo_has_dbname(const char *conninfo)
{
    struct pg_conninfo options;
    (void)parse(conninfo, &options);
    /* pg_basebackup -R of some releases writes the name that physical replication uses in place of a database. */
    return get(&options, "dbname")[0] != '\0' && strcmp(get(&options, "dbname"), "replication") != 0;
}

bool conninfo_add_dbname(const struct record *record, const char *conninfo, char *ret_text, size_t size)
{
    struct pg_conninfo options;
    char name[CONNINFO_SIZE];
    (void)parse(conninfo, &options);
    if (!conninfo_has_dbname(conninfo)) {
        /* The name stays last, as conninfo_compose() has it. */
        (void)snprintf(name, sizeof name, "%s", get(&options, "application_name"));
        pg_conninfo_remove(&options, "application_name");
        set(&options, "dbname", record->settings.login_dbname);
        if (name[0] != '\0') {
            set(&options, "application_name", name);
        }
    }
    return pg_conninfo_format(&options, ret_text, size);
}

char *conninfo_inherit(const char *own, const char *working, char *ret_text, size_t size)
{
    struct pg_conninfo options, sample;
    (void)parse(own, &options);
    (void)parse(working, &sample);
    if (options.n == 0) {
        options = sample;
    } else if (get(&sample, "password")[0] != '\0' &&
               strcmp(get(&options, "user"), get(&sample, "user")) == 0) {
        set(&options, "password", get(&sample, "password"));
    }
    if (!pg_conninfo_format(&options, ret_text, size)) {
        (void)snprintf(ret_text, size, "%s", own);
    }
    return ret_text;
}

/* --- Whole connection strings */

static void set_address(struct pg_conninfo *conninfo, const struct node_spec *node)
{
    char port[16];
    (void)snprintf(port, sizeof port, "%" PRIu32, node_replication_port(node));
    set(conninfo, "host", node_replication_host(node));
    set(conninfo, "port", port);
}

/* Completes @conninfo, which has the address. */
static bool format_with_login(struct pg_conninfo *conninfo, const struct pg_conninfo *login, const char *name,
                              char *ret_text, size_t size)
{
    if (pg_conninfo_get(login, "service") != NULL) {
        set(conninfo, "hostaddr", ""); /* One in the service file would take precedence over our host. */
    }
    set_all(conninfo, login);
    if (name[0] != '\0') {
        set(conninfo, "application_name", name);
    }
    return pg_conninfo_format(conninfo, ret_text, size);
}

bool conninfo_compose(const struct record *record, const struct settings *before, const char *own,
                      uint32_t upstream, const char *name, char *ret_text, size_t size)
{
    struct pg_conninfo conninfo = {0}, login;
    (void)find_login(&record->settings, before, own, &login);
    set_address(&conninfo, &record->nodes[upstream].spec);
    return format_with_login(&conninfo, &login, name, ret_text, size);
}

char *conninfo_format(const struct record *record, uint32_t upstream, const char *name, char *ret_text,
                      size_t size)
{
    (void)conninfo_compose(record, NULL, "", upstream, name, ret_text, size);
    return ret_text;
}

char *conninfo_route(const struct record *record, uint32_t upstream, const char *name, char *ret_text,
                     size_t size)
{
    struct pg_conninfo conninfo = {0};
    set_address(&conninfo, &record->nodes[upstream].spec);
    set(&conninfo, "hostaddr", "");
    for (const struct login_key *key = login_keys; key->keyword != NULL; key++) {
        if (overrides(&record->settings, NULL, key)) {
            set(&conninfo, key->keyword, specified(&record->settings, key));
        }
    }
    set(&conninfo, "application_name", name);
    (void)pg_conninfo_format(&conninfo, ret_text, size);
    return ret_text;
}

char *conninfo_park(const struct record *record, const struct settings *before, const char *own,
                    enum parking parking, char *ret_text, size_t size)
{
    struct pg_conninfo conninfo = {0}, login;
    bool has_own = find_login(&record->settings, before, own, &login);
    set(&conninfo, "host", parking == PARK_DETACHED ? HOST_DETACHED : HOST_NOBODY);
    /* A freeze matters more than a login that does not fit. */
    if (!has_own || !format_with_login(&conninfo, &login, "", ret_text, size)) {
        (void)snprintf(ret_text, size, "%s", parking == PARK_DETACHED ? "" : CONNINFO_NOBODY);
    }
    return ret_text;
}

bool conninfo_is_parked(const char *conninfo, enum parking parking)
{
    struct pg_conninfo options;
    (void)pg_conninfo_parse(conninfo, &options);
    if (parking == PARK_DETACHED) {
        return conninfo[0] == '\0' || strcmp(get(&options, "host"), HOST_DETACHED) == 0;
    }
    return strcmp(get(&options, "host"), HOST_NOBODY) == 0;
}

/* --- Trials */

static bool is_listed(const char *const *keywords, const char *keyword)
{
    while (*keywords != NULL && strcmp(*keywords, keyword) != 0) {
        keywords++;
    }
    return *keywords != NULL;
}

/* What an option means where it is not given. */
static const char *implied(const char *keyword)
{
    const char *value = pg_conninfo_default(keyword);
    return value != NULL ? value : strcmp(keyword, "port") == 0 ? "5432" : "";
}

static const char *effective(const struct pg_conninfo *conninfo, const char *keyword)
{
    const char *value = pg_conninfo_get(conninfo, keyword);
    return value != NULL ? value : implied(keyword);
}

/* The options that, appended to @old, make it mean what @new means. Names are left out. */
static void find_changes(const struct pg_conninfo *old, const struct pg_conninfo *new,
                         struct pg_conninfo *ret_changes)
{
    static const char *const names[] = {"application_name", "fallback_application_name", NULL};
    struct pg_conninfo both = *new;
    bool has_service = pg_conninfo_get(old, "service") != NULL;
    set_all(&both, old);
    ret_changes->n = 0;
    ret_changes->used = 0;
    for (unsigned i = 0; i < both.n; i++) {
        const char *keyword = pg_conninfo_keyword(&both, i);
        bool was_in_service = has_service && pg_conninfo_get(old, keyword) == NULL;
        if (!is_listed(names, keyword) &&
            (was_in_service || strcmp(effective(old, keyword), effective(new, keyword)) != 0)) {
            set(ret_changes, keyword, effective(new, keyword));
        }
    }
}

static void hide_secrets(struct pg_conninfo *conninfo)
{
    for (unsigned i = 0; i < conninfo->n; i++) {
        if (pg_conninfo_is_secret(pg_conninfo_keyword(conninfo, i)) &&
            pg_conninfo_value(conninfo, i)[0] != '\0') {
            set(conninfo, pg_conninfo_keyword(conninfo, i), "***");
        }
    }
}

char *conninfo_changes(const char *old, const char *new, char *ret_text, size_t size)
{
    struct pg_conninfo before, after, changes;
    (void)parse(old, &before);
    (void)parse(new, &after);
    find_changes(&before, &after, &changes);
    hide_secrets(&changes);
    (void)pg_conninfo_format(&changes, ret_text, size);
    return ret_text;
}

bool conninfo_trial(const char *old, const char *new, char *ret_text, size_t size)
{
    struct pg_conninfo before, after, changes;
    char head[CONNINFO_SIZE], tail[CONNINFO_SIZE];
    bool is_valid = parse(old, &before) && parse(new, &after);
    if (!is_valid) {
        return false;
    }
    find_changes(&before, &after, &changes);
    return pg_conninfo_format(&before, head, sizeof head) &&
           pg_conninfo_format(&changes, tail, sizeof tail) &&
           (size_t)snprintf(ret_text, size, "%s" TRIAL_MARK " %s", head, tail) < size;
}

/* --- For people */

char *conninfo_hide(const char *conninfo, char *ret_text, size_t size)
{
    struct pg_conninfo options;
    (void)parse(conninfo, &options);
    hide_secrets(&options);
    (void)pg_conninfo_format(&options, ret_text, size);
    return ret_text;
}

/* An option that our libpq does not know may be a secret, or a piece of a badly quoted one. */
char *conninfo_show(const char *conninfo, char *ret_text, size_t size)
{
    struct pg_conninfo options, shown = {0};
    PQconninfoOption *known = PQconninfoParse("", NULL);
    (void)parse(conninfo, &options);
    for (const PQconninfoOption *it = known; it != NULL && it->keyword != NULL; it++) {
        if (get(&options, it->keyword)[0] != '\0') {
            set(&shown, it->keyword, get(&options, it->keyword));
        }
    }
    PQconninfoFree(known);
    hide_secrets(&shown);
    (void)pg_conninfo_format(&shown, ret_text, size);
    return ret_text;
}

char *conninfo_lost(const char *old, const char *new, char *ret_text, size_t size)
{
    struct pg_conninfo before, after;
    PQconninfoOption *known = PQconninfoParse("", NULL);
    (void)parse(old, &before);
    (void)parse(new, &after);
    pg_conninfo_drop_defaults(&before);
    drop_route(&before);
    ret_text[0] = '\0';
    for (const PQconninfoOption *it = known; it != NULL && it->keyword != NULL; it++) {
        if (pg_conninfo_get(&before, it->keyword) != NULL && pg_conninfo_get(&after, it->keyword) == NULL) {
            text_join(ret_text, size, ", ", it->keyword);
        }
    }
    PQconninfoFree(known);
    return ret_text;
}
