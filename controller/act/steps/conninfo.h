/* Composing and reading primary_conninfo. These functions do no I/O. */
#ifndef STEPS_CONNINFO_H
#define STEPS_CONNINFO_H

#include "controller/act/steps/settings.h"
#include "controller/core/record.h"

/* See conninfo_park(). */
enum parking { PARK_DETACHED, PARK_ASKING };

/* Socket directories in which a standby finds no primary. */
#define HOST_DETACHED   "/pgregent_detached"
#define HOST_NOBODY     "/pgregent_nobody"
#define CONNINFO_NOBODY "host=" HOST_NOBODY

/* Below, @own is a node's present primary_conninfo, and @before is NULL or the settings that record->settings
 * are about to replace. */

/* How that node reaches @upstream under @name ("": libpq's choice). False: it does not fit. */
bool conninfo_compose(const struct record *record, const struct settings *before, const char *own,
                      uint32_t upstream, const char *name, char *ret_text, size_t size);
/* The same from the specification alone; it has no secrets. */
char *conninfo_format(const struct record *record, uint32_t upstream, const char *name, char *ret_text,
                      size_t size);
/* What a hook appends to a node's own primary_conninfo to point it at @upstream; it has no secrets. */
char *conninfo_route(const struct record *record, uint32_t upstream, const char *name, char *ret_text,
                     size_t size);

/* Two values that lead to no server and keep the node's login. A change from one to the other restarts the WAL
 * receiver. Where the specification has the whole login they are "" and CONNINFO_NOBODY. */
char *conninfo_park(const struct record *record, const struct settings *before, const char *own,
                    enum parking parking, char *ret_text, size_t size);
bool conninfo_is_parked(const char *conninfo, enum parking parking);

/* Whether the node's login has options that the specification could not restore. */
bool conninfo_has_own_login(const struct record *record, const char *own);
/* The role that the node will log in as; "": libpq or a service file decides. */
char *conninfo_user(const struct record *record, const char *own, char *ret_user, size_t size);
bool conninfo_has_password(const char *conninfo);
/* Does it name a database, as slot synchronization requires? */
bool conninfo_has_dbname(const char *conninfo);
/* @conninfo with login.dbname, unless it names a database. False: it does not fit. */
bool conninfo_add_dbname(const struct record *record, const char *conninfo, char *ret_text, size_t size);
/* For a primary, whose @own may be empty or have a password that has changed since it was a standby: what a
 * standby's @working value adds to it. */
char *conninfo_inherit(const char *own, const char *working, char *ret_text, size_t size);

/* A value that works like @new, and that every function here reads as @old. False: it does not fit. */
bool conninfo_trial(const char *old, const char *new, char *ret_text, size_t size);
char *conninfo_without_trial(const char *conninfo, char *ret_text, size_t size);
/* For people: the options in which @new differs from @old, names aside; "": none. */
char *conninfo_changes(const char *old, const char *new, char *ret_text, size_t size);
/* For people: a value that we composed, with *** for secrets. */
char *conninfo_hide(const char *conninfo, char *ret_text, size_t size);
/* For people: without passwords, and cut where it does not fit. */
char *conninfo_show(const char *conninfo, char *ret_text, size_t size);
/* Which options of @old are missing in @new: "password, sslcert"; "": none that says anything. */
char *conninfo_lost(const char *old, const char *new, char *ret_text, size_t size);

#endif
