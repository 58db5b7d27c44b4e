/* Does a server admit new sessions? The controllers' kept sessions do not tell, and neither do their new ones alone:
 * those are walsenders, and their role is exempt from session_preload_libraries. Where there is no probe role, only the
 * agent notices a fault in that parameter. */
#ifndef RESTART_LOGINS_H
#define RESTART_LOGINS_H

#include "controller/reconcilers/restart/job.h"

#define REASON_LOGINS_REFUSED "logins_refused"

/* Logs in to the action's node as the probe role, if this controller has its password, as an ordinary session of the
 * controllers' role, and as the controllers do. The last session stays in action->look.
 *
 * The probe role only counts with job.needs_probe; job.has_probe says whether it got in. */
void run_prove_logins(struct action *action, int step);

/* Has @job ended because the server refused one of them? Any other failure says nothing about the server's files. */
bool logins_were_refused(const struct job *job);

#endif
