/* Whether PgBouncer can log in to PostgreSQL as a role, under a rule of setup/files/hba.h. No I/O. */
#ifndef SETUP_FILES_LOGIN_H
#define SETUP_FILES_LOGIN_H

#include <jansson.h>
#include <stdbool.h>

enum secret {
    SECRET_NONE, /* Or a wrong one. */
    SECRET_PLAIN,
    SECRET_MD5,
    SECRET_SCRAM,
};

struct login {
    enum secret held, stored; /* What PgBouncer has of the role's password, and what PostgreSQL has. */
    const char *auth_type; /* How its client logs in. "": there is none, as for a forced user or auth_user. */
    bool is_system_user;   /* The role has the name of PgBouncer's own user. */
};

/* The users of an auth_file, as keys, with their secrets. */
json_t *login_read_users(const char *text);
/* What kind of secret @held is for @role, whose rolpassword is @stored. */
enum secret login_classify(const char *role, const char *held, const char *stored);

bool login_asks_password(const json_t *rule);
/* In doubt it may. */
bool login_may_work(const struct login *login, const json_t *rule);
/* Does a login that works under @before also work under @after? In doubt it does not. */
bool login_survives(const struct login *login, const json_t *before, const json_t *after);

#endif
