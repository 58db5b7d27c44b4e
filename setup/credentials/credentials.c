/* Certificates and password files.
 *
 * There are two CAs. PostgreSQL's certificate names the host's address, as the controller's does, so under one CA
 * the user postgres could pose as the controller's API. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/certificates.h"
#include "base/container.h"
#include "base/failpoint.h"
#include "base/passfile.h"
#include "setup/credentials/company.h"
#include "setup/credentials/renewal.h"
#include "setup/host/install_paths.h"
#include "setup/setup.h"

#define SERVER_CA_DIR CA_DIR "/server"

static void remove_flat_directory(const char *path)
{
    for (char **name = list_directory(path); name != NULL && *name != NULL; name++) {
        (void)unlink(text_printf("%s/%s", path, *name));
    }
    (void)rmdir(path);
}

/* It appears whole or not at all. */
static int make_ca(const char *directory, struct error *err)
{
    const char *draft = text_printf("%s.pgregent-new", directory);
    if (path_exists(directory)) {
        return ERR_OK;
    }
    remove_flat_directory(draft);
    int rv = certificates_make_ca(draft, NULL, err);
    rv = rv == ERR_OK ? account_run(&root_account,
                                    ARGUMENTS("sync", text_printf("%s/ca.crt", draft),
                                              text_printf("%s/ca.key", draft), draft),
                                    NULL, err)
                      : rv;
    (void)FAILPOINT("setup.ca.drafted");
    if (rv == ERR_OK && rename(draft, directory) != 0) {
        rv = path_error(err, "rename", draft);
    }
    return rv == ERR_OK ? directory_sync(path_parent(directory), err) : rv;
}

static int take_file(struct bundle *bundle, const char *name, const char *path, struct error *err)
{
    const char *text;
    int rv = file_get(path, &text, err);
    (void)json_object_set_new(bundle->files, name, json_string(text));
    return rv;
}

/* In a directory of its own, because all of a host's certificates have its name. */
static int issue_pair(struct bundle *bundle, const char *pair, struct error *err)
{
    bool is_server = strcmp(pair, "server") == 0, is_agent = strcmp(pair, "agent") == 0;
    const char *ca = is_server ? SERVER_CA_DIR : CA_DIR;
    char *scratch = text_printf(CA_DIR "/issuing.XXXXXX");
    int rv;
    if (mkdtemp(scratch) == NULL ||
        symlink(text_printf("%s/ca.crt", ca), text_printf("%s/ca.crt", scratch)) != 0 ||
        symlink(text_printf("%s/ca.key", ca), text_printf("%s/ca.key", scratch)) != 0) {
        rv = path_error(err, "create", scratch);
    } else if (is_agent) {
        rv = certificates_issue_agent(scratch, bundle->cluster, bundle->name, err);
    } else if (strcmp(pair, "operator") == 0) {
        rv = certificates_issue(scratch, bundle->name, NULL, TLS_ROLE_OPERATOR, err);
    } else {
        rv = certificates_issue(scratch, bundle->name, bundle->address,
                                is_server ? TLS_ROLE_NONE : TLS_ROLE_CONTROLLER, err);
    }
    const char *stem =
        text_printf("%s/%s%s%s", scratch, is_agent ? bundle->cluster : "", is_agent ? "." : "", bundle->name);
    rv = rv == ERR_OK ? take_file(bundle, text_printf("%s.crt", pair), text_printf("%s.crt", stem), err) : rv;
    rv = rv == ERR_OK ? take_file(bundle, text_printf("%s.key", pair), text_printf("%s.key", stem), err) : rv;
    remove_flat_directory(scratch);
    return rv;
}

int credentials_issue(struct bundle *bundle, struct error *err)
{
    bundle->files = keep_json(json_object());
    int rv = take_file(bundle, "ca.crt", CA_DIR "/ca.crt", err);
    rv = rv == ERR_OK ? take_file(bundle, "server-ca.crt", SERVER_CA_DIR "/ca.crt", err) : rv;
    if (rv == ERR_OK) {
        const char *own = text_printf("%s%s", bundle_file(bundle, "server-ca.crt"),
                                      file_text(SERVER_CA_DIR "/" FORMER_SERVER_CAS));
        put_text(bundle->files, "server-ca.crt", company_write(own, company_read(file_text(SERVER_CA_FILE))));
    }
    for (const char *const *pair = bundle_pairs; rv == ERR_OK && *pair != NULL; pair++) {
        rv = issue_pair(bundle, *pair, err);
    }
    return rv == ERR_OK
               ? renewal_add_names(CA_DIR, bundle->files, bundle->vip, renewal_find_names(CA_DIR), err)
               : rv;
}

int credentials_share_ca(struct bundle *bundle, struct error *err)
{
    int rv = take_file(bundle, "ca.key", CA_DIR "/ca.key", err);
    return rv == ERR_OK ? take_file(bundle, "server-ca.key", SERVER_CA_DIR "/ca.key", err) : rv;
}

/* @stem names its two files in the bundle. */
static int install_ca(const struct bundle *bundle, const char *stem, const char *directory, struct error *err)
{
    int rv = directory_make(directory, 0, 0, 0700, err);
    for (char **kind = text_split("crt,key", ','); *kind != NULL && rv == ERR_OK; kind++) {
        const char *text = bundle_file(bundle, text_printf("%s.%s", stem, *kind));
        rv = text == NULL ? error_set(err, ERR_INVALID, "the bundle lacks %s.%s", stem, *kind)
                          : file_put(text_printf("%s/ca.%s", directory, *kind), text, 0, 0, 0600, err);
    }
    return rv;
}

const char *credentials_cli_settings(const char *endpoints)
{
    const char *list = "";
    for (char **endpoint = text_split(endpoints, ','); *endpoint != NULL; endpoint++) {
        list = text_printf("%s%s%s", list, *list == '\0' ? "" : ", ", quote_yaml(*endpoint));
    }
    return text_printf(
        "# For `pgregent`, unless ~/.config/pgregent.yaml exists. init and join rewrite this file.\n"
        "endpoints: [%s]\nca: " TLS_DIR "/ca.crt\ncert: " TLS_DIR "/operator.crt\nkey: " TLS_DIR
        "/operator.key\n",
        list);
}

void credentials_reread(const char *path, const char *user, const char **password)
{
    struct passfile passfile;
    passfile_parse(file_text(path), user, &passfile);
    if (*passfile.password != '\0') {
        *password = text_printf("%s", passfile.password);
    }
}

void credentials_refresh(struct bundle *bundle)
{
    credentials_reread(CONTROLLER_PASSFILE, CONTROLLER_ROLE, &bundle->controller_password);
    credentials_reread(REPLICATION_PASSFILE, REPLICATION_ROLE, &bundle->replication_password);
}

static bool plan_credentials(struct setup *setup)
{
    if (setup->host.is_founder) {
        plan_add(setup, "Create a private CA in " CA_DIR ". Its key stays on this host.");
    }
    plan_add(setup, "Write this host's certificates and password files to " ETC_DIR ".");
    return true;
}

/* The package has made the user; `meson install` has not. */
static int find_controller_user(struct account *ret_account, struct error *err)
{
    if (account_find(CONTROLLER_USER, ret_account)) {
        return ERR_OK;
    }
    int rv = account_run(&root_account, ARGUMENTS("systemd-sysusers", PGREGENT_SYSUSERSDIR "/pgregent.conf"),
                         NULL, err);
    return rv != ERR_OK || account_find(CONTROLLER_USER, ret_account)
               ? rv
               : error_report(
                     err, ERR_IO,
                     PROBLEM(.code = "system_user_missing",
                             .message = "systemd-sysusers did not create the user " CONTROLLER_USER));
}

static int install(const struct setup *setup, const char *name, const struct account *owner,
                   struct error *err)
{
    return file_put(text_printf(TLS_DIR "/%s", name), bundle_file(&setup->bundle, name), owner->uid,
                    owner->gid, strstr(name, ".key") != NULL ? 0600 : 0644, err);
}

static int install_pair(const struct setup *setup, const char *pair, const struct account *user,
                        struct error *err)
{
    int rv = install(setup, text_printf("%s.crt", pair), &root_account, err);
    return rv == ERR_OK ? install(setup, text_printf("%s.key", pair), user, err) : rv;
}

static int install_for_controller(const struct setup *setup, struct error *err)
{
    struct account user;
    int rv = find_controller_user(&user, err);
    if (rv != ERR_OK) {
        return rv;
    }
    rv = install_pair(setup, "controller", &user, err);
    rv = rv == ERR_OK
             ? file_put(CONTROLLER_PASSFILE,
                        text_printf("*:*:*:" CONTROLLER_ROLE ":%s\n", setup->bundle.controller_password),
                        user.uid, user.gid, 0600, err)
             : rv;
    if (rv == ERR_OK && !container_is_here()) { /* There it is the volume, which may have another owner. */
        rv = directory_make(CONTROLLER_HOME, user.uid, user.gid, 0700, err);
    }
    if (rv == ERR_OK && setup->bundle.verifies) {
        rv = directory_make(CONTROLLER_HOME "/.postgresql", user.uid, user.gid, 0700, err);
        rv = rv == ERR_OK ? file_put(CONTROLLER_SERVER_CA, bundle_file(&setup->bundle, "server-ca.crt"),
                                     user.uid, user.gid, 0644, err)
                          : rv;
    }
    return rv;
}

static int install_for_server(const struct setup *setup, struct error *err)
{
    const struct account *user = &setup->postgres;
    int rv = install_pair(setup, "agent", user, err);
    rv = rv == ERR_OK ? install_pair(setup, "server", user, err) : rv;
    return rv == ERR_OK
               ? file_put(REPLICATION_PASSFILE,
                          text_printf("*:*:*:" REPLICATION_ROLE ":%s\n", setup->bundle.replication_password),
                          user->uid, user->gid, 0600, err)
               : rv;
}

static int install_for_host(const struct setup *setup, struct error *err)
{
    int rv = directory_make(TLS_DIR, 0, 0, 0755, err);
    rv = rv == ERR_OK ? install(setup, "ca.crt", &root_account, err) : rv;
    rv = rv == ERR_OK ? install(setup, "server-ca.crt", &root_account, err) : rv;
    rv = rv == ERR_OK ? install_pair(setup, "operator", &root_account, err) : rv;
    return rv == ERR_OK && !setup->host.is_witness ? install_for_server(setup, err) : rv;
}

static int run_credentials(struct setup *setup, struct error *err)
{
    struct bundle *bundle = &setup->bundle;
    int rv = ERR_OK;
    if (setup->host.is_founder) {
        rv = make_ca(CA_DIR, err);
        rv = rv == ERR_OK ? make_ca(SERVER_CA_DIR, err) : rv;
        rv = rv == ERR_OK ? credentials_issue(bundle, err) : rv;
    } else if (container_is_here()) {
        rv = install_ca(bundle, "ca", CA_DIR, err);
        rv = rv == ERR_OK ? install_ca(bundle, "server-ca", SERVER_CA_DIR, err) : rv;
    }
    /* A node that gets its controller later has these in use. */
    rv = rv == ERR_OK && !setup_has_done(setup, STEP_AGENT) ? install_for_host(setup, err) : rv;
    rv = rv == ERR_OK && setup->host.is_controller ? install_for_controller(setup, err) : rv;
    rv = rv == ERR_OK ? file_put(CLI_FILE, credentials_cli_settings(bundle->endpoints), 0, 0, 0600, err) : rv;
    if (rv == ERR_OK) { /* The state that records this step has no keys. */
        bundle->files = keep_json(json_object());
    }
    return rv;
}

const struct step credentials_step = {"credentials", plan_credentials, run_credentials, false};
