/* The reason codes on which a program of ours acts. docs/reference/problems.md lists all codes. */
#ifndef CLUSTER_REASONS_H
#define CLUSTER_REASONS_H

/* In the log of `pgregentd --bootstrap`, which an interrupted `init` runs again. raftlog/bootstrap.c gives it. */
#define REASON_ALREADY_INITIALIZED "already_initialized"

/* A finding of an agent's `check`, which bars a restart. It outranks the other warnings of the same answer. */
#define REASON_SERVER_WOULD_NOT_START "server_would_not_start"
/* Among other things, stands for a warning without a code, which may be that finding. */
#define REASON_AGENT_TOO_OLD "agent_too_old"

/* A controller and an agent do not accept each other's certificates. */
#define REASON_CERTIFICATE_REFUSED "certificate_refused"

/* --- Why the API refuses a request. */

#define REASON_REQUEST_RUNNING       "request_running" /* Another one. The same request may succeed in a moment. */
#define REASON_SPECIFICATION_CHANGED "specification_changed"
#define REASON_SETTINGS_CHANGED      "settings_changed"
#define REASON_CHECK_FAILED          "check_failed"
#define REASON_UNKNOWN_ARGUMENT      "unknown_argument"

/* --- Notices of work that ends by itself, which `--wait` prints. */

#define REASON_RECOVERY_RUNNING "recovery_running"
#define REASON_REPAIR_RUNNING   "repair_running"
#define REASON_RESTART_RUNNING  "restart_running"

/* --- What the dry run of a switchover lists, and postpones a return to the preferred site. */

#define REASON_BACKUP_RUNNING     "backup_running"
#define REASON_DUMP_RUNNING       "dump_running"
#define REASON_TRANSACTION_OPEN   "transaction_open"
#define REASON_HOOK_CHECK_WARNING "hook_check_warning"

/* --- Why the core waits. */

/* The subject is the primary. */
#define REASON_CHECKPOINT_RUNNING "checkpoint_running"
#define REASON_FAILOVER_BLOCKED   "failover_blocked"
#define REASON_SWITCHOVER_BLOCKED "switchover_blocked"
/* No subject. */
#define REASON_CLIENTS_REFUSED "clients_refused"
#define REASON_CLUSTER_PAUSED  "cluster_paused"
/* A node, or none if there are several. */
#define REASON_COMMITS_UNREACHABLE "commits_unreachable"
#define REASON_NO_CANDIDATE        "no_candidate"
/* A step that has failed without a code of its own, as after an error from PostgreSQL. */
#define REASON_STEP_FAILED "step_failed"

/* --- Why a controller does not see a node as up. */

#define REASON_CONNECTION_REFUSED "connection_refused" /* Its host answers that no server listens. */
#define REASON_NO_ANSWER          "no_answer"
#define REASON_SERVER_STARTING    "server_starting"
#define REASON_SHUTDOWN_HUNG      "shutdown_hung"
#define REASON_STORAGE_FAILED     "storage_failed"
#define REASON_POSTMASTER_HUNG    "postmaster_hung"
#define REASON_LOGINS_FAIL        "logins_fail"
#define REASON_NETWORK_FAILS      "network_fails"
#define REASON_WRONG_SERVER       "wrong_server"

/* --- What controller/diagnosis finds, and its causes.c groups. */

/* The subject is a node. */
#define REASON_HOST_DOWN             "host_down"
#define REASON_PRIMARY_DOWN          "primary_down"
#define REASON_STANDBY_DOWN          "standby_down"
#define REASON_NODE_NOT_ANSWERING    "node_not_answering"
#define REASON_NODE_STALLED          "node_stalled"
#define REASON_LINK_BROKEN           "link_broken"
#define REASON_STANDBY_STARTING      "standby_starting"
#define REASON_STANDBY_NOT_STREAMING "standby_not_streaming"
#define REASON_REPLAY_PAUSED         "replay_paused"
#define REASON_NODE_FENCED           "node_fenced"
#define REASON_NODE_DRAINED          "node_drained"
#define REASON_NODE_UNVERIFIED       "node_unverified"
#define REASON_NODE_HELD             "node_held"
#define REASON_REPAIR_NEEDED         "repair_needed"
#define REASON_REPAIR_RETRYING       "repair_retrying"
#define REASON_REPAIR_FAILED         "repair_failed"
#define REASON_AWAITING_REPLAY       "awaiting_replay"
#define REASON_FAILOVER_PENDING      "failover_pending"
#define REASON_COMMITS_WAITING       "commits_waiting"
#define REASON_REPLICATION_DEGRADED  "replication_degraded"
/* Anything. */
#define REASON_LEADER_WAITING "leader_waiting"
/* A controller. */
#define REASON_CONTROLLER_DOWN "controller_down"
/* A site. */
#define REASON_SITE_DOWN "site_down"
/* A node. */
#define REASON_TAKEN_OVER  "taken_over"
#define REASON_JOIN_NEEDED "join_needed"
/* A hook, by its name in the ledger. */
#define REASON_HOOK_FAILED "hook_failed"

/* --- What the reconcilers and the readiness report, and controller/diagnosis/causes.c groups. */

/* The subject is a node. */
#define REASON_AGENT_UNREACHABLE       "agent_unreachable"
#define REASON_SERVER_STOPPED          "server_stopped"
#define REASON_SERVER_DOES_NOT_START   "server_does_not_start"
#define REASON_SERVER_KEEPS_CRASHING   "server_keeps_crashing"
#define REASON_DISK_FULL               "disk_full"
#define REASON_DATA_MISSING            "data_missing"
#define REASON_POOLER_DOWN             "pooler_down"
#define REASON_VIP_UNAVAILABLE         "vip_unavailable"
#define REASON_VIP_UNHELD              "vip_unheld"
#define REASON_POOLER_CLOSED           "pooler_closed"
#define REASON_STANDBY_IMPAIRED        "standby_impaired"
#define REASON_SETTINGS_DAMAGED        "settings_damaged"
#define REASON_LOGIN_REFUSED           "login_refused"
#define REASON_REPLICATION_LOGIN_FAILS "replication_login_fails"
#define REASON_REPLAY_LAGS             "replay_lags"
#define REASON_SLOT_COPY_FAILED        "slot_copy_failed"
#define REASON_QUORUM_BESIDE_PRIMARY   "quorum_beside_primary"
/* A controller. The problem's node is the one that it cannot manage. */
#define REASON_CANNOT_MANAGE "controller_cannot_manage"
/* A frontend. */
#define REASON_FRONTEND_UNREACHABLE "frontend_unreachable"
#define REASON_FRONTEND_REFUSING    "frontend_refusing"
#define REASON_FRONTEND_HUNG        "frontend_hung"
/* A hook: NAME, or NAME@CONTROLLER if it runs on every controller. */
#define REASON_HOOK_CHECK_FAILED "hook_check_failed"
/* A site. */
#define REASON_RETURN_PENDING "return_pending"
/* A slot. The problem's node is the standby that lacks it. */
#define REASON_SLOT_LEFT_BEHIND "slot_left_behind"
/* No subject. */
#define REASON_NO_QUORUM        "no_quorum"
#define REASON_NO_LEADER        "no_leader"
#define REASON_NO_SPARE_STANDBY "no_spare_standby"

/* The reason of the pause in which a restore stops the cluster. */
#define RESTORE_PAUSE_REASON "a restore is replacing the data"
#define UPGRADE_PAUSE_REASON "a major upgrade has stopped the servers"

#endif
