/* The declared parameters that the backups depend on. Declarations are in the normal form of cluster/declaration.h. */
#ifndef CLUSTER_ARCHIVE_SETTINGS_H
#define CLUSTER_ARCHIVE_SETTINGS_H

#include <jansson.h>
#include <stdbool.h>

/* Does @declaration have the archive_command of `backup setup`? */
bool archive_settings_are_declared(const json_t *declaration);

/* If @present has, copies to @proposed what that command declares and @proposed does not mention. An operator's file is
 * usually older than the backups. */
void archive_settings_keep(const json_t *present, json_t *proposed);

/* Would a change from @present to @proposed stop a server's archiving, or send its WAL elsewhere than @command does? Returns
 * that parameter's name, or NULL. */
const char *archive_settings_find_harm(const json_t *present, const json_t *proposed, const char *command);

#endif
