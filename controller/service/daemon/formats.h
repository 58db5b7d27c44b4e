/* The group's format: which fields and entry kinds the Raft log may contain (docs/reference/upgrading.md).
 *
 * Every controller announces the highest format that it can read when it connects. A group starts at format 1.
 * When the members are ready for a higher one (upgrade.h), the leader commits a format entry. The format is
 * therefore replicated state: it changes at the same log index everywhere, survives restarts and elections, and
 * never decreases.
 *
 * The format entry, and the mark that snapshots carry afterwards, are written so that release 0.1.0 cannot
 * decode them. It stops there, instead of silently dropping the fields that it does not know. */
#ifndef DAEMON_FORMATS_H
#define DAEMON_FORMATS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "base/fields.h"
#include "raftlog/raftlog.h"

/* The highest format that this release reads and writes. */
enum { FORMAT_NEWEST = 6 };

/* The lowest format whose entries the core can write. Below it this release only follows (upgrade.h). */
enum { FORMAT_OF_CORE = 2 };

/* The member of a snapshot that holds its format. No cluster can have this name. */
#define FORMATS_SNAPSHOT_KEY "$format"

/* The highest format that all members are connected and support; at least the current one. */
uint32_t formats_agreed(const struct raftlog_status *status);

/* The entry that raises the group to @format. The caller frees it. */
char *formats_entry(uint32_t format);

/* Whether @json is a format entry. */
bool formats_is_entry(const json_t *json);

/* Read a format entry, or the mark of a snapshot. ERR_REFUSED if this release does not support the format. */
int formats_read_entry(const json_t *json, uint32_t *ret_format, struct error *err);
int formats_read_mark(const json_t *mark, uint32_t *ret_format, struct error *err);

/* Like fields_decode(), but an unknown member is an error. For everything that comes from the Raft log. */
int formats_decode(const struct schema *schema, const json_t *json, void *ret_object, struct error *err);

/* Would formats_decode() succeed? */
int formats_check(const struct schema *schema, const json_t *json, struct error *err);

/* Tell an operator that @name needs format @needed, and which controllers keep the group below it. */
void formats_explain(const struct raftlog_status *status, const char *name, uint32_t needed,
                     struct error *ret_error);

#endif
