/* Translates Patroni's configuration, and accounts for each of its keys. A walk visits all of them, so one that the
 * table lacks is listed as unknown. No value is ever listed, unless pgregent has worked it out. No I/O. */
#ifndef SETUP_PATRONI_KEYS_H
#define SETUP_PATRONI_KEYS_H

#include <jansson.h>
#include <stdbool.h>

/* Any pointer may be NULL. */
struct patroni_facts {
    json_t *local, *variables, *dynamic;
    bool is_founder; /* The other hosts leave the cluster's keys to it. */
    bool is_delayed;
    const json_t *settings;       /* The last value of each parameter in the server's files. */
    const json_t *failover_slots; /* An object with the names of the logical slots that have that option. */
    const json_t *nodes;          /* An object with the cluster's nodes, under their names and their hosts. */
    const json_t *declared;       /* The cluster's declaration. */
};

enum patroni_fate {
    PATRONI_TRANSLATED,
    PATRONI_LEFT_OUT,
    PATRONI_AT_RISK, /* It protects data, and is left out. That needs the operator's word. */
    PATRONI_FATES_NR,
};

struct patroni_account {
    json_t *keys[PATRONI_FATES_NR]; /* {"what becomes of them": {"tags.nosync": true}} */
    /* As YAML: {"node": {"sync": "false"}}. The others are "tags" for health.tags, and sections of the specification. */
    json_t *sections;
    int acks; /* What durability.acks is to rise to as standbys join; 0: nothing. */
};

/* Everything is kept as by keep_json(). */
struct patroni_account patroni_translate(const struct patroni_facts *facts);

void patroni_note(struct patroni_account *account, enum patroni_fate fate, const char *key,
                  const char *outcome);

/* Does the leader of this cluster follow another cluster? */
bool patroni_is_standby_cluster(const json_t *dynamic);

/* @key up to its first odd character: a slip such as {password:x} puts a value into a key. */
const char *patroni_show_key(const char *key);

#endif
