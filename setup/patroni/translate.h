/* The rows of keys.c whose outcome depends on a value. Each function accounts for its key. */
#ifndef SETUP_PATRONI_TRANSLATE_H
#define SETUP_PATRONI_TRANSLATE_H

#include "setup/patroni/keys.h"

struct patroni_key {
    const struct patroni_facts *facts;
    struct patroni_account *account;
    const json_t *config; /* facts->local or facts->dynamic */
    const char *path;     /* Fit to be shown. */
    const char *name;     /* Its last part, as it was written. */
    json_t *value;
};

/* The key @name below @key. */
struct patroni_key patroni_descend(const struct patroni_key *key, const char *name, json_t *value);
/* Lists the key, or those below it. */
void patroni_decide(const struct patroni_key *key, enum patroni_fate fate, const char *outcome);

void translate_mode(const struct patroni_key *key);
void translate_strictness(const struct patroni_key *key);
void translate_count(const struct patroni_key *key);
void translate_standby_names(const struct patroni_key *key);
void translate_lag(const struct patroni_key *key);
void translate_repair(const struct patroni_key *key);
void translate_watchdog(const struct patroni_key *key);
void translate_standby_cluster(const struct patroni_key *key);

void translate_failover_tag(const struct patroni_key *key);
void translate_sync_tag(const struct patroni_key *key);
void translate_upstream(const struct patroni_key *key);
void translate_other_tag(const struct patroni_key *key);

void translate_use_of_slots(const struct patroni_key *key);
void translate_slot(const struct patroni_key *key);
void translate_ignored_slots(const struct patroni_key *key);
void translate_slot_lifetime(const struct patroni_key *key);

/* For what settings.h accounts for. */
void translate_elsewhere(const struct patroni_key *key);
void translate_own_parameter(const struct patroni_key *key);
void translate_own_rules(const struct patroni_key *key);

/* After the walk, for the keys whose absence means something. */
void translate_defaults(const struct patroni_key *key);

#endif
