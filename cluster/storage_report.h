/* What an agent finds in its server's files, and SQL cannot show.
 *
 * Only the leader talks to the agents, but a verdict needs a majority of the controllers. So the agent puts its finding
 * into the application_name of its own session, where all of them read it: "pgregent-agent/stalled/16385/7". */
#ifndef CLUSTER_STORAGE_REPORT_H
#define CLUSTER_STORAGE_REPORT_H

#define AGENT_SESSION_NAME "pgregent-agent"

/* The kind, an OID and a number follow, each after a slash. */
#define REPORT_STALLED   "stalled"   /* A tablespace, and for how many seconds. */
#define REPORT_FAILING   "failing"   /* A tablespace, and the errno. */
#define REPORT_RECREATED "recreated" /* A tablespace that replay has begun anew in an empty directory. */
#define REPORT_DATABASE  "database"  /* A directory in base/ that lacks what a login needs. */

/* With or without a finding, these may end the name: that disk is getting much done, so a wait for it is no hang. */
#define REPORT_WAL_BUSY  " wal-busy"
#define REPORT_DATA_BUSY " data-busy" /* The disk of the stalled tablespace, or else of the data directory. */
/* In their place: Linux does not count that disk's traffic, so it may be busy at any time. */
#define REPORT_WAL_UNCOUNTED  " wal0-busy"
#define REPORT_DATA_UNCOUNTED " data0-busy"

enum { DEFAULT_TABLESPACE_OID = 1663 }; /* pg_default, which stands for the data directory. */

#endif
