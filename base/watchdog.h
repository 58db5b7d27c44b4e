/* Brings back a daemon whose loop no longer runs, with or without systemd.
 *
 * A timer of the kernel sends SIGCONT once the loop has been away for 30 s, and every 10 s after that. The first one
 * continues a process that was stopped. At the fourth the process exits, so that its unit or container starts it again.
 * A process that cannot run, because its machine is paused or its disk hangs, gets all signals that were due as one,
 * and so goes on. */
#ifndef BASE_WATCHDOG_H
#define BASE_WATCHDOG_H

void watchdog_start(void);

/* For each turn of the loop. It makes a system call only every 5 s, and none before watchdog_start(). */
void watchdog_feed(void);

#endif
