/* The step compares what is there with what should be, so it also converts a host of release 0.2.0. There, the
 * controllers' own role used the console, and passed PgBouncer from any address. */
#include "setup/pooler/console.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/container.h"
#include "cluster/pool_lists.h"
#include "cluster/probe_role.h"
#include "setup/credentials/verifier.h"
#include "setup/files/pooler_ini.h"
#include "setup/host/network.h"
#include "setup/postgres/server.h"

#define OLD_LOGIN "user=" CONTROLLER_ROLE " dbname=pgbouncer passfile=" CONTROLLER_PASSFILE
#define LOGIN     "user=" CONSOLE_USER " dbname=pgbouncer passfile=" CONSOLE_PASSFILE

enum { PASSWORD_BYTES = 24, WAIT_MS = 15000, POLL_US = 100000 };

const char *console_conninfo(const struct setup *setup)
{
    const char *ini = file_text(POOLER_INI), *addresses = ini_setting(ini, "listen_addr", ""),
               *host = "127.0.0.1";
    if (*addresses == '\0') {
        host = ini_setting(ini, "unix_socket_dir", "/tmp");
    } else if (!text_lists(addresses, "*") && !text_lists(addresses, "0.0.0.0") &&
               !text_lists(addresses, host)) {
        host = text_trim(*text_split(addresses, ','));
    }
    /* Whoever can write pgbouncer.ini must not add options, such as another passfile. The controller's user trusts only
     * pgregent's CA, and the operator's PgBouncer may have another. */
    return text_printf("host=%s port=%d " LOGIN "%s", quote_setting(host), pooler_port(),
                       setup->host.pooler == POOLER_OWN ? " sslrootcert=/nonexistent" : "");
}

/* --- The auth_file */

/* PgBouncer takes a user's last line. NULL: it has none. */
static char **find_user_line(char **lines, const char *user)
{
    char **found = NULL;
    bool is_agents = false;
    for (; *lines != NULL; lines++) {
        is_agents = starts_with(*lines, USERS_BEGIN) || (is_agents && !starts_with(*lines, USERS_END));
        if (!is_agents && starts_with(*lines, text_printf("\"%s\" \"", user))) {
            found = lines;
        }
    }
    return found;
}

const char *user_list_find(const char *text, const char *user)
{
    char **line = find_user_line(text_split(text, '\n'), user);
    const char *verifier = line == NULL ? NULL : *line + strlen(user) + strlen("\"\" \"");
    return verifier == NULL ? NULL : text_printf("%.*s", (int)strcspn(verifier, "\""), verifier);
}

const char *user_list_set(const char *text, const char *user, const char *verifier)
{
    const char *wanted = text_printf("\"%s\" \"%s\"", user, verifier);
    char **lines = text_split(text, '\n'), **found = find_user_line(lines, user);
    struct text edited;
    text_begin(&edited);
    for (char **line = lines; *line != NULL; line++) {
        text_add(&edited, "%s\n", line == found ? wanted : *line);
    }
    if (found == NULL) {
        text_add(&edited, "%s\n", wanted);
    }
    return text_end(&edited);
}

/* PgBouncer needs the very verifier that PostgreSQL has, and one that an operator has set has a random salt. */
static const char *find_controller_verifier(const struct setup *setup)
{
    const char *verifier =
        server_ask(setup, "SELECT rolpassword FROM pg_authid WHERE rolname = '" CONTROLLER_ROLE "'"
                          " AND rolpassword ~ '^SCRAM-SHA-256[$:+/=0-9A-Za-z]+$'");
    /* A delayed standby may have none yet, or an old one. */
    return *verifier != '\0' && !setup->host.is_delayed ? verifier
                                                        : verifier_format(setup->bundle.controller_password);
}

/* --- What should be */

struct files {
    const char *ini, *users, *hba;
};

struct console {
    struct account chooser; /* Of the auth_file's path. */
    const char *users_path;
    const char *password; /* "": there is none yet. */
    bool has_old_hook;    /* It still logs in as the controllers' role. */
    /* Those of release 0.2.0 confirm a switchover through each frontend, as that role. */
    bool admits_controllers;
    struct files now;
};

static int inspect(const struct setup *setup, struct console *ret, struct error *err)
{
    *ret = (struct console){.chooser = account_choosing(POOLER_INI, &setup->postgres),
                            .password = "",
                            .has_old_hook = strstr(file_text(CONTROLLER_FILE), OLD_LOGIN) != NULL,
                            .now = {.ini = file_text(POOLER_INI), .hba = file_text(POOLER_HBA)}};
    credentials_reread(CONSOLE_PASSFILE, CONSOLE_USER, &ret->password);
    ret->users_path = ini_setting(ret->now.ini, "auth_file", POOLER_USERS);
    int rv = file_get_as(&ret->chooser, ret->users_path, &ret->now.users, err);
    const char *verifier = user_list_find(ret->now.users, CONTROLLER_ROLE);
    bool is_admitted = verifier != NULL && strcmp(verifier, BARRED_VERIFIER) != 0;
    ret->admits_controllers = setup->host.pooler == POOLER_NEW &&
                              (setup->peers == PEERS_UNKNOWN ? is_admitted : setup->peers == PEERS_OLD);
    return rv;
}

int pooler_put_rules(const struct setup *setup, const char *text, struct error *err)
{
    return file_put(POOLER_HBA, text, setup->postgres.uid, setup->postgres.gid, 0644, err);
}

const char *pooler_rules_for_all(const char *who, const char *method)
{
    return text_printf("local all %s %s\nhost all %s 0.0.0.0/0 %s\nhost all %s ::/0 %s\n", who, method, who,
                       method, who, method);
}

static const char *own_rules(const struct setup *setup, const struct console *console)
{
    const char *admins = console->has_old_hook ? CONSOLE_USER "," CONTROLLER_ROLE : CONSOLE_USER;
    const char *address = setup->bundle.address;
    const char *own = text_printf("%s/%d", address, strchr(address, ':') == NULL ? 32 : 128);
    const char *const local[] = {"127.0.0.1/32", "::1/128", network_is_name(address) ? NULL : own, NULL};
    struct text text;
    text_begin(&text);
    text_add(&text, "local pgbouncer %s scram-sha-256\n", admins);
    for (size_t i = 0; local[i] != NULL; i++) {
        text_add(&text, "host pgbouncer %s %s scram-sha-256\n", admins, local[i]);
    }
    for (char **network = text_split(setup->bundle.networks, ',');
         console->admits_controllers && *network != NULL; network++) {
        text_add(&text, "host " PROBE_DATABASE " " CONTROLLER_ROLE " %s scram-sha-256\n", *network);
    }
    text_add(&text, "%s", pooler_rules_for_all(CONSOLE_USER "," CONTROLLER_ROLE, "reject"));
    return text_end(&text);
}

static const char *list_admins(const char *now, bool keeps_old)
{
    const char *list = "";
    for (char **name = text_split(now, ','); *name != NULL; name++) {
        const char *admin = text_trim(*name);
        if (*admin != '\0' && strcmp(admin, CONSOLE_USER) != 0 &&
            (keeps_old || strcmp(admin, CONTROLLER_ROLE) != 0)) {
            list = text_printf("%s%s, ", list, admin);
        }
    }
    return text_printf("%s" CONSOLE_USER, list);
}

static bool uses_our_rules(const char *ini)
{
    return strcmp(ini_setting(ini, "auth_type", ""), "hba") == 0 &&
           strcmp(ini_setting(ini, "auth_hba_file", ""), POOLER_HBA) == 0;
}

/* Only auth_type = hba can tell addresses apart. The operator's own PgBouncer keeps its authentication. */
static struct files compose(const struct setup *setup, const struct console *console)
{
    struct files files = console->now;
    const char *method = ini_setting(files.ini, "auth_type", ""),
               *admins = ini_setting(files.ini, "admin_users", "");
    if (!text_lists(admins, CONSOLE_USER) ||
        (text_lists(admins, CONTROLLER_ROLE) && !console->has_old_hook)) {
        files.ini = ini_set(files.ini, "admin_users", list_admins(admins, console->has_old_hook));
    }
    if (setup->host.pooler == POOLER_NEW && text_lists("scram-sha-256,md5", method)) {
        files.ini = ini_set(ini_set(files.ini, "auth_hba_file", POOLER_HBA), "auth_type", "hba");
        files.hba = *files.hba != '\0' ? files.hba : pooler_rules_for_all("all", method);
    }
    if (uses_our_rules(files.ini)) {
        const char *others = *files.hba != '\0' ? block_remove(files.hba, "console")
                                                : pooler_rules_for_all("all", setup->bundle.client_method);
        files.hba = text_printf("%s%s", block_format("console", own_rules(setup, console)), others);
    }
    /* Without a line, a role could pass by auth_query, or with the empty password that a reload leaves it. */
    files.users = user_list_set(files.users, CONSOLE_USER, verifier_format(console->password));
    files.users = user_list_set(files.users, REPLICATION_ROLE, BARRED_VERIFIER);
    if (console->admits_controllers) {
        files.users = user_list_set(files.users, CONTROLLER_ROLE, find_controller_verifier(setup));
    } else if (!console->has_old_hook) {
        files.users = user_list_set(files.users, CONTROLLER_ROLE, BARRED_VERIFIER);
    }
    return files;
}

/* --- The step */

static bool is_current(const struct setup *setup, const struct console *console)
{
    struct files wanted = compose(setup, console);
    return !console->has_old_hook && strcmp(wanted.ini, console->now.ini) == 0 &&
           strcmp(wanted.users, console->now.users) == 0 && strcmp(wanted.hba, console->now.hba) == 0;
}

static bool plan_console(struct setup *setup)
{
    struct console console;
    if (setup->host.pooler == POOLER_NONE) {
        return false;
    }
    (void)inspect(setup, &console, NULL);
    if (setup_has_done(setup, STEP_CONTROLLER) && !setup_has_done(setup, console_step.name) &&
        !console.has_old_hook && strstr(file_text(CONTROLLER_FILE), CONSOLE_USER) == NULL) {
        plan_warn(
            setup,
            PROBLEM(.code = "upgrade_incomplete",
                    .message =
                        "PgBouncer's console keeps its users, because PGBOUNCER_ADMIN in " CONTROLLER_FILE
                        " was edited.",
                    .hint = "Let it end in \"" OLD_LOGIN "\", and run this command again."));
        return false;
    }
    if (console.admits_controllers) {
        plan_warn(
            setup,
            PROBLEM(.code = "upgrade_incomplete",
                    .message = text_printf(
                        "The role " CONTROLLER_ROLE
                        " still passes this PgBouncer from %s, because a controller may run release 0.2.0.",
                        setup->bundle.networks),
                    .hint = "Run this command again when all are upgraded."));
    }
    if (setup_has_done(setup, console_step.name) && is_current(setup, &console)) {
        return false;
    }
    plan_add(setup, "Give PgBouncer's console the user " CONSOLE_USER ", with a password of its own%s.%s",
             setup->host.pooler == POOLER_NEW ? " that is valid only from this host" : "",
             console.has_old_hook ? " Take the console from " CONTROLLER_ROLE ", and restart pgregentd."
                                  : "");
    return true;
}

static int wait_for_console(const struct setup *setup, const struct console *console, struct error *err)
{
    const char *conninfo = text_printf(
        "%s password=%s passfile=/nonexistent sslrootcert=/nonexistent sslcert=/nonexistent connect_timeout=5",
        console_conninfo(setup), quote_setting(console->password));
    for (uint64_t start_ms = clock_now_ms();; (void)usleep(POLL_US)) {
        act_as(&console->chooser); /* It may be a Unix socket. */
        PGconn *conn = PQconnectdb(conninfo);
        act_as(&root_account);
        bool is_in = PQstatus(conn) == CONNECTION_OK;
        const char *reason = text_trim(PQerrorMessage(conn));
        PQfinish(conn);
        if (is_in) {
            return ERR_OK;
        }
        if (clock_now_ms() - start_ms > WAIT_MS) {
            return error_report(
                err, ERR_REJECTED,
                PROBLEM(.code = "pooler_login_failed",
                        .message = text_printf("could not log in to PgBouncer's console: %.300s", reason),
                        .detail = "The user " CONSOLE_USER
                                  " must be admitted to the database pgbouncer. See PgBouncer's log."));
        }
    }
}

static int write_files(const struct setup *setup, struct console *ret_console, struct error *err)
{
    int rv = inspect(setup, ret_console, err);
    if (rv != ERR_OK) {
        return rv;
    }
    struct files wanted = compose(setup, ret_console);
    if (strcmp(wanted.hba, ret_console->now.hba) != 0) {
        rv = pooler_put_rules(setup, wanted.hba, err);
    }
    rv = rv == ERR_OK ? file_edit_as(&ret_console->chooser, ret_console->users_path, wanted.users, err) : rv;
    return rv == ERR_OK ? file_edit(POOLER_INI, wanted.ini, err) : rv;
}

/* A PgBouncer that is down reads the files when it starts. */
static int put_into_effect(const struct setup *setup, struct error *err)
{
    struct console console;
    int lock, rv = pooler_lock(&lock, err);
    if (rv != ERR_OK) {
        return rv;
    }
    bool is_running = SYSTEMCTL(NULL, "is-active", "pgbouncer") == ERR_OK;
    rv = write_files(setup, &console, err);
    /* In a container it has only just been started, and may not handle the signal yet. */
    rv = rv == ERR_OK && is_running ? SYSTEMCTL(err, container_is_here() ? "restart" : "reload", "pgbouncer")
                                    : rv;
    (void)close(lock);
    return rv == ERR_OK && is_running ? wait_for_console(setup, &console, err) : rv;
}

static int write_password(struct error *err)
{
    struct account user;
    const char *password = random_hex(PASSWORD_BYTES);
    credentials_reread(CONSOLE_PASSFILE, CONSOLE_USER, &password);
    return setup_find_controller(&user, err) == ERR_OK
               ? file_put(CONSOLE_PASSFILE, text_printf("*:*:*:" CONSOLE_USER ":%s\n", password), user.uid,
                          user.gid, 0600, err)
               : ERR_REFUSED;
}

/* The old login stays until the new one works and the hook has it. */
static int run_console(struct setup *setup, struct error *err)
{
    const char *yaml = file_text(CONTROLLER_FILE), *converted = text_replace(yaml, OLD_LOGIN, LOGIN);
    bool had_old_admin = text_lists(ini_setting(file_text(POOLER_INI), "admin_users", ""), CONTROLLER_ROLE);
    int rv = write_password(err);
    if (rv == ERR_OK && strcmp(yaml, converted) != 0) {
        rv = put_into_effect(setup, err);
        rv = rv == ERR_OK ? file_edit(CONTROLLER_FILE, converted, err) : rv;
    }
    if (rv == ERR_OK && had_old_admin && setup_has_done(setup, STEP_CONTROLLER)) {
        rv = SYSTEMCTL(err, "restart", "pgregentd");
    }
    return rv == ERR_OK ? put_into_effect(setup, err) : rv;
}

const struct step console_step = {"console", plan_console, run_console, true};
