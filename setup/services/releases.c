#include "setup/services/releases.h"

#include <ctype.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json_stream.h"
#include "cluster/upgrade.h"
#include "setup/postgres/permission.h"
#include "setup/postgres/rpm_servers.h"
#include "setup/services/units.h"

#define RELEASES_FILE  ETC_DIR "/releases.json"
#define DROP_INS(unit) text_printf("/etc/systemd/system/%s.service.d", (unit))
#define DATA_DROP_IN   "/zz-pgregent-data.conf"
/* pg_upgrade passes paths through a shell. */
#define PATH_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./@+-"

static int refuse(struct error *err, const char *message, const char *hint)
{
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = REASON_UPGRADE_FAILED, .message = message, .hint = hint));
}

const char *releases_renumber(const char *path, int from, int to)
{
    const char *number = text_printf("%d", from), *last = NULL;
    for (const char *at = path; (at = strstr(at, number)) != NULL; at++) {
        const bool stands =
            (at == path || !isdigit((unsigned char)at[-1])) && !isdigit((unsigned char)at[strlen(number)]);
        last = stands ? at : last;
    }
    return last == NULL ? NULL : text_printf("%.*s%d%s", (int)(last - path), path, to, last + strlen(number));
}

/* Of the nearest directory that exists. */
static dev_t find_device(const char *path)
{
    struct stat status = {0};
    while (stat(path, &status) != 0 && strlen(path) > 1) {
        path = path_parent(path);
    }
    return status.st_dev;
}

/* Hard links need one mount. */
static const char *choose_data_dir(const char *old, int from, int to)
{
    const char *numbered = releases_renumber(old, from, to), *beside = text_printf("%s-%d", old, to);
    const bool is_mounted = strstr(file_text("/proc/self/mounts"), text_printf(" %s ", old)) != NULL;
    return !is_mounted && numbered != NULL && find_device(numbered) == find_device(old) ? numbered
           : !is_mounted && find_device(beside) == find_device(old)
               ? beside
               : text_printf("%s/" NESTED_DATA_PREFIX "%d", old, to);
}

static bool is_debians(const struct host *host)
{
    return starts_with(host->service, "postgresql@") && starts_with(host->config_file, "/etc/postgresql/");
}

static int derive(const struct setup *setup, int version, struct setup *ret_next, struct error *err)
{
    const struct host *old = &setup->host;
    struct host *new = &ret_next->host;
    const int from = setup->bundle.version;
    *ret_next = *setup;
    ret_next->bundle.version = version;
    new->data_dir = choose_data_dir(old->data_dir, from, version);
    if (is_debians(old)) {
        const char *name = strrchr(path_parent(old->config_file), '/') + 1;
        new->bin_dir = text_printf("/usr/lib/postgresql/%d/bin", version);
        new->service = text_printf("postgresql@%d-%s", version, name);
        new->config_file = text_printf("/etc/postgresql/%d/%s/postgresql.conf", version, name);
    } else if (strcmp(old->service, text_printf("postgresql-%d", from)) == 0 &&
               strcmp(path_parent(old->config_file), old->data_dir) == 0) {
        new->bin_dir = text_printf("/usr/pgsql-%d/bin", version);
        new->service = text_printf("postgresql-%d", version);
        new->config_file = text_printf("%s/postgresql.conf", new->data_dir);
    } else {
        return refuse(err,
                      "the server is neither a cluster of Debian's nor one of the PostgreSQL project's RPMs",
                      "Use the steps in docs/reference/major-upgrade.md.");
    }
    const char *paths = text_printf("%s%s", new->data_dir, new->config_file);
    if (paths[strspn(paths, PATH_CHARACTERS)] != '\0') {
        return refuse(err, "the paths of the server have a blank or another special character", NULL);
    }
    if (!path_exists(text_printf("%s/postgres", new->bin_dir))) {
        return refuse(err, text_printf("PostgreSQL %d is not installed", version),
                      text_printf(is_debians(old)
                                      ? "Run \"apt install postgresql-%d\" on every database host."
                                      : "Run \"dnf install postgresql%d-server\" on every database host.",
                                  version));
    }
    char **entries = list_directory(new->data_dir);
    if ((entries != NULL && *entries != NULL) || path_exists(new->config_file)) {
        return refuse(
            err,
            text_printf("%s is in the way",
                        path_exists(new->config_file) ? path_parent(new->config_file) : new->data_dir),
            is_debians(old)
                ? text_printf(
                      "If it is the empty cluster of the package, run \"pg_dropcluster --stop %d %s\".",
                      version, strchr(new->service, '-') + 1)
                : "If it holds no data that you need, empty it.");
    }
    return ERR_OK;
}

static int make_directories(const struct account *user, const char *path, struct error *err)
{
    const char *parent = path_parent(path);
    const int rv = path_exists(parent) ? ERR_OK
                   : path_exists(path_parent(parent))
                       ? directory_make(parent, user->uid, user->gid, 0755, err)
                       : make_directories(user, parent, err);
    return rv != ERR_OK || path_exists(path) ? rv : directory_make_for(user, path, err);
}

/* The operator's drop-ins go along. An RPM's unit names its own data directory. */
static int write_unit(const struct setup *setup, const struct setup *next, struct error *err)
{
    const char *from = DROP_INS(setup->host.service), *to = DROP_INS(next->host.service);
    int rv = directory_make(to, 0, 0, 0755, err);
    for (char **name = list_directory(from); rv == ERR_OK && name != NULL && *name != NULL; name++) {
        const char *path = text_printf("%s/%s", to, *name),
                   *text = file_text(text_printf("%s/%s", from, *name));
        if (ends_with(*name, ".conf") && strstr(*name, "pgregent") == NULL && !path_exists(path)) {
            text = text_replace(text_replace(text, setup->host.data_dir, next->host.data_dir),
                                setup->host.bin_dir, next->host.bin_dir);
            rv = file_put(path, text, 0, 0, 0644, err);
        }
    }
    const struct rpm_server *server = is_debians(&next->host) ? NULL : rpm_servers_list(next->host.service);
    if (rv == ERR_OK && server != NULL &&
        (server->unit == NULL || strcmp(server->directory, next->host.data_dir) != 0)) {
        rv =
            file_put(text_printf("%s" DATA_DROP_IN, to),
                     text_printf("[Service]\nEnvironment=PGDATA=%s\n", next->host.data_dir), 0, 0, 0644, err);
    }
    return rv == ERR_OK ? units_tie_server(next, err) : rv;
}

static json_t *describe(const struct setup *setup)
{
    json_t *server = json_copy(major_upgrade_describe(&setup->host));
    (void)json_object_set_new(server, "version", json_integer(setup->bundle.version));
    return server;
}

static int prepare(const struct setup *setup, int version, json_t *answer, struct error *err)
{
    struct setup next = *setup;
    int rv = version > setup->bundle.version
                 ? derive(setup, version, &next, err)
                 : refuse(err, text_printf("this host has PostgreSQL %d", setup->bundle.version), NULL);
    if (rv != ERR_OK) {
        return rv;
    }
    (void)json_object_update_new(answer,
                                 json_pack("{s:o, s:o}", "old", describe(setup), "new", describe(&next)));
    rv = file_put(RELEASES_FILE, keep_memory(json_dumps(answer, JSON_INDENT(2))), 0, 0, 0644, err);
    rv = rv == ERR_OK ? make_directories(&setup->postgres, next.host.data_dir, err) : rv;
    rv = rv == ERR_OK ? make_directories(&setup->postgres, path_parent(next.host.config_file), err) : rv;
    rv = rv == ERR_OK ? write_unit(setup, &next, err) : rv;
    return rv == ERR_OK ? permission_grant(setup, next.host.service, err) : rv;
}

static const char *move_path(const char *path, const json_t *from, const json_t *to)
{
    const char *old = path_parent(json_text_at(from, "config_file"));
    return starts_with(path, text_printf("%s/", old))
               ? text_printf("%s%s", path_parent(json_text_at(to, "config_file")), path + strlen(old))
               : path;
}

/* Clients wait for this, so systemd does not reload. */
static int switch_to(struct setup *setup, json_t *wanted, json_t *other, struct error *err)
{
    struct host *host = &setup->host;
    setup->bundle.version = (int)json_count_at(wanted, "version");
    host->data_dir = json_text_at(wanted, "data_dir");
    host->bin_dir = json_text_at(wanted, "bin_dir");
    host->config_file = json_text_at(wanted, "config_file");
    host->service = json_text_at(wanted, "service");
    host->hba_file = move_path(host->hba_file, other, wanted);
    host->ident_file = move_path(host->ident_file, other, wanted);
    int rv = major_upgrade_edit_agent_file(host, other, err);
    rv = rv == ERR_OK ? setup_save(setup, err) : rv;
    if (rv == ERR_OK && !is_debians(host)) {
        rv = SYSTEMCTL(err, "--no-reload", "disable", json_text_at(other, "service"));
        rv = rv == ERR_OK ? SYSTEMCTL(err, "--no-reload", "enable", host->service) : rv;
    }
    return rv;
}

int releases_answer(struct setup *setup, const json_t *message, json_t *answer, struct error *err)
{
    const uint64_t version = json_count_at(message, "version");
    const json_t *releases = keep_json(json_loads(file_text(RELEASES_FILE), 0, NULL));
    json_t *old = json_object_get(releases, "old"), *new = json_object_get(releases, "new");
    if (json_text_is(message, "action", "prepare") && version < 100) {
        return prepare(setup, (int)version, answer, err);
    }
    if (json_text_is(message, "action", "reload")) {
        return SYSTEMCTL(err, "daemon-reload");
    }
    if (json_text_is(message, "action", "finish") && releases != NULL) {
        const char *unit =
            json_text_at(json_text_is(old, "service", setup->host.service) ? new : old, "service");
        int rv = file_remove(text_printf("%s" DATA_DROP_IN, DROP_INS(unit)), err);
        rv = rv == ERR_OK ? units_retire(unit, err) : rv;
        (void)SYSTEMCTL(NULL, "reset-failed", unit);
        rv = rv == ERR_OK ? permission_grant(setup, NULL, err) : rv;
        return rv == ERR_OK ? file_remove(RELEASES_FILE, err) : rv;
    }
    if (json_text_is(message, "action", "switch") && version != 0 &&
        (version == json_count_at(old, "version") || version == json_count_at(new, "version"))) {
        return version == json_count_at(old, "version") ? switch_to(setup, old, new, err)
                                                        : switch_to(setup, new, old, err);
    }
    return json_text_is(message, "action", "finish") ||
                   (json_text_is(message, "action", "switch") && version == (uint64_t)setup->bundle.version)
               ? ERR_OK
               : error_report(err, ERR_INVALID,
                              PROBLEM(.code = "request_invalid", .message = "no upgrade has prepared that"));
}
