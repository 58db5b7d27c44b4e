#include "controller/reconcilers/passwords/files.h"

#include <errno.h>
#include <libgen.h>
#include <openssl/rand.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "cluster/passwords.h"

int password_generate(char ret_password[PASSWORD_SIZE], struct error *err)
{
    unsigned char bytes[24];
    if (RAND_bytes(bytes, sizeof bytes) != 1) {
        return error_set(err, ERR_IO, "could not get random bytes");
    }
    for (size_t i = 0; i < sizeof bytes; i++) {
        (void)text_format(ret_password + 2 * i, 3, "%02x", bytes[i]);
    }
    return ERR_OK;
}

/* Finds out before a rotation whether it could write. */
static int store(const char *path, const struct passfile *passfile, struct error *err)
{
    if (access(path, W_OK) != 0) {
        return error_set(err, ERR_IO, "could not write %s: %s%s", path, strerror(errno),
                         errno == EROFS ? ". Add its directory to ReadWritePaths of pgregentd.service" : "");
    }
    return passfile->n_spares > 0 ? passfile_store(path, passfile, NULL, 0, err) : ERR_OK;
}

static int update_own(struct own_files *files)
{
    int rv = passfile_load(files->path, INIT_CONTROLLER_ROLE, &files->passfile, &files->err);
    struct passfile merged = files->passfile;
    passfile_merge(&merged, &files->news);
    rv = rv == ERR_OK ? store(files->path, &merged, &files->err) : rv;
    if (rv == ERR_OK) {
        files->passfile = merged;
    }
    files->fit = passfile_fit(&files->passfile, files->compared);
    return rv;
}

/* The same as `init` computes, which therefore finds nothing to change. */
static void compute_verifiers(struct own_files *files)
{
    const struct spare *spare = passfile_find(&files->passfile, files->passfile.generation);
    char probe[SCRAM_TEXT_SIZE];
    if (spare == NULL || *spare->companion == '\0') {
        files->verifiers.generation = 0;
    } else if (files->verifiers.generation != spare->generation) {
        files->verifiers.generation = spare->generation;
        (void)scram_format(spare->password, spare->password, files->verifiers.controller);
        (void)scram_format(spare->companion, spare->companion, files->verifiers.replication);
        (void)scram_format(scram_derive(spare->companion, PROBE_ROLE, probe), files->cluster,
                           files->verifiers.probe);
    }
}

static int update_probe(struct own_files *files)
{
    const char *path = TEXT("%s/" PROBE_PASSFILE_FORMAT, dirname(TEXT("%s", files->path)), files->cluster);
    const struct passfile *own = &files->passfile;
    struct passfile probe;
    char password[SCRAM_TEXT_SIZE];
    files->has_probe = passfile_load(path, PROBE_ROLE, &probe, NULL) == ERR_OK;
    if (!files->has_probe) {
        return ERR_OK;
    }
    for (const struct spare *it = own->spares; it < own->spares + own->n_spares; it++) {
        if (it->generation >= own->generation && *it->companion != '\0' &&
            passfile_find(&probe, it->generation) == NULL) {
            passfile_add(&probe, it->generation, scram_derive(it->companion, PROBE_ROLE, password), "");
        }
    }
    passfile_activate(&probe, own->generation);
    return store(path, &probe, &files->err);
}

/* The password is on disk before PgBouncer hears of it, and in force only after that has loaded it. */
static int update_console(struct own_files *files)
{
    const char *path = TEXT("%s/" CONSOLE_PASSFILE_NAME, dirname(TEXT("%s", files->path)));
    int64_t generation = files->passfile.generation;
    struct passfile console;
    char password[PASSWORD_SIZE];
    int rv = ERR_OK;
    if (passfile_load(path, CONSOLE_USER, &console, NULL) != ERR_OK) {
        return ERR_OK;
    }
    /* `init` and `join` write the file anew, and the generation then gets another password. */
    passfile_activate(&console, files->loaded_console);
    if (console.generation < generation && passfile_find(&console, generation) == NULL) {
        rv = password_generate(password, &files->err);
        passfile_add(&console, generation, rv == ERR_OK ? password : "", "");
    }
    rv = rv == ERR_OK ? store(path, &console, &files->err) : rv;
    const struct spare *due = console.generation < generation ? passfile_find(&console, generation) : NULL;
    if (rv == ERR_OK && due != NULL) {
        files->due_console.generation = generation;
        (void)scram_format(due->password, due->password, files->due_console.verifier);
    }
    return rv;
}

void own_files_update(struct own_files *files)
{
    files->err = (struct error){0};
    memset(&files->due_console, 0, sizeof files->due_console);
    int rv = update_own(files);
    compute_verifiers(files);
    if (rv == ERR_OK && update_probe(files) == ERR_OK) {
        (void)update_console(files);
    }
}
