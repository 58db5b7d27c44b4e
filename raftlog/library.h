/* Checks that the linked libraft is the one that consensus.c was written for.
 *
 * It is linked statically, because 0.22.0 and 0.22.1 share a soname but lay out struct raft_event differently.
 * The version number is not enough either: development builds after the tag v0.22.1 still report 0.22.1 but free
 * memory differently. */
#ifndef RAFTLOG_LIBRARY_H
#define RAFTLOG_LIBRARY_H

#include "base/error.h"

/* ERR_REFUSED, with the release to install, if the library is unsuitable. */
int library_check(struct error *err);

#endif
