/* Moves this host from one group of controllers to its successor. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/certificates.h"
#include "cluster/stamp.h"
#include "setup/credentials/pem.h"
#include "setup/credentials/renewal.h"
#include "setup/files/undo.h"
#include "setup/host/install_paths.h"
#include "setup/succession/succession.h"
#include "setup/credentials/company.h"

#define AGENT_REVOCATIONS "/var/lib/pgregent-agent/revoked"

const char *succession_group_of(const char *certificate)
{
    struct tls_identity identity = {0};
    X509 *parsed = pem_read_certificate(certificate);
    if (parsed != NULL) {
        tls_identity_read(parsed, &identity);
    }
    X509_free(parsed);
    return text_printf("%s", identity.group);
}

const char *succession_draw_group(const char *former)
{
    const char *half = former + strnlen(former, GROUP_ID_HALF);
    return text_printf("%s%s", half, random_hex(GROUP_ID_HALF / 2));
}

bool succession_has_begun(const struct setup *setup, const char *group)
{
    struct stamp stamp = {0};
    const char *text = "";
    if (!setup->host.is_witness) {
        text = file_text_as(&setup->postgres, text_printf("%s/postgresql.auto.conf", setup->host.data_dir));
    }
    (void)stamp_parse(setting_find(text, "pgregent.stamp"), &stamp);
    return group_succeeds(stamp.group, group);
}

/* --- The CA */

static const char *aside(const char *path, const char *former)
{
    return text_printf("%s.%s", path, former);
}

static int move(const char *path, const char *to, struct error *err)
{
    act_as_owner_of_parent(path);
    int rv = rename(path, to) == 0 || errno == ENOENT ? ERR_OK : path_error(err, "rename", path);
    act_as(&root_account);
    return rv == ERR_OK ? directory_sync(path_parent(path), err) : rv;
}

int succession_retire(const char *former, struct error *err)
{
    (void)SYSTEMCTL(NULL, "stop", "pgregent-invite"); /* Neither unit need exist. */
    (void)SYSTEMCTL(NULL, "stop", "pgregent-rotation");
    int rv = path_exists(CONTROLLER_FILE) ? SYSTEMCTL(err, "stop", "pgregentd") : ERR_OK;
    return rv == ERR_OK && strcmp(succession_group_of(file_text(CA_DIR "/ca.crt")), former) == 0
               ? move(CA_DIR, aside(CA_DIR, former), err)
               : rv;
}

static int make_server_ca(const char *draft, const char *old, struct error *err)
{
    const char *directory = text_printf("%s/server", draft);
    if (!path_exists(text_printf("%s/server/ca.key", old))) {
        int rv = certificates_make_ca(directory, NULL, err);
        return rv == ERR_OK
                   ? file_put(text_printf("%s/" FORMER_SERVER_CAS, directory),
                              company_write(file_text(SERVER_CA_FILE), (struct company){0}), 0, 0, 0644, err)
                   : rv;
    }
    return account_run(&root_account, ARGUMENTS("cp", "-aT", text_printf("%s/server", old), directory), NULL,
                       err);
}

/* It appears whole or not at all. */
int succession_make_ca(const char *former, const char *group, struct error *err)
{
    const char *draft = CA_DIR ".pgregent-new";
    if (strcmp(succession_group_of(file_text(CA_DIR "/ca.crt")), group) == 0) {
        return ERR_OK;
    }
    int rv = tree_remove_as(&root_account, draft, err);
    rv = rv == ERR_OK ? certificates_make_ca(draft, group, err) : rv;
    rv = rv == ERR_OK ? make_server_ca(draft, aside(CA_DIR, former), err) : rv;
    rv = rv == ERR_OK ? account_run(&root_account, ARGUMENTS("sync", "--file-system", draft), NULL, err) : rv;
    return rv == ERR_OK ? move(draft, CA_DIR, err) : rv;
}

/* --- This host's certificates */

/* Its owner and mode stay. A file that this host does not use is not created. */
static int replace(const char *path, const char *text, struct error *err)
{
    struct stat status;
    return stat(path, &status) == 0
               ? file_put(path, text, status.st_uid, status.st_gid, status.st_mode & 0777, err)
               : ERR_OK;
}

int succession_install(struct setup *setup, struct error *err)
{
    static const char *const names[] = {"ca.crt",    "server-ca.crt", "operator.crt",   "operator.key",
                                        "agent.crt", "agent.key",     "controller.crt", "controller.key"};
    struct bundle *bundle = &setup->bundle;
    struct account user;
    int rv = ERR_OK;
    for (size_t i = 0; rv == ERR_OK && i < sizeof names / sizeof names[0]; i++) {
        rv = replace(text_printf(TLS_DIR "/%s", names[i]), bundle_file(bundle, names[i]), err);
    }
    if (rv == ERR_OK && path_exists(CONTROLLER_SERVER_CA) && account_find(CONTROLLER_USER, &user)) {
        rv = file_put(CONTROLLER_SERVER_CA, bundle_file(bundle, "server-ca.crt"), user.uid, user.gid, 0644,
                      err);
    }
    rv = rv == ERR_OK ? file_put(CLI_FILE, credentials_cli_settings(bundle->endpoints), 0, 0, 0600, err) : rv;
    if (rv == ERR_OK) { /* The state that records this has no keys. */
        bundle->files = keep_json(json_object());
    }
    return rv;
}

/* --- The services */

int succession_recover(const struct setup *setup, const char *former, bool keeps_primary, struct error *err)
{
    const char *program = PGREGENT_SBINDIR "/pgregentd";
    struct account user;
    if (setup_find_controller(&user, err) != ERR_OK) {
        return ERR_REFUSED;
    }
    int rv = SYSTEMCTL(err, "stop", "pgregentd"); /* The host may have booted since the last run. */
    return rv == ERR_OK ? account_run(&user,
                                      ARGUMENTS(program, "--recover", "--take-over",
                                                text_printf("%s/%s", former, setup->bundle.cluster),
                                                keeps_primary ? "--keep-primary" : NULL),
                                      NULL, err)
                        : rv;
}

int succession_drop_log(const char *former, struct error *err)
{
    /* What is there after the first time belongs to the new group. */
    return !path_exists(RAFT_DIR) || path_exists(aside(RAFT_DIR, former))
               ? ERR_OK
               : move(RAFT_DIR, aside(RAFT_DIR, former), err);
}

int succession_launch(const struct setup *setup, struct error *err)
{
    int rv = ERR_OK;
    if (!setup->host.is_witness) { /* The former group may have revoked the names of the new one's hosts. */
        rv = SYSTEMCTL(err, "stop", "pgregent-agent");
        act_as_owner_of_parent(AGENT_REVOCATIONS);
        (void)unlink(AGENT_REVOCATIONS);
        act_as(&root_account);
        rv = rv == ERR_OK ? SYSTEMCTL(err, "start", "pgregent-agent") : rv;
    }
    return rv == ERR_OK && setup->host.is_controller ? SYSTEMCTL(err, "restart", "pgregentd") : rv;
}
