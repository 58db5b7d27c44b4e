/* Changing the settings of a claimed node. */
#ifndef STEPS_CONFIGURE_H
#define STEPS_CONFIGURE_H

#include <stdio.h>

#include "controller/act/action/action.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/settings.h"

void want(struct action *action, enum setting setting, const char *value);
/* What postgresql.conf says. */
void want_reset(struct action *action, enum setting setting);
/* The same, where we wrote @ours over it. An operator's own value stays. */
void want_back(struct action *action, enum setting setting, const char *ours);

/* A primary_conninfo that leads to no server and keeps the node's login. */
void want_parked(struct action *action, enum parking parking);
void want_detached(struct action *action);

/* In session_preload_libraries of a fenced node. */
extern const char fence_library[];
void want_unfenced(struct action *action);
/* Let clients log in; they may still only read. */
void want_logins(struct action *action);

/* Whether the files lack something that is wanted. */
bool settings_need_writing(const struct action *action);

/* For people: what run_write() would change besides the stamp, a line for each setting. */
void settings_show_changes(const struct action *action, FILE *out);

/* Write what is wanted, and the stamp, and ask for a reload. */
void run_write(struct action *action, int step);
/* The same, and see it in force. */
void run_configure(struct action *action, int step);

#endif
