/* A host's side of a renewal. Its state is a file among the certificates, so that one rename changes both. */
#define _GNU_SOURCE /* NOLINT: for renameat2(). */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/failpoint.h"
#include "base/json_stream.h"
#include "setup/credentials/pem.h"
#include "setup/credentials/renewal.h"
#include "setup/host/system.h"
#include "setup/host/text.h"
#include "setup/invitation/bundle.h"

/* {"rotation": ID} with "keys": {"agent": PEM} while it waits for a grant, and afterwards with "loaded". */
#define STATE_NAME "renewal.json"

static int refuse(struct error *err, const char *message, const char *detail)
{
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = "renewal_refused", .message = message, .detail = detail));
}

static const char *read_member(const char *directory, const char *name)
{
    return file_text(text_printf("%s/%s", directory, name));
}

static const char *draft_of(const char *directory)
{
    return text_printf("%s.pgregent-new", directory);
}

/* NULL if it is that of another rotation. */
static json_t *load_state(const char *directory, const char *rotation)
{
    json_t *state = keep_json(json_loads(read_member(directory, STATE_NAME), 0, NULL));
    return strcmp(json_text_at(state, "rotation"), rotation) == 0 ? state : NULL;
}

static int save_state(const char *directory, const char *rotation, const char *key, json_t *value,
                      struct error *err)
{
    json_t *state = keep_json(json_pack("{s:s, s:O}", "rotation", rotation, key, value));
    return file_put(text_printf("%s/" STATE_NAME, directory), keep_memory(json_dumps(state, 0)), (uid_t)-1,
                    (gid_t)-1, 0600, err);
}

enum renewal_stage renewal_stage(const char *directory, const char *rotation)
{
    const json_t *loaded = json_object_get(load_state(directory, rotation), "loaded");
    return loaded == NULL ? RENEWAL_DUE : json_is_true(loaded) ? RENEWAL_LOADED : RENEWAL_INSTALLED;
}

static void list_certificate(const char *directory, const char *stem, json_t *list)
{
    const char *name = text_printf("%s.crt", stem);
    (void)json_object_set_new(list, name, json_string(pem_keep_certificates(read_member(directory, name))));
}

json_t *renewal_list_certificates(const char *directory)
{
    json_t *list = keep_json(json_object());
    list_certificate(directory, "ca", list);
    list_certificate(directory, "server-ca", list);
    for (const char *const *pair = bundle_pairs; *pair != NULL; pair++) {
        list_certificate(directory, *pair, list);
    }
    return list;
}

/* --- The request */

/* A host without a controller has no certificate for one. */
static json_t *make_keys(const char *directory)
{
    json_t *keys = keep_json(json_object());
    for (const char *const *pair = bundle_pairs; *pair != NULL; pair++) {
        if (path_exists(text_printf("%s/%s.crt", directory, *pair))) {
            EVP_PKEY *key = EVP_EC_gen("P-256");
            (void)json_object_set_new(keys, *pair, json_string(pem_write_private_key(key)));
            EVP_PKEY_free(key);
        }
    }
    return keys;
}

/* The file is parsed and written anew, because an operator may have appended its key. */
static json_t *describe_pair(const char *directory, const char *pair, const char *key_text)
{
    X509 *old = pem_read_certificate(read_member(directory, text_printf("%s.crt", pair)));
    EVP_PKEY *key = pem_read_private_key(key_text);
    json_t *json =
        json_pack("{s:s, s:s}", "certificate", pem_write_certificate(old), "key", pem_write_public_key(key));
    X509_free(old);
    EVP_PKEY_free(key);
    return json;
}

int renewal_request(const char *directory, const char *rotation, json_t **ret_request, struct error *err)
{
    size_t length = strlen(rotation);
    if (length != (size_t)2 * ROTATION_ID_BYTES || strspn(rotation, "0123456789abcdef") != length) {
        return refuse(err, "the id of the rotation is not valid", NULL);
    }
    json_t *keys = json_object_get(load_state(directory, rotation), "keys"), *key;
    if (keys == NULL) {
        keys = make_keys(directory);
        int rv = save_state(directory, rotation, "keys", keys, err);
        if (rv != ERR_OK) {
            return rv;
        }
    }
    json_t *pairs = json_object();
    const char *pair;
    json_object_foreach(keys, pair, key)
    {
        (void)json_object_set_new(pairs, pair, describe_pair(directory, pair, json_text_at(keys, pair)));
    }
    const char *body =
        keep_memory(json_dumps(keep_json(json_pack("{s:s, s:o}", "rotation", rotation, "pairs", pairs)), 0));
    EVP_PKEY *signer = pem_read_private_key(read_member(directory, "operator.key"));
    const char *signature = pem_sign(signer, body);
    EVP_PKEY_free(signer);
    if (signature == NULL) {
        return refuse(err, text_printf("could not sign the request with %s/operator.key", directory), NULL);
    }
    *ret_request = keep_json(json_pack("{s:s, s:s}", "body", body, "signature", signature));
    return ERR_OK;
}

/* --- The grant */

static const char *find_flaw(X509 *certificate, const char *key_text, const char *old_text,
                             const char *authorities)
{
    X509 *old = pem_read_certificate(old_text);
    EVP_PKEY *key = pem_read_private_key(key_text);
    const char *flaw = NULL;
    if (certificate == NULL || key == NULL || X509_check_private_key(certificate, key) != 1) {
        flaw = "it is not for the new key";
    } else if (old == NULL ||
               X509_NAME_cmp(X509_get_subject_name(certificate), X509_get_subject_name(old)) != 0) {
        flaw = "its subject has changed";
    } else {
        flaw = pem_find_flaw(certificate, authorities);
    }
    X509_free(old);
    EVP_PKEY_free(key);
    return flaw;
}

/* Adds the pair's files to @files. */
static int accept_pair(const char *directory, const char *pair, const char *key, const json_t *grant,
                       json_t *files, struct error *err)
{
    bool is_server = strcmp(pair, "server") == 0;
    const char *name = text_printf("%s.crt", pair), *ca_name = is_server ? "server-ca.crt" : "ca.crt";
    if (is_server && json_object_get(grant, name) == NULL) {
        return ERR_OK;
    }
    const char *authorities =
        pem_update_authority(read_member(directory, ca_name), json_text_at(grant, ca_name));
    X509 *certificate = pem_read_certificate(json_text_at(grant, name));
    const char *flaw = find_flaw(certificate, key, read_member(directory, name), authorities);
    (void)json_object_set_new(files, name, json_string(pem_write_certificate(certificate)));
    (void)json_object_set_new(files, text_printf("%s.key", pair), json_string(key));
    (void)json_object_set_new(files, ca_name, json_string_nocheck(authorities));
    X509_free(certificate);
    return flaw == NULL ? ERR_OK
                        : refuse(err, text_printf("the new %s is not usable: %s", name, flaw),
                                 "The host keeps its old certificates.");
}

/* PostgreSQL would refuse a key of its own that others can read, and go on with the old certificate. */
static mode_t choose_mode(const char *name, const struct stat *old)
{
    return old->st_mode & (strcmp(name, "server.key") == 0 && old->st_uid != 0 ? 0600 : 0664);
}

/* --- Some file systems cannot exchange two directories. There each file becomes a symbolic link to itself by way of
 * SWITCH_NAME in the draft, that link is turned to the new files, and the files take their places. Only the turn changes
 * what a reader finds, so the process may die at any point. */

#define SWITCH_NAME "pgregent-current"
#define OLD_NAME    "pgregent-old"

static int link_to_file(const char *target, const char *path)
{
    return linkat(AT_FDCWD, target, AT_FDCWD, path, AT_SYMLINK_FOLLOW);
}

static int put_link(int (*make)(const char *, const char *), const char *target, const char *path,
                    struct error *err)
{
    (void)unlink(draft_of(path));
    if (make(target, draft_of(path)) != 0 || rename(draft_of(path), path) != 0) {
        return path_error(err, "replace", path);
    }
    return directory_sync(path_parent(path), err);
}

static const char *by_switch(const char *directory, const char *name)
{
    return text_printf("%s/" SWITCH_NAME "/%s", draft_of(directory), name);
}

/* Replaces each such link by the file that it leads to. */
static int resolve_links(const char *directory, struct error *err)
{
    int rv = ERR_OK;
    for (char **name = list_directory(directory); rv == ERR_OK && *name != NULL; name++) {
        const char *path = text_printf("%s/%s", directory, *name);
        char target[PATH_MAX] = "";
        if (readlink(path, target, sizeof target - 1) > 0 &&
            strcmp(target, by_switch(directory, *name)) == 0) {
            rv = put_link(link_to_file, target, path, err);
        }
    }
    return rv;
}

static int switch_by_links(const char *directory, json_t *files, struct error *err)
{
    const char *old = text_printf("%s/" OLD_NAME, draft_of(directory)), *name;
    const char *current = text_printf("%s/" SWITCH_NAME, draft_of(directory));
    json_t *text;
    (void)json_object_set_new(files, STATE_NAME, json_null());
    int rv = mkdir(old, 0700) == 0 && chmod(old, 0755) == 0 ? directory_sync(path_parent(directory), err)
                                                            : path_error(err, "create", old);
    rv = rv == ERR_OK ? put_link(symlink, OLD_NAME, current, err) : rv;
    json_object_foreach(files, name, text)
    {
        const char *path = text_printf("%s/%s", directory, name);
        rv = rv == ERR_OK ? put_link(link_to_file, path, text_printf("%s/%s", old, name), err) : rv;
        rv = rv == ERR_OK ? put_link(symlink, by_switch(directory, name), path, err) : rv;
    }
    rv = rv == ERR_OK ? put_link(symlink, ".", current, err) : rv;
    return rv == ERR_OK ? resolve_links(directory, err) : rv;
}

static int switch_to_draft(const char *directory, json_t *files, struct error *err)
{
    if (!FAILPOINT("renewal.drafted") &&
        renameat2(AT_FDCWD, draft_of(directory), AT_FDCWD, directory, RENAME_EXCHANGE) == 0) {
        return ERR_OK;
    }
    return errno == EINVAL || errno == ENOSYS || errno == EOPNOTSUPP ? switch_by_links(directory, files, err)
                                                                     : path_error(err, "replace", directory);
}

static int remove_draft(const char *directory, struct error *err)
{
    int rv = resolve_links(directory, err);
    rv = rv == ERR_OK ? directory_sync(directory, err)
                      : rv; /* The process that resolved them may have died. */
    return rv == ERR_OK ? tree_remove_as(&root_account, draft_of(directory), err) : rv;
}

/* --- The installation */

/* Hard links keep whatever else is in the directory. Each new file has the owner and mode of the old one. */
static int write_draft(const char *directory, const char *rotation, json_t *files, struct error *err)
{
    const char *draft = draft_of(directory), *name;
    json_t *text;
    int rv = remove_draft(directory, err);
    rv = rv == ERR_OK ? account_run(&root_account,
                                    ARGUMENTS("cp", "-al", text_printf("%s/.", directory), draft), NULL, err)
                      : rv;
    json_object_foreach(files, name, text)
    {
        struct stat old;
        const char *path = text_printf("%s/%s", directory, name);
        if (rv == ERR_OK) {
            rv = stat(path, &old) != 0 ? path_error(err, "read", path)
                                       : file_put(text_printf("%s/%s", draft, name), json_string_value(text),
                                                  old.st_uid, old.st_gid, choose_mode(name, &old), err);
        }
    }
    return rv == ERR_OK ? save_state(draft, rotation, "loaded", json_false(), err) : rv;
}

int renewal_install(const char *directory, const char *rotation, const json_t *grant, struct error *err)
{
    json_t *keys = json_object_get(load_state(directory, rotation), "keys"), *key;
    json_t *files = keep_json(json_object());
    const char *pair;
    int rv = keys != NULL ? ERR_OK : refuse(err, "the host has no keys for this rotation", NULL);
    json_object_foreach(keys, pair, key)
    {
        rv = rv == ERR_OK ? accept_pair(directory, pair, json_text_at(keys, pair), grant, files, err) : rv;
    }
    if (json_object_get(files, "server-ca.crt") == NULL) { /* It still verifies the other servers. */
        const char *old = read_member(directory, "server-ca.crt");
        const char *text = pem_update_authority(old, json_text_at(grant, "server-ca.crt"));
        (void)json_object_set_new(files, "server-ca.crt",
                                  strcmp(old, text) == 0 ? NULL : json_string_nocheck(text));
    }
    rv = rv == ERR_OK ? write_draft(directory, rotation, files, err) : rv;
    rv = rv == ERR_OK ? switch_to_draft(directory, files, err) : rv;
    (void)FAILPOINT("renewal.installed");
    return rv == ERR_OK ? directory_sync(path_parent(directory), err) : rv;
}

int renewal_finish(const char *directory, const char *rotation, struct error *err)
{
    int rv = directory_sync(path_parent(directory), err); /* The process that renamed it may have died. */
    rv = rv == ERR_OK ? remove_draft(directory, err) : rv;
    return rv == ERR_OK ? save_state(directory, rotation, "loaded", json_true(), err) : rv;
}
