/* A controller's own passfiles: of its role, of the probe role, and of the console of its host's PgBouncer. */
#ifndef PASSWORDS_FILES_H
#define PASSWORDS_FILES_H

#include "base/passfile.h"
#include "base/scram.h"
#include "cluster/spec.h"

struct own_files {
    char path[PATH_SIZE_MAX]; /* postgres.passfile. The others are beside it. */
    char cluster[NAME_SIZE];

    /* For the next update. */
    struct passfile news;
    char compared[SCRAM_TEXT_SIZE]; /* The primary's verifier of the controllers' role. */
    int64_t loaded_console;         /* The generation whose password PgBouncer has. */

    /* After it. Each spare of the controllers' role has the replication role's password as its companion. */
    struct passfile passfile;
    enum fit fit;
    bool has_probe;
    struct {
        int64_t generation; /* 0: none. */
        char controller[SCRAM_TEXT_SIZE], replication[SCRAM_TEXT_SIZE], probe[SCRAM_TEXT_SIZE];
    } verifiers;
    struct {
        int64_t generation; /* 0: its password is current. */
        char verifier[SCRAM_TEXT_SIZE];
    } due_console;
    struct error err;
};

/* Blocks, and may run in a thread. Writes nothing before the first rotation. */
void own_files_update(struct own_files *files);

/* 192 random bits. ERR_IO. */
int password_generate(char ret_password[PASSWORD_SIZE], struct error *err);

#endif
