/* Compares how PgBouncer's entries log in to the local server now, and once they lead to the primary's address.
 * Another rule of pg_hba.conf applies there. */
#ifndef SETUP_POOLER_TAKEOVER_LOGINS_H
#define SETUP_POOLER_TAKEOVER_LOGINS_H

#include "setup/setup.h"

/* @sources has the names of the entries to compare, each with the address that it connects from, or "" for the Unix
 * socket. ERR_REFUSED: a login would stop working. */
int takeover_check_logins(struct setup *setup, const char *ini, json_t *sources, struct error *err);

#endif
