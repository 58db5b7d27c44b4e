/* The programs and libraries of an installation of PostgreSQL, by the directory of its programs. */
#ifndef CLUSTER_SERVER_PROGRAMS_H
#define CLUSTER_SERVER_PROGRAMS_H

#include <limits.h>

#include "base/text.h"

/* The first of the programs that the agent runs which is not in @bin_dir; NULL if all are. */
const char *programs_find_missing(const char *bin_dir);

/* "Install the package …." for the layouts of Debian, PostgreSQL's RPMs and RHEL; otherwise NULL. */
const char *programs_advise(const char *bin_dir, const char *program, char ret_hint[PHRASE_SIZE]);

/* $libdir, in Debian's and upstream's layouts. Empty if neither fits. */
char *programs_find_libdir(const char *bin_dir, char ret_directory[PATH_MAX]);

/* Would the server find the library @name, with @search_path as its dynamic_library_path? */
bool programs_have_library(const char *libdir, const char *search_path, const char *name);

#endif
