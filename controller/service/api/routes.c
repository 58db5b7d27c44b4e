/* Every path there is: who may call it, who answers, which arguments it knows. openapi.yaml describes each. */
#include <string.h>

#include "controller/service/api/internal.h"

#define CLUSTER "/v1/clusters/{cluster}"
#define NODE    CLUSTER "/nodes/{node}"

const struct route routes[] = {
    {"GET", "/livez", ACCESS_ANYONE, PLACE_HERE, check_live, 0, ""},
    {"GET", "/readyz", ACCESS_ANYONE, PLACE_HERE, check_ready, 0, ""},
    {"GET", "/leader", ACCESS_ANYONE, PLACE_HERE, check_leader, 0, ""},
    {"GET", "/metrics", ACCESS_ANYONE, PLACE_HERE, metrics_show, 0, ""},
    {"GET", NODE "/primary", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_PRIMARY, "min_lsn"},
    {"GET", NODE "/replica", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_REPLICA, "lag min_lsn"},
    {"GET", NODE "/read-only", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_READ_ONLY, "lag min_lsn"},
    {"GET", NODE "/sync", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_SYNC, "min_lsn"},
    {"GET", NODE "/async", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_ASYNC, "lag min_lsn"},
    {"GET", NODE "/health", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_HEALTH, ""},
    {"GET", "/v1/openapi.json", ACCESS_VIEWER, PLACE_HERE, view_description, 0, ""},
    {"GET", "/v1/whoami", ACCESS_VIEWER, PLACE_HERE, view_caller, 0, ""},
    {"GET", "/v1/events", ACCESS_VIEWER, PLACE_HERE, stream_subscribe, 0, "cluster after"},
    {"GET", "/v1/clusters", ACCESS_VIEWER, PLACE_PREFERS, view_clusters, 0, ""},
    {"GET", CLUSTER, ACCESS_VIEWER, PLACE_PREFERS, view_cluster, 0, ""},
    {"GET", CLUSTER "/history", ACCESS_VIEWER, PLACE_PREFERS, view_history, 0, ""},
    {"GET", CLUSTER "/history/{recovery}", ACCESS_VIEWER, PLACE_PREFERS, view_history, 0, ""},
    {"GET", CLUSTER "/explain", ACCESS_VIEWER, PLACE_PREFERS, view_explanation, 0, ""},
    {"GET", CLUSTER "/hooks", ACCESS_VIEWER, PLACE_PREFERS, view_hooks, 0, ""},
    {"GET", CLUSTER "/events", ACCESS_VIEWER, PLACE_PREFERS, view_events, 0, ""},
    {"GET", CLUSTER "/spec", ACCESS_VIEWER, PLACE_PREFERS, view_specification, 0, ""},
    {"POST", CLUSTER "/check", ACCESS_OPERATOR, PLACE_LEADER, change_preflight, 0, ""},
    {"GET", "/v1/controllers", ACCESS_VIEWER, PLACE_PREFERS, view_controllers, 0, ""},
    {"POST", "/v1/check", ACCESS_OPERATOR, PLACE_LEADER, change_preflight, 0, "file"},
    {"POST", "/v1/apply", ACCESS_OPERATOR, PLACE_LEADER, change_specification, 0,
     "file dry_run force take_over if_revision"},
    {"POST", CLUSTER "/forget", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_FORGET, "release"},
    {"POST", CLUSTER "/switchover", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_SWITCHOVER,
     "to deadline dry_run skip_hooks at"},
    {"POST", CLUSTER "/switchover/cancel", ACCESS_OPERATOR, PLACE_LEADER, change_cancel_switchover, 0, ""},
    {"POST", CLUSTER "/restart", ACCESS_OPERATOR, PLACE_LEADER, change_restart, MAINTENANCE_START,
     "node pending dry_run plan"},
    {"POST", CLUSTER "/restart/cancel", ACCESS_OPERATOR, PLACE_LEADER, change_restart, MAINTENANCE_CANCEL,
     ""},
    {"POST", CLUSTER "/stop", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_STOP, ""},
    {"POST", CLUSTER "/start", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_START, ""},
    {"POST", CLUSTER "/archive/acknowledge", ACCESS_OPERATOR, PLACE_LEADER, change_request,
     REQUEST_ACKNOWLEDGE_GAP, ""},
    {"POST", CLUSTER "/failover", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_FAILOVER,
     "to accept_data_loss committed_epoch keeps"},
    {"POST", CLUSTER "/pause", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_PAUSE, "reason for"},
    {"POST", CLUSTER "/resume", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RESUME, ""},
    {"POST", NODE "/rejoin", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_REJOIN, ""},
    {"POST", NODE "/reclone", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RECLONE, ""},
    {"POST", NODE "/fence", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_FENCE, ""},
    {"POST", NODE "/unfence", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_UNFENCE, ""},
    {"POST", NODE "/drain", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_DRAIN, "undo"},
    {"POST", CLUSTER "/hooks/{hook}/run", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RETRY_HOOK,
     "event"},
    {"POST", CLUSTER "/hooks/{hook}/retry", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RETRY_HOOK,
     ""},
    {"POST", "/v1/controllers/{controller}/add", ACCESS_OPERATOR, PLACE_LEADER, change_members,
     API_MEMBER_ADD, "peer api"},
    {"POST", "/v1/controllers/{controller}/remove", ACCESS_OPERATOR, PLACE_LEADER, change_members,
     API_MEMBER_REMOVE, ""},
    {"POST", "/v1/controllers/{controller}/transfer", ACCESS_OPERATOR, PLACE_LEADER, change_members,
     API_MEMBER_TRANSFER, ""},
    {"POST", "/v1/controllers/transfer", ACCESS_OPERATOR, PLACE_LEADER, change_members, API_MEMBER_TRANSFER,
     ""},
    {"GET", "/v1/revocations", ACCESS_VIEWER, PLACE_PREFERS, view_revocations, 0, ""},
    {"POST", "/v1/revocations/{host}/add", ACCESS_OPERATOR, PLACE_LEADER, change_revoke, 0, ""},
    {"POST", "/v1/revocations/{host}/restore", ACCESS_OPERATOR, PLACE_LEADER, change_restore, 0,
     "issued_since"},
    {.method = NULL},
};

bool route_takes_specification(const struct route *route)
{
    return strcmp(route->path, "/v1/apply") == 0 || strcmp(route->path, "/v1/check") == 0;
}
