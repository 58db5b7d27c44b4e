/* Makes the core's record from a cluster's format 1 state. */
#ifndef DAEMON_MIGRATION_H
#define DAEMON_MIGRATION_H

#include "controller/core/format1/format1.h"
#include "controller/core/record.h"

/* What a follower shows and tells its hooks while an old controller leads. Nothing is decided on it. It has the
 * leader's version and duties; only the timelines are those that a conversion would keep. */
void migration_view(const struct format1 *state, struct record *ret_record);

/* The record with which format 2 begins. Every controller must get the same, whatever its release. */
void migration_convert(const struct format1 *state, struct record *ret_record);

#endif
