/* What controllers and agents say to each other: one JSON object per line, over mutual TLS.
 *
 *     {"verb": "demote", "cluster": "main", "node": "pg2", "epoch": 7, "stamp": "…", "timeout_ms": 30000,
 *      "system_identifier": "7268616322854375442", "arguments": {"asynchronous": false}}
 *     {"code": 0, "output": "", "result": {}}
 *
 * An answer that failed or has a "warning: " line in its output also has the member "problem" (base/problem_json.h):
 * the cause of the failure, or else the gravest warning. Its subject is the node. Release 0.2.0 sends none.
 *
 * A connection carries one request at a time. Unknown members are ignored, so that either side may be newer. */
#ifndef CLUSTER_AGENT_PROTOCOL_H
#define CLUSTER_AGENT_PROTOCOL_H

#define AGENT_PROTOCOL "pgregent-agent/1" /* ALPN, for controllers. */
/* ALPN, for the other agents of the cluster. They can send nothing, and receive the server's role and position. */
#define AGENT_PEER_PROTOCOL "pgregent-peer/1"

enum { AGENT_PORT = 7433 };

/* The exit codes of hooks. */
enum agent_code {
    AGENT_DONE = 0,
    AGENT_TRY_LATER = 1,
    AGENT_REFUSED = 2, /* Repeating the request does not help. */
    AGENT_HELD = 256,  /* A repair waits for an operator (rejoin.on_loss). No program can exit with this. */
    AGENT_HELD_FOR_ROOM = 257, /* Likewise, because the node's data cannot be set aside. */
};

/* In the result of a refused `rejoin`. False: the refusal does not ask for a clone, as a hook's would. */
#define AGENT_NEEDS_CLONE "needs_clone"

/* The verb `configure` has the arguments "action", "version" (from 1), and for the first two actions "settings": the
 * parameters, hba and ident of this node. Each action can be repeated. All but `check` need the epoch and stamp, as
 * `archive` does, and answer AGENT_TRY_LATER during another operation. The server may be down.
 *
 *   check    Changes nothing. Refuses with SETTINGS_NOT_PERMITTED or SETTINGS_REJECTED. Its result:
 *                {"changes": [{"name": "work_mem", "from": "4MB", "to": "64MB", "restart": false}],
 *                 "hba": false, "ident": false, "restart": false, "running": true}
 *            "restart" at the top also counts what earlier versions have left waiting. From release 0.4.0 on it can have
 *            "warnings" and "lockout" (agent/configure/clients.h). With "only_adds" it refuses to remove anything.
 *   refresh  Returns once this host's PgBouncer has the primary's rules and limits, and with "renews" new server
 *            connections. Like `check`, it leaves the server alone. Release 0.3.0 refuses it as request_invalid.
 *   try      The same, then writes the files, reloads, and makes new logins. If one that worked before fails, it goes
 *            back and refuses with SETTINGS_ROLLED_BACK. It also goes back unless `confirm` follows within
 *            "confirm_within_ms" (default: a minute). Repeating it starts that time anew. It never restarts.
 *            With "restores", a parameter that it removes gets back the ALTER SYSTEM value that declaring it had reset.
 *   confirm  Ends that wait, before or after a restart. Refuses with SETTINGS_ROLLED_BACK unless the files hold
 *            "version". Values that need a restart stay on trial until a start has succeeded.
 *   revert   If the files hold "version", confirmed or not, goes back to what they held before, with the values of
 *            ALTER SYSTEM that it had reset, and reloads. Otherwise it does nothing.
 *   guard    Before a restart: puts edits by hand on trial for the next start, if the server stops within 10 minutes.
 *   restore  Brings back the files with which the server last ran well, and keeps the edited ones beside them. Then
 *            it reloads the server, or starts it if it is down. "reason" is for the report. Refuses if none differ.
 *
 * If a start fails or locks logins out while something is on trial, the agent goes back and starts the server. The
 * verbs `start` and `rejoin` then SUCCEED, with a warning whose problem is SETTINGS_ROLLED_BACK.
 *
 * The result of `status`, and of each action but `check`, has this member. Release 0.2.0 has none.
 *
 *     "settings": {"version": 2, "good": 2, "state": "rolled_back", "pending": [],
 *                  "failed": 3, "cause": "start", "reason": "FATAL:  could not map anonymous shared memory: …",
 *                  "edits": {"state": "restored", "reason": "…", "kept": ["/etc/…/postgresql.conf.rejected"]}}
 *
 *   version  What the files hold; 0 if nothing, or if they were changed behind the agent's back. `try` repairs that.
 *   good     The last version that was confirmed and needs no further start.
 *   state    "good"; "trial" until `confirm`; "pending_restart" while "pending" names parameters, or until a server
 *            that was down has started; "rolled_back" until the next `try`.
 *   cause    With "failed" and "reason", after a rollback. "start" and "login" blame the version. "timeout",
 *            "interrupted" and "request" do not.
 *   knows_roles  True: "hba" may have rules for the primary and for the standbys. Release 0.4.0 lacks it.
 *   held     Limits that the files keep above the version's, since the primary runs with more: {"max_connections": "200"}.
 *   edits    "guarded" after `guard`, until the start has succeeded; "restored" until the next `guard`. */
#define AGENT_CONFIGURE        "configure"
#define SETTINGS_NOT_PERMITTED "setting_not_permitted" /* By settings.allow in agent.yaml. */
#define SETTINGS_REJECTED      "settings_rejected" /* By the node's PostgreSQL, whose words the message has. */
#define SETTINGS_ROLLED_BACK   "settings_rolled_back"

#endif
