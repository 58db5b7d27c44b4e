#include "cluster/agent_messages.h"

/* --- The arguments of a `status` request */

static const struct field node_address_fields[] = {FIELD_TEXT(struct node_address, name),
                                                   FIELD_TEXT(struct node_address, address),
                                                   FIELD_TEXT(struct node_address, server), FIELD_END};
const struct schema node_address_schema = SCHEMA("node_address", struct node_address, node_address_fields);

static const struct field notes_fields[] = {
    FIELD_BOOL(struct leader_notes, is_paused, .key = "paused"),
    FIELD_U64(struct leader_notes, max_lag, FIELD_IF(struct leader_notes, has_max_lag)),
    FIELD_U32(struct leader_notes, timeline),
    FIELD_TEXT(struct leader_notes, system_identifier),
    FIELD_I64(struct leader_notes, switchover_ms, .key = "switchover_at"),
    FIELD_TEXT(struct leader_notes, switchover_to),
    FIELD_END};
static const struct schema notes_schema = SCHEMA("notes", struct leader_notes, notes_fields);

static const struct field stop_fields[] = {FIELD_U64(struct stop_answer, postmaster),
                                           FIELD_TEXT(struct stop_answer, text, .is_prose = true), FIELD_END};
static const struct schema stop_schema = SCHEMA("stop", struct stop_answer, stop_fields);

static const struct field host_orders_fields[] = {
    FIELD_U64(struct host_orders, survey), FIELD_U64(struct host_orders, digest),
    FIELD_BOOL(struct host_orders, is_unfit, .key = "unfit"), FIELD_END};
static const struct schema host_orders_schema = SCHEMA("host", struct host_orders, host_orders_fields);

static const struct field leader_orders_fields[] = {
    FIELD_STRUCTS(struct leader_orders, nodes, n_nodes, node_address_schema, .key = "peers",
                  FIELD_IF(struct leader_orders, has_nodes)),
    FIELD_BOOL(struct leader_orders, is_settled, .key = "settled",
               FIELD_IF(struct leader_orders, is_from_leader)),
    FIELD_TEXT(struct leader_orders, primary),
    FIELD_U32(struct leader_orders, epoch),
    FIELD_U64(struct leader_orders, primary_lsn),
    FIELD_BOOL(struct leader_orders, is_primary_up, .key = "primary_up"),
    FIELD_BOOL(struct leader_orders, is_asynchronous, .key = "asynchronous"),
    FIELD_BOOL(struct leader_orders, is_quorum, .key = "quorum"),
    FIELD_BOOL(struct leader_orders, is_synchronous, .key = "synchronous"),
    FIELD_BOOL(struct leader_orders, is_streaming, .key = "streaming"),
    FIELD_BOOL(struct leader_orders, has_no_reads, .key = "no_reads"),
    FIELD_BOOL(struct leader_orders, is_doubted, .key = "doubted"),
    FIELD_BOOL(struct leader_orders, is_avoided, .key = "avoided"),
    FIELD_BOOL(struct leader_orders, starts, .key = "start", FIELD_IF(struct leader_orders, has_start)),
    FIELD_BOOL(struct leader_orders, is_startable, .key = "startable"),
    FIELD_BOOL(struct leader_orders, is_wanted, .key = "wanted"),
    FIELD_STRUCT(struct leader_orders, stop, stop_schema),
    FIELD_BOOL(struct leader_orders, is_taken_over, .key = "taken_over"),
    FIELD_BOOL(struct leader_orders, has_no_takeover, .key = "no_takeover"),
    FIELD_STRUCT(struct leader_orders, notes, notes_schema),
    FIELD_STRUCT(struct leader_orders, host, host_orders_schema),
    FIELD_ARRAY(struct leader_orders, controllers, n_controllers, TEXT),
    FIELD_TEXT(struct leader_orders, role),
    FIELD_JSON(struct leader_orders, revoked),
    FIELD_JSON(struct leader_orders, hosts),
    FIELD_END};
const struct schema leader_orders_schema =
    SCHEMA("leader_orders", struct leader_orders, leader_orders_fields);

/* --- Its result */

const char *const server_state_names[] = {"", "stopping", "stopped", "crashed", "starting", "failed", NULL};
const char *const pooler_state_names[] = {"", "open", "closed", "down", NULL};
const char *const vip_state_names[] = {"", "held", "ready", "outside", "unavailable", NULL};

static const struct field server_fields[] = {
    FIELD_ENUM(struct server_status, state, server_state_names), FIELD_U64(struct server_status, postmaster),
    FIELD_TEXT(struct server_status, unit, .is_prose = true),
    FIELD_TEXT(struct server_status, reason, .is_prose = true), FIELD_END};
static const struct schema server_schema = SCHEMA("server", struct server_status, server_fields);

static const struct field startup_fields[] = {FIELD_U64(struct startup_status, idle_ms), FIELD_END};
static const struct schema startup_schema = SCHEMA("startup", struct startup_status, startup_fields);

static const struct field pooler_fields[] = {FIELD_ENUM(struct pooler_status, state, pooler_state_names),
                                             FIELD_TEXT(struct pooler_status, reason, .is_prose = true),
                                             FIELD_TEXT(struct pooler_status, vacant, .is_prose = true),
                                             FIELD_JSON(struct pooler_status, findings), FIELD_END};
static const struct schema pooler_schema = SCHEMA("pooler", struct pooler_status, pooler_fields);

static const struct field barrier_fields[] = {FIELD_TEXT(struct barrier_status, failure, .is_prose = true),
                                              FIELD_BOOL(struct barrier_status, is_closed, .key = "closed"),
                                              FIELD_END};
static const struct schema barrier_schema = SCHEMA("barrier", struct barrier_status, barrier_fields);

static const struct field vip_fields[] = {FIELD_ENUM(struct vip_status, state, vip_state_names),
                                          FIELD_TEXT(struct vip_status, address, .is_prose = true),
                                          FIELD_TEXT(struct vip_status, reason, .is_prose = true),
                                          FIELD_TEXT(struct vip_status, rival, .is_prose = true),
                                          FIELD_BOOL(struct vip_status, is_unfiltered, .key = "unfiltered"),
                                          FIELD_END};
static const struct schema vip_schema = SCHEMA("vip", struct vip_status, vip_fields);

static const struct field disk_fields[] = {
    FIELD_U64(struct disk_status, free_bytes),
    FIELD_U64(struct disk_status, total_bytes),
    FIELD_U64(struct disk_status, wal_free_bytes),
    FIELD_BOOL(struct disk_status, is_uncounted, .key = "uncounted"),
    FIELD_U64(struct disk_status, full_ms, FIELD_IF(struct disk_status, is_timed)),
    FIELD_END};
static const struct schema disk_schema = SCHEMA("disk", struct disk_status, disk_fields);

static const struct field suspect_fields[] = {FIELD_ARRAY(struct suspect_status, files, n_files, TEXT),
                                              FIELD_TEXT(struct suspect_status, directory, .is_prose = true),
                                              FIELD_END};
static const struct schema suspect_schema = SCHEMA("suspect", struct suspect_status, suspect_fields);

static const struct field host_fields[] = {FIELD_U64(struct host_status, server),
                                           FIELD_U64(struct host_status, survey),
                                           FIELD_U64(struct host_status, digest),
                                           FIELD_JSON(struct host_status, facts),
                                           FIELD_TEXT(struct host_status, tls_flaw, .is_prose = true),
                                           FIELD_END};
static const struct schema host_schema = SCHEMA("host", struct host_status, host_fields);

static const struct field agent_status_fields[] = {
    FIELD_TEXT(struct agent_status, version),
    FIELD_STRUCT(struct agent_status, server, server_schema),
    FIELD_TEXT(struct agent_status, vacant, .is_prose = true),
    FIELD_U32(struct agent_status, port),
    FIELD_BOOL(struct agent_status, is_full, .key = "full"),
    FIELD_STRUCT(struct agent_status, startup, startup_schema, FIELD_IF(struct agent_status, has_startup)),
    FIELD_STRUCT(struct agent_status, pooler, pooler_schema),
    FIELD_STRUCT(struct agent_status, barrier, barrier_schema),
    FIELD_STRUCT(struct agent_status, vip, vip_schema),
    FIELD_STRUCT(struct agent_status, disk, disk_schema),
    FIELD_STRUCT(struct agent_status, suspect, suspect_schema),
    FIELD_STRUCT(struct agent_status, host, host_schema, FIELD_IF(struct agent_status, has_host)),
    FIELD_BOOL(struct agent_status, is_locked_out, .key = "locked_out"),
    FIELD_JSON(struct agent_status, progress),
    FIELD_JSON(struct agent_status, settings),
    FIELD_JSON(struct agent_status, certificates),
    FIELD_JSON(struct agent_status, backup),
    FIELD_JSON(struct agent_status, discarded),
    FIELD_END};
const struct schema agent_status_schema = SCHEMA("agent_status", struct agent_status, agent_status_fields);
