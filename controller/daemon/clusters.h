/* The clusters of the log: a core for each, which is told everything that concerns it. */
#ifndef DAEMON_CLUSTERS_H
#define DAEMON_CLUSTERS_H

#include <stddef.h>
#include <stdint.h>

struct core;
struct daemon;
struct story;

/* For struct raftlog_callbacks; @data is the daemon. */
void clusters_apply(void *data, uint64_t index, const void *bytes, size_t length);
void *clusters_snapshot(void *data, size_t *ret_length);
void clusters_restore(void *data, uint64_t index, const void *bytes, size_t length);

/* How many the log knows, but for those that were let go. */
unsigned clusters_count(const struct daemon *daemon);

/* One that the log does not know yet. */
struct core *clusters_add(struct daemon *daemon, const char *name);
void clusters_drop_all(struct daemon *daemon);

/* What has been logged about the cluster of @core. */
struct story *clusters_story(struct core *core);

/* All of them, of what has changed. */
void clusters_tell_configuration(struct daemon *daemon);
void clusters_tell_members(struct daemon *daemon);
void clusters_tell_role(struct daemon *daemon);

#endif
