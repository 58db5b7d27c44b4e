#include "base/pg_spares.h"

#include <stdlib.h>
#include <string.h>

#include "base/pg_target.h"
#include "base/text.h"

enum { MEMORIES_MAX = 64, LOGIN_SIZE = 512 };

/* The servers that have accepted another password than the one in force. */
static struct memory {
    char login[LOGIN_SIZE]; /* Empty: unused. */
    char password[PASSWORD_SIZE];
} memories[MEMORIES_MAX];

static const char *option(const PQconninfoOption *options, const char *keyword)
{
    const char *value = pg_target_option(options, keyword);
    return value != NULL ? value : "";
}

static char *name_login(const PQconninfoOption *options, char ret_login[LOGIN_SIZE])
{
    return text_format(ret_login, LOGIN_SIZE, "%s %s %s %s", option(options, "host"), option(options, "port"),
                       option(options, "user"), option(options, "passfile"));
}

static struct memory *find_memory(const char *login)
{
    for (struct memory *memory = memories; memory < memories + MEMORIES_MAX; memory++) {
        if (strcmp(memory->login, login) == 0) {
            return memory;
        }
    }
    return NULL;
}

static void load(const PQconninfoOption *options, struct passfile *ret_passfile)
{
    (void)passfile_load(option(options, "passfile"), option(options, "user"), ret_passfile, NULL);
}

static bool set_password(PQconninfoOption *options, const char *password)
{
    while (strcmp(options->keyword, "password") != 0) {
        options++;
    }
    free(options->val);
    options->val = strdup(password); /* PQconninfoFree() frees it. */
    return options->val != NULL;
}

void pg_spares_begin(PQconninfoOption *options)
{
    char login[LOGIN_SIZE];
    struct passfile passfile;
    const struct memory *memory = find_memory(name_login(options, login));
    if (memory == NULL) {
        return;
    }
    load(options, &passfile);
    for (unsigned i = 0; i < passfile.n_spares; i++) {
        if (strcmp(passfile.spares[i].password, memory->password) == 0) {
            (void)set_password(options, memory->password);
        }
    }
}

/* PgBouncer gives all its errors one SQLSTATE, and is not translated. */
static bool is_wrong_password(const struct error *err)
{
    return strcmp(err->sqlstate, "28P01") == 0 ||
           (strcmp(err->sqlstate, "08P01") == 0 && strstr(err->message, "authentication failed") != NULL);
}

/* The password in force comes first: it may have changed since the first attempt, or that used a spare. */
static const char *find_next(struct pg_spares *spares, const struct passfile *passfile)
{
    while (passfile->n_spares > 0 && spares->n_tried <= passfile->n_spares) {
        unsigned i = spares->n_tried++;
        const char *password = i == 0 ? passfile->password : passfile->spares[i - 1].password;
        if (*password != '\0' && strcmp(password, spares->first) != 0 &&
            (i == 0 || strcmp(password, passfile->password) != 0)) {
            return password;
        }
    }
    return NULL;
}

static void remember(const struct pg_spares *spares, const char *login)
{
    struct memory *memory = find_memory(login);
    memory = memory != NULL ? memory : find_memory("");
    if (memory != NULL && spares->n_tried > 1) {
        (void)text_format(memory->login, sizeof memory->login, "%s", login);
        memcpy(memory->password, spares->last, sizeof memory->password);
    }
}

bool pg_spares_conclude(struct pg_spares *spares, PQconninfoOption *options, const PGconn *conn,
                        const struct error *err)
{
    char login[LOGIN_SIZE];
    struct passfile passfile;
    (void)text_format(spares->last, sizeof spares->last, "%s", conn != NULL ? PQpass(conn) : "");
    if (spares->n_tried == 0) {
        memcpy(spares->first, spares->last, sizeof spares->first);
    }
    if (err == NULL) {
        remember(spares, name_login(options, login));
    }
    if (err == NULL || !is_wrong_password(err)) {
        return false;
    }
    struct memory *memory = find_memory(name_login(options, login));
    if (memory != NULL) {
        *memory = (struct memory){0};
    }
    load(options, &passfile);
    const char *next = find_next(spares, &passfile);
    return next != NULL && set_password(options, next);
}
