/* Every wait of decision.h, and of those who carry out its orders. tests/unit/agent/test_waits.c has their relations. */
#ifndef ROUTING_WAITS_H
#define ROUTING_WAITS_H

enum {
    /* The evidence */
    DECIDE_EVERY_MS = 200,
    DECIDE_FOR_VIP_MS = 100, /* The same on a host that has a virtual address. */
    REPORT_EVERY_MS = 1000,  /* An agent samples its server, and tells the others. */
    OVERDUE_MS = 1200,       /* That report is late. */
    LOGIN_EVERY_MS = 2000,   /* On a standby that the controllers doubt, or that hears no leader. */
    SAMPLE_TIMEOUT_MS = 2500,
    EVIDENCE_MS = 3000,      /* A report, the leader's orders or a standby's reply counts for this long. */
    DRAIN_MS = 500,          /* After a stall, messages are ignored, because they may be old. */
    FIRST_CONTACT_MS = 4000, /* An agent that has just started may have heard nobody yet. */
    AVOIDED_MS = 30000,      /* The leader's judgement of this host's network counts for this long. */

    /* Before a port closes */
    MINORITY_MS = 1000,    /* This host hears too few others. */
    UNREACHABLE_MS = 2000, /* It cannot reach the primary. By then the others know whether they can. */
    MISROUTED_MS = 2000,   /* PgBouncer leads to the wrong server, and holds its clients. */
    HOOK_START_MS = 1000,  /* It does not hold them, or the failover has only just settled. */
    HOOK_MS = 10000,       /* The hook is correcting its route. */
    REOPEN_MS = 2000,      /* Before a standby that could not admit clients opens again. */

    /* The barrier */
    RENEW_EVERY_MS = 1000,
    LEASE_MS = 5000, /* The kernel acts by itself when the host, or the agent, has been silent for so long. */

    /* The virtual address */
    VIP_SILENT_MS = 2000,        /* pgregent-vip does not answer. */
    VIP_RESTART_MS = 1000,       /* systemd restarts PgBouncer sooner, and a move would reset every client. */
    VIP_CRASH_MS = 4000,         /* Also on a busy host. Clients cannot wait so long in a planned stop. */
    VIP_REROUTE_MS = 2000,       /* For the hook to resume the clients that this PgBouncer holds. */
    VIP_HANDOVER_MS = 4000,      /* That, and the former holder's drain. */
    VIP_FIRST_CONTACT_MS = 2500, /* An agent that has just started may not know the holder yet. */
    VIP_TURN_MS = 1000,          /* Stand-ins try in the order of their names. */
};

#endif
