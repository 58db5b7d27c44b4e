/* What a configuration means for the running server and for its primary. @options lead to a staged copy (staging.h), or
 * are NULL for the files in force. */
#ifndef AGENT_EFFECT_H
#define AGENT_EFFECT_H

#include "agent/worker/job.h"

/* Adds to the object @names the parameters in which two settings differ. */
void effect_add_names(json_t *names, const json_t *from, const json_t *to);

/* Removes from @names each parameter that the running server's files already give its value in @parameters. Finding
 * that out with effect_list_changes() takes two runs of `postgres` for each. */
void effect_drop_unchanged(struct job *job, json_t *names, const json_t *parameters);
/* The "changes" of `configure` among @names. One that needs a restart is measured from the running server's value. */
json_t *effect_list_changes(struct job *job, json_t *names, const char *const *options);

/* The names of those @changes that need a restart; NULL if there are none. */
json_t *effect_list_pending(const json_t *changes);

/* For a standby, the limits such as max_connections that @options put below its primary's, with the primary's values. */
json_t *effect_find_low_limits(struct job *job, const char *const *options);
/* Could the node's configuration start the files in @directory as a standby? */
bool effect_limits_admit(struct job *job, const char *directory);

/* A value of `postgres -C` as SHOW would print it. @unit is that of pg_settings. */
char *effect_format_value(const char *value, const char *unit, char ret_text[PHRASE_SIZE]);

#endif
