/* What `init` can declare of Patroni's dynamic configuration. The import must not change how the server behaves, so it
 * takes only what the server's files say too: Patroni's local file, ALTER SYSTEM or `init` may have overridden the rest. */
#ifndef SETUP_PATRONI_SETTINGS_H
#define SETUP_PATRONI_SETTINGS_H

#include <jansson.h>

struct patroni_source {
    json_t *dynamic;
    const char *hba, *ident;          /* The text of the server's files. */
    json_t *settings;                 /* The last value of each parameter in its files, as text. */
    const char *const *guarded_roles; /* GUARDED_ROLES_SQL, ended by NULL. NULL: none. */
};

/* A declaration in normal form, kept as by keep_json(). Adds a text to the array @left_out for each omission. */
json_t *patroni_select(const struct patroni_source *source, json_t *left_out);

/* For a standby: its own values of those @declared parameters in which it has departed from the dynamic configuration. */
json_t *patroni_select_overrides(const struct patroni_source *source, const json_t *declared,
                                 json_t *left_out);

#endif
