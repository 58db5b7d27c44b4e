/* Who may use PgBouncer's console. Its user can change the settings of a process that runs as postgres, so it is no role
 * of PostgreSQL, and each host has a password of its own. */
#ifndef SETUP_POOLER_CONSOLE_H
#define SETUP_POOLER_CONSOLE_H

#include "cluster/passwords.h"
#include "setup/pooler/pooler.h"

#define CONSOLE_PASSFILE ETC_DIR "/" CONSOLE_PASSFILE_NAME
#define POOLER_HBA       POOLER_DIR "/pgregent_hba.conf"

/* Lines for the users @who, whatever their database and address. */
const char *pooler_rules_for_all(const char *who, const char *method);
/* Replaces POOLER_HBA, so that the agent can write to it. */
int pooler_put_rules(const struct setup *setup, const char *text, struct error *err);

/* How the hook logs in. */
const char *console_conninfo(const struct setup *setup);

/* These leave the agent's block of an auth_file alone. The first returns NULL if @user has no line. */
const char *user_list_find(const char *text, const char *user);
const char *user_list_set(const char *text, const char *user, const char *verifier);

#endif
