/* Takes over a PgBouncer that already serves clients. @ini is its configuration as the operator wrote it. */
#ifndef SETUP_POOLER_TAKEOVER_H
#define SETUP_POOLER_TAKEOVER_H

#include "setup/setup.h"

/* Decides host.keeps_local_pools, and sets wishes.skips_pooler if that leaves no entry to move. @standbys has the
 * addresses of the first host's standbys, ended by NULL. */
void takeover_choose(struct setup *setup, const char *const *standbys, bool had_patroni);
/* ERR_REFUSED says what the operator has to do first. */
int takeover_survey(struct setup *setup, const char *ini, struct error *err);
/* The entries of pgbouncer.ini that are to follow the primary, now leading to it. */
json_t *takeover_entries(const struct setup *setup, const char *ini);

#endif
