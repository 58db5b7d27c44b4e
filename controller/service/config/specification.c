#include "controller/service/config/specification.h"

#include <libpq-fe.h>
#include <string.h>

#include "controller/service/config/hosts.h"
#include "yaml/keys.h"

#define SECOND_MS 1000
#define HOUR_MS   (3600 * SECOND_MS)
#define YEAR_MS   (UINT64_C(365) * 24 * 3600 * SECOND_MS)

#define NO_PASSWORD "the password belongs in the controllers' passfile, not here"

static const char *const sslmodes[] = {"disable",   "allow",       "prefer", "require",
                                       "verify-ca", "verify-full", NULL};
static const char *const expectations[] = {"primary", NULL};

/* Where ssh-node logs in for this node, without the user: the files are the same for every user. */
static const char *ssh_host(const struct node_spec *node)
{
    const char *target = *node->ssh == '\0' ? node->host : node->ssh;
    const char *user_end = strrchr(target, '@');
    if (user_end != NULL) {
        return user_end + 1;
    }
    return strncmp(target, "ssh://", strlen("ssh://")) == 0 ? target + strlen("ssh://") : target;
}

/* Skips slashes and "." components. */
static const char *next_component(const char *path)
{
    while (*path == '/' || (*path == '.' && (path[1] == '/' || path[1] == '\0'))) {
        path++;
    }
    return path;
}

static bool is_same_directory(const char *a, const char *b)
{
    for (;;) {
        a = next_component(a);
        b = next_component(b);
        size_t length = strcspn(a, "/");
        if (length != strcspn(b, "/") || strncmp(a, b, length) != 0) {
            return false;
        }
        if (length == 0) {
            return true;
        }
        a += length;
        b += length;
    }
}

/* Stopping or re-cloning one of the nodes would hit the other, which may be the primary. */
static int check_host_ops(const struct node_spec *a, const struct node_spec *b, struct error *err)
{
    bool shares_data =
        *a->data_dir != '\0' && *b->data_dir != '\0' && is_same_directory(a->data_dir, b->data_dir);
    bool shares_service = *a->service != '\0' && strcmp(a->service, b->service) == 0;
    if (!(shares_data || shares_service) || !host_is_same(ssh_host(a), ssh_host(b))) {
        return ERR_OK;
    }
    return error_set(
        err, ERR_INVALID,
        "%s and %s have the same ssh target (%s) and %s (%s), so work on one would hit the other; "
        "correct host_ops of one of them",
        a->name, b->name, ssh_host(a), shares_data ? "data_dir" : "service",
        shares_data ? a->data_dir : a->service);
}

/* Is @node reached at this address, by controllers or by standbys? */
static bool has_address(const struct node_spec *node, const char *host, uint32_t port)
{
    return (node->port == port && host_is_same(node->host, host)) ||
           (node_replication_port(node) == port && host_is_same(node_replication_host(node), host));
}

/* Both would be taken for the same server, and one standby counted as two. */
static int check_node(const void *object, struct error *err)
{
    const struct spec *spec = object;
    const struct node_spec *last = &spec->nodes[spec->n_nodes - 1];
    for (const struct node_spec *node = spec->nodes; node < last; node++) {
        if (strcmp(node->name, last->name) == 0) {
            return error_set(err, ERR_INVALID, "two nodes are called %s", node->name);
        }
        if (has_address(node, last->host, last->port)) {
            return error_set(err, ERR_INVALID, "%s and %s have the same address, %s port %u", node->name,
                             last->name, last->host, last->port);
        }
        if (has_address(node, node_replication_host(last), node_replication_port(last))) {
            return error_set(err, ERR_INVALID, "%s and %s have the same replication address, %s port %u",
                             node->name, last->name, node_replication_host(last),
                             node_replication_port(last));
        }
        if (check_host_ops(node, last, err) != ERR_OK) {
            return ERR_INVALID;
        }
    }
    return ERR_OK;
}

/* As an option, or as in postgresql://user:secret@host/. */
static bool has_password(const char *dsn)
{
    const char *authority = strstr(dsn, "://");
    authority = authority == NULL ? "" : authority + strlen("://");
    const char *host = memchr(authority, '@', strcspn(authority, "/?"));
    return strstr(dsn, "password") != NULL ||
           (host != NULL && memchr(authority, ':', (size_t)(host - authority)) != NULL);
}

/* libpq decides what a connection string is. It looks at the port only when it connects. */
static int check_dsn(const struct frontend_spec *frontend, struct error *err)
{
    char *message = NULL;
    PQconninfoOption *options = PQconninfoParse(frontend->dsn, &message);
    int rv = ERR_OK;
    if (options == NULL) {
        const char *reason = message == NULL ? error_text(ERR_NOMEM) : message;
        rv = error_set(err, ERR_INVALID, "dsn of %s: %.*s", frontend->name, (int)strcspn(reason, "\n"),
                       reason);
    }
    for (const PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++) {
        if (option->val == NULL) {
            continue;
        }
        if (strcmp(option->keyword, "password") == 0) { /* Percent-encoded in a URI. */
            rv = error_set(err, ERR_INVALID, NO_PASSWORD);
        } else if (strcmp(option->keyword, "port") == 0 &&
                   option->val[strspn(option->val, "0123456789, ")] != '\0') {
            rv = error_set(err, ERR_INVALID, "dsn of %s: invalid port \"%s\"", frontend->name, option->val);
        }
    }
    PQconninfoFree(options);
    PQfreemem(message);
    return rv;
}

/* Every controller keeps a copy of the specification, and shows it to every viewer. */
static int check_frontend(const void *object, struct error *err)
{
    const struct settings *settings = &((const struct spec *)object)->settings;
    const struct frontend_spec *last = &settings->frontends[settings->n_frontends - 1];
    return has_password(last->dsn) ? error_set(err, ERR_INVALID, NO_PASSWORD) : check_dsn(last, err);
}

static const struct node_spec *find_node(const struct spec *spec, const char *name)
{
    for (const struct node_spec *node = spec->nodes; node < spec->nodes + spec->n_nodes; node++) {
        if (strcmp(node->name, name) == 0) {
            return node;
        }
    }
    return NULL;
}

/* Only once all nodes are read, since an upstream may come later in the list. */
static int check_upstream(const struct spec *spec, const struct node_spec *node, const char *file,
                          struct error *err)
{
    if (node->sync || node->promote != PROMOTE_NEVER) {
        return error_set(err, ERR_INVALID,
                         "%s: %s has replicate_from, so it needs \"sync: false\" and \"promote: never\"",
                         file, node->name);
    }
    const struct node_spec *upstream = find_node(spec, node->replicate_from);
    if (upstream == NULL) {
        return error_set(err, ERR_INVALID, "%s: replicate_from of %s names %s, which is not among the nodes",
                         file, node->name, node->replicate_from);
    }
    for (unsigned hops = 0; upstream != NULL && hops < spec->n_nodes; hops++) {
        if (upstream == node) {
            return error_set(err, ERR_INVALID, "%s: replicate_from leads from %s back to itself", file,
                             node->name);
        }
        upstream = find_node(spec, upstream->replicate_from);
    }
    return ERR_OK;
}

/* A node without a site could be neither counted as remote nor ruled out. */
static int check_site(const struct spec *spec, const struct node_spec *node, const char *file,
                      struct error *err)
{
    if (spec->settings.commit_site == COMMIT_SITE_ANY || node->site[0] != '\0' ||
        (!node->sync && node->promote == PROMOTE_NEVER)) {
        return ERR_OK;
    }
    return error_set(err, ERR_INVALID, "%s: durability.site is other, so %s needs a site", file, node->name);
}

static int check_slots(const void *object, struct error *err)
{
    enum { SEGMENT_BYTES = 16 << 20 };
    return settings_slots_max_wal_bytes(&((const struct spec *)object)->settings) >= SEGMENT_BYTES
               ? ERR_OK
               : error_set(err, ERR_INVALID, "max_wal must be at least 16MB, the size of one WAL segment");
}

static int check_detection(const void *object, struct error *err)
{
    const struct settings *settings = &((const struct spec *)object)->settings;
    return settings->down_after_ms > settings->probe_interval_ms
               ? ERR_OK
               : error_set(err, ERR_INVALID,
                           "down_after must be longer than interval: a single late answer is not a failure");
}

static const struct key host_ops_keys[] = {
    KEY("data_dir", struct node_spec, data_dir, TEXT, "", .is_remote_path = true),
    KEY_IMPLIED("bin_dir", struct node_spec, bin_dir, TEXT, "/usr/lib/postgresql/N/bin or /usr/pgsql-N/bin",
                .is_remote_path = true),
    KEY("service", struct node_spec, service, TEXT, ""),
    KEY_IMPLIED("ssh", struct node_spec, ssh, TEXT, "same as host"),
    KEY_IMPLIED("agent_port", struct node_spec, agent_port, NUMBER, "7433", .least = 1, .most = 65535),
    KEYS_END,
};
static const struct key node_keys[] = {
    KEY("name", struct node_spec, name, NAME, NULL),
    KEY("host", struct node_spec, host, HOST, NULL),
    KEY("port", struct node_spec, port, NUMBER, "5432", .least = 1, .most = 65535),
    KEY_IMPLIED("replication_host", struct node_spec, replication_host, HOST, "same as host"),
    KEY_IMPLIED("replication_port", struct node_spec, replication_port, NUMBER, "same as port", .least = 1,
                .most = 65535),
    KEY("priority", struct node_spec, priority, NUMBER, "0", .most = 1000000),
    KEY("promote", struct node_spec, promote, WORD, "neutral", .words = promote_names),
    KEY("sync", struct node_spec, sync, BOOL, "true"),
    KEY("site", struct node_spec, site, NAME, ""),
    KEY_IMPLIED("replicate_from", struct node_spec, replicate_from, NAME, "the primary"),
    KEY_IMPLIED("no_reads", struct node_spec, no_reads, BOOL, "false"),
    {.name = "host_ops", .shape = KEY_MAP, .keys = host_ops_keys},
    KEYS_END,
};
static const struct key login_keys[] = {
    KEY("user", struct spec, settings.login_user, TEXT, "pgregent"),
    KEY("dbname", struct spec, settings.login_dbname, TEXT, "postgres"),
    KEYS_END,
};
static const struct key replication_keys[] = {
    KEY("user", struct spec, settings.replication_user, TEXT, "replicator"),
    KEY("sslmode", struct spec, settings.replication_sslmode, CHOICE, "prefer", .words = sslmodes),
    KEY("passfile", struct spec, settings.replication_passfile, TEXT, "/var/lib/postgresql/.pgpass",
        .is_remote_path = true),
    KEYS_END,
};
static const struct key rewind_keys[] = {
    KEY_IMPLIED("user", struct spec, settings.rewind_user, TEXT, "same as replication.user"),
    KEY_IMPLIED("passfile", struct spec, settings.rewind_passfile, TEXT, "same as replication.passfile",
                .is_remote_path = true),
    KEYS_END,
};
static const struct key durability_keys[] = {
    KEY("method", struct spec, settings.method, WORD, "any", .words = method_names),
    KEY("acks", struct spec, settings.acks, NUMBER, "1", .most = NODES_MAX - 1),
    KEY("on_shortage", struct spec, settings.on_shortage, WORD, "degrade", .words = on_shortage_names),
    KEY("degrade_after", struct spec, settings.degrade_after_ms, DURATION, "30s"),
    KEY_IMPLIED("site", struct spec, settings.commit_site, WORD, "any", .words = commit_site_names),
    KEYS_END,
};
static const struct key detection_keys[] = {
    KEY("interval", struct spec, settings.probe_interval_ms, DURATION, "500ms", .least = 50,
        .most = 60 * SECOND_MS),
    KEY("timeout", struct spec, settings.probe_timeout_ms, DURATION, "1s", .least = 50,
        .most = 60 * SECOND_MS),
    KEY("down_after", struct spec, settings.down_after_ms, DURATION, "1500ms", .least = 100, .most = HOUR_MS),
    KEY("crash_restart_grace", struct spec, settings.crash_restart_grace_ms, DURATION, "2s"),
    KEY("storage_hung_after", struct spec, settings.storage_hung_after_ms, DURATION, "5s", .least = SECOND_MS,
        .most = HOUR_MS),
    KEY("postmaster_hung_after", struct spec, settings.postmaster_hung_after_ms, DURATION, "10s",
        .least = SECOND_MS, .most = HOUR_MS),
    KEY_IMPLIED("write_probe", struct spec, settings.write_probe, WORD, "always", .words = write_probe_names),
    KEYS_END,
};
static const struct key failover_keys[] = {
    KEY("mode", struct spec, settings.failover_mode, WORD, "automatic", .words = failover_mode_names),
    KEY("max_lag", struct spec, settings.max_lag_bytes, SIZE, "16MB"),
    KEY("cooldown", struct spec, settings.cooldown_ms, DURATION, "5min"),
    KEY("promote_deadline", struct spec, settings.promote_deadline_ms, DURATION, "60s", .least = SECOND_MS,
        .most = HOUR_MS),
    KEYS_END,
};
static const struct key switchover_keys[] = {
    KEY("deadline", struct spec, settings.switchover_deadline_ms, DURATION, "10s", .least = SECOND_MS,
        .most = HOUR_MS),
    KEY("pause_deadline", struct spec, settings.pause_deadline_ms, DURATION, "3s", .least = 100,
        .most = HOUR_MS),
    KEY_IMPLIED("max_checkpoint", struct spec, settings.max_checkpoint_bytes, SIZE, "256MB", .least = 1),
    KEY("preferred_site", struct spec, settings.preferred_site, NAME, ""),
    KEY_IMPLIED("return_after", struct spec, settings.return_after_ms, DURATION, "10min", .least = SECOND_MS,
                .most = YEAR_MS),
    KEYS_END,
};
static const struct key rejoin_keys[] = {
    KEY_IMPLIED("on_loss", struct spec, settings.on_loss, WORD, "repair", .words = on_loss_names),
    KEYS_END,
};
static const struct key reads_keys[] = {
    KEY_IMPLIED("max_lag", struct spec, settings.reads_max_lag_bytes, SIZE, "same as failover.max_lag",
                .least = 1),
    KEY_IMPLIED("max_lag_time", struct spec, settings.reads_max_lag_ms, DURATION, "30s", .least = 100,
                .most = YEAR_MS),
    KEY_IMPLIED("hysteresis", struct spec, settings.reads_hysteresis_ms, DURATION, "3s", .least = 1,
                .most = HOUR_MS),
    KEYS_END,
};
static const struct key slots_keys[] = {
    KEY_IMPLIED("mode", struct spec, settings.slots_mode, WORD, "auto", .words = slots_mode_names),
    KEY_IMPLIED("max_wal", struct spec, settings.slots_max_wal_bytes, SIZE, "by free space", .least = 1),
    KEY_IMPLIED("idle_timeout", struct spec, settings.slots_idle_timeout_ms, DURATION, "30min",
                .least = SECOND_MS, .most = YEAR_MS),
    KEY_ARRAY("ignore", KEY_LIST, struct spec, settings.ignored_slots, settings.n_ignored_slots,
              .type.kind = VALUE_TEXT),
    KEYS_END,
};
static const struct key frontend_keys[] = {
    KEY("name", struct frontend_spec, name, NAME, NULL),
    KEY("dsn", struct frontend_spec, dsn, TEXT, NULL),
    {.name = "expect", .fallback = "primary", .type = {.kind = VALUE_CHOICE, .words = expectations}},
    KEYS_END,
};
const struct key spec_keys[] = {
    KEY("cluster", struct spec, settings.cluster, NAME, NULL),
    KEY_ARRAY("nodes", KEY_LIST, struct spec, nodes, n_nodes, .keys = node_keys, .elements_least = 1,
              .check = check_node),
    {.name = "login", .shape = KEY_MAP, .keys = login_keys},
    {.name = "replication", .shape = KEY_MAP, .keys = replication_keys},
    {.name = "rewind", .shape = KEY_MAP, .keys = rewind_keys},
    {.name = "durability", .shape = KEY_MAP, .keys = durability_keys},
    {.name = "detection", .shape = KEY_MAP, .keys = detection_keys, .check = check_detection},
    {.name = "failover", .shape = KEY_MAP, .keys = failover_keys},
    {.name = "switchover", .shape = KEY_MAP, .keys = switchover_keys},
    {.name = "rejoin", .shape = KEY_MAP, .keys = rejoin_keys},
    {.name = "reads", .shape = KEY_MAP, .keys = reads_keys},
    {.name = "slots", .shape = KEY_MAP, .keys = slots_keys, .check = check_slots},
    KEY_ARRAY("frontends", KEY_LIST, struct spec, settings.frontends, settings.n_frontends,
              .keys = frontend_keys, .check = check_frontend),
    {.name = "postgresql", .shape = KEY_TREE}, /* cluster/declaration.h */
    KEYS_END,
};

int spec_parse(const char *text, size_t length, const char *name, struct spec *ret_spec, struct error *err)
{
    (void)memset(ret_spec, 0, sizeof *ret_spec);
    int rv = keys_read(spec_keys, text, length, name, ret_spec, err);
    for (unsigned i = 0; rv == ERR_OK && i < ret_spec->n_nodes; i++) {
        const struct node_spec *node = &ret_spec->nodes[i];
        rv = node->replicate_from[0] == '\0' ? ERR_OK : check_upstream(ret_spec, node, name, err);
        rv = rv == ERR_OK ? check_site(ret_spec, node, name, err) : rv;
    }
    return rv;
}

/* Would each primary have its standbys, with all nodes running? */
static int check_other_sites(const struct spec *spec, struct error *err)
{
    const struct settings *s = &spec->settings;
    for (const struct node_spec *node = spec->nodes; node < spec->nodes + spec->n_nodes; node++) {
        unsigned remote = 0;
        for (const struct node_spec *other = spec->nodes; other < spec->nodes + spec->n_nodes; other++) {
            remote += other->sync && strcmp(other->site, node->site) != 0;
        }
        if (node->promote != PROMOTE_NEVER && remote < s->acks) {
            return error_set(
                err, ERR_REFUSED,
                "%s could not commit in another site: acks is %u, but %s would have %u synchronous "
                "standbys outside %s; add a node there or set durability.site to any",
                s->cluster, s->acks, node->name, remote, node->site);
        }
    }
    return ERR_OK;
}

int spec_check(const struct spec *spec, struct error *err)
{
    unsigned candidates = 0, synchronous = 0;
    for (unsigned i = 0; i < spec->n_nodes; i++) {
        candidates += spec->nodes[i].promote != PROMOTE_NEVER;
        synchronous += spec->nodes[i].sync;
    }
    const struct settings *s = &spec->settings;
    if (candidates < 2) {
        return error_set(
            err, ERR_REFUSED,
            "%s could never fail over: only %u of its nodes may be promoted, and it takes 2; add a node or remove \"promote: never\"",
            s->cluster, candidates);
    }
    /* A promoted standby is no standby of its own. */
    if (s->acks > 0 && s->acks >= synchronous) {
        return error_set(
            err, ERR_REFUSED,
            "%s could never fail over: acks is %u, but only %u synchronous standbys would be left; lower durability.acks or add a node with \"sync: true\"",
            s->cluster, s->acks, synchronous == 0 ? 0 : synchronous - 1);
    }
    /* Nor is the primary that has just died one. */
    if (s->acks > 0 && s->on_shortage == ON_SHORTAGE_BLOCK && s->acks + 1 >= synchronous) {
        return error_set(
            err, ERR_REFUSED,
            "%s could not commit after a failover: acks is %u and on_shortage is block, but only %u synchronous "
            "standbys would be left until the old primary is back; add a node or set \"on_shortage: degrade\"",
            s->cluster, s->acks, synchronous - 2);
    }
    return s->commit_site == COMMIT_SITE_OTHER ? check_other_sites(spec, err) : ERR_OK;
}

char *spec_write(const struct spec *spec)
{
    return keys_write(spec_keys, spec);
}

void spec_compare(const struct spec *before, const struct spec *after, keys_difference_cb report, void *data)
{
    keys_compare(spec_keys, before, after, report, data);
}
