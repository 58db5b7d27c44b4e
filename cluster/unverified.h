/* The mark of files that a clone, rewind, restore or upgrade has produced (agent/repair/verification.h).
 *
 * It is a setting in postgresql.auto.conf, so it is there from the server's first moment, and every controller sees it.
 * Its value says what is wrong with the files. A standby that has it lacks data: it gets no readers, and is not promoted. */
#ifndef CLUSTER_UNVERIFIED_H
#define CLUSTER_UNVERIFIED_H

#define UNVERIFIED_SETTING "pgregent.unverified"

/* The value until the check has an outcome. A colon and the reason follow if it could not be completed. */
#define UNVERIFIED_PENDING "its new files have yet to be verified"
/* The finding follows. */
#define UNVERIFIED_DAMAGED "its new files are damaged: "

#endif
