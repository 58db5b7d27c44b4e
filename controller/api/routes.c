/* Every path there is: who may call it, who answers, which arguments it knows. The description for other
 * programs is made from the same table. */
#include <string.h>

#include "controller/api/internal.h"

#define CLUSTER "/v1/clusters/{cluster}"
#define NODE    CLUSTER "/nodes/{node}"

const struct route routes[] = {
    {"GET", "/livez", ACCESS_ANYONE, PLACE_HERE, check_live, 0, "", "200: this controller is running."},
    {"GET", "/readyz", ACCESS_ANYONE, PLACE_HERE, check_ready, 0, "",
     "200: this controller is in touch with a leader."},
    {"GET", "/leader", ACCESS_ANYONE, PLACE_HERE, check_leader, 0, "", "200: this controller is the leader."},
    {"GET", "/metrics", ACCESS_ANYONE, PLACE_HERE, metrics_show, 0, "", "Prometheus metrics."},
    {"GET", NODE "/primary", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_PRIMARY, "min_lsn",
     "200: the node is the primary."},
    {"GET", NODE "/replica", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_REPLICA, "lag min_lsn",
     "200: a standby, no further behind than `lag`."},
    {"GET", NODE "/read-only", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_READ_ONLY, "lag min_lsn",
     "200: a server to read from, the primary or a standby."},
    {"GET", NODE "/sync", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_SYNC, "min_lsn",
     "200: a standby that commits wait for."},
    {"GET", NODE "/async", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_ASYNC, "lag min_lsn",
     "200: a standby that commits do not wait for."},
    {"GET", NODE "/health", ACCESS_ANYONE, PLACE_HERE, check_node, NODE_CHECK_HEALTH, "",
     "200: the node is up."},
    {"GET", "/v1/openapi.json", ACCESS_VIEWER, PLACE_HERE, view_description, 0, "", "This description."},
    {"GET", "/v1/whoami", ACCESS_VIEWER, PLACE_HERE, view_caller, 0, "", "The caller's name and role."},
    {"GET", "/v1/events", ACCESS_VIEWER, PLACE_HERE, stream_subscribe, 0, "cluster after", "The event stream."},
    {"GET", "/v1/clusters", ACCESS_VIEWER, PLACE_PREFERS, view_clusters, 0, "",
     "All clusters, each as in /v1/clusters/{cluster}."},
    {"GET", CLUSTER, ACCESS_VIEWER, PLACE_PREFERS, view_cluster, 0, "",
     "The state of a cluster and its servers."},
    {"GET", CLUSTER "/history", ACCESS_VIEWER, PLACE_PREFERS, view_history, 0, "",
     "Failovers and switchovers, oldest first."},
    {"GET", CLUSTER "/history/{recovery}", ACCESS_VIEWER, PLACE_PREFERS, view_history, 0, "",
     "One of them: its cause, WAL positions, steps and hooks."},
    {"GET", CLUSTER "/explain", ACCESS_VIEWER, PLACE_PREFERS, view_explanation, 0, "",
     "Why pgregent is, or is not, acting."},
    {"GET", CLUSTER "/hooks", ACCESS_VIEWER, PLACE_PREFERS, view_hooks, 0, "", "Results of hooks."},
    {"GET", CLUSTER "/events", ACCESS_VIEWER, PLACE_PREFERS, view_events, 0, "",
     "Notable events, oldest first."},
    {"GET", CLUSTER "/spec", ACCESS_VIEWER, PLACE_PREFERS, view_specification, 0, "",
     "The specification, as a file that can be applied."},
    {"POST", CLUSTER "/check", ACCESS_OPERATOR, PLACE_LEADER, change_preflight, 0, "",
     "Check the prerequisites."},
    {"GET", "/v1/controllers", ACCESS_VIEWER, PLACE_PREFERS, view_controllers, 0, "",
     "The group of controllers."},
    {"POST", "/v1/check", ACCESS_OPERATOR, PLACE_LEADER, change_preflight, 0, "file",
     "Check the prerequisites of the specification in the body."},
    {"POST", "/v1/apply", ACCESS_OPERATOR, PLACE_LEADER, change_specification, 0,
     "file dry_run force take_over if_revision", "Apply the specification in the body."},
    {"POST", CLUSTER "/forget", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_FORGET, "release",
     "Stop managing a cluster."},
    {"POST", CLUSTER "/switchover", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_SWITCHOVER,
     "to deadline dry_run skip_hooks", "Make another server the primary."},
    {"POST", CLUSTER "/failover", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_FAILOVER,
     "to accept_data_loss committed_epoch keeps", "Replace a failed primary."},
    {"POST", CLUSTER "/pause", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_PAUSE, "reason for",
     "Suspend automatic failover and all other actions."},
    {"POST", CLUSTER "/resume", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RESUME, "",
     "End a pause."},
    {"POST", NODE "/rejoin", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_REJOIN, "",
     "Rewind a server and let it follow the primary."},
    {"POST", NODE "/reclone", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RECLONE, "",
     "Replace the data of a server by a copy of the primary's."},
    {"POST", NODE "/fence", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_FENCE, "",
     "Keep clients off a server."},
    {"POST", NODE "/unfence", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_UNFENCE, "",
     "Undo a fence."},
    {"POST", NODE "/drain", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_DRAIN, "undo",
     "Exclude a standby from the synchronous set and from promotion."},
    {"POST", CLUSTER "/hooks/{hook}/run", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RETRY_HOOK,
     "event", "Run a hook for the event switch, resume, replicas or notify."},
    {"POST", CLUSTER "/hooks/{hook}/retry", ACCESS_OPERATOR, PLACE_LEADER, change_request, REQUEST_RETRY_HOOK,
     "", "Retry a failed hook."},
    {"POST", "/v1/controllers/{controller}/add", ACCESS_OPERATOR, PLACE_LEADER, change_members,
     API_MEMBER_ADD, "peer api", "Add a running controller with an empty directory to the group."},
    {"POST", "/v1/controllers/{controller}/remove", ACCESS_OPERATOR, PLACE_LEADER, change_members,
     API_MEMBER_REMOVE, "", "Remove a controller from the group."},
    {"POST", "/v1/controllers/{controller}/transfer", ACCESS_OPERATOR, PLACE_LEADER, change_members,
     API_MEMBER_TRANSFER, "", "Make this controller the leader."},
    {"POST", "/v1/controllers/transfer", ACCESS_OPERATOR, PLACE_LEADER, change_members, API_MEMBER_TRANSFER,
     "", "Make another controller the leader."},
    {.method = NULL},
};

bool route_takes_specification(const struct route *route)
{
    return strcmp(route->path, "/v1/apply") == 0 || strcmp(route->path, "/v1/check") == 0;
}

/* --- The description of all this: OpenAPI 3.0 */

static json_t *describe_type(const char *name, size_t length)
{
    const struct argument_type *type = argument_type_find(name, length);
    enum argument_kind kind = type == NULL ? ARGUMENT_TEXT : type->kind;
    return json_pack("{s:s}", "type",
                     kind == ARGUMENT_BOOLEAN   ? "boolean"
                     : kind == ARGUMENT_INTEGER ? "integer"
                                                : "string");
}

static json_t *describe_body(const struct route *route)
{
    json_t *properties = json_object();
    for (const char *at = route->arguments; *at != '\0'; at += strspn(at, " ")) {
        size_t length = strcspn(at, " ");
        (void)json_object_set_new(properties, argument_type_find(at, length)->name,
                                  describe_type(at, length));
        at += length;
    }
    if (route_takes_specification(route)) {
        (void)json_object_set_new(properties, "specification", json_pack("{s:s}", "type", "string"));
    }
    return json_pack("{s:{s:{s:{s:s, s:o, s:b}}}}", "content", "application/json", "schema", "type", "object",
                     "properties", properties, "additionalProperties", false);
}

static void add_parameter(json_t *parameters, const char *name, size_t length, const char *in)
{
    (void)json_array_append_new(parameters,
                                json_pack("{s:s%, s:s, s:b, s:o}", "name", name, length, "in", in, "required",
                                          strcmp(in, "path") == 0, "schema", describe_type(name, length)));
}

static json_t *describe_parameters(const struct route *route)
{
    json_t *parameters = json_array();
    for (const char *at = strchr(route->path, '{'); at != NULL; at = strchr(at + 1, '{')) {
        add_parameter(parameters, at + 1, strcspn(at + 1, "}"), "path");
    }
    for (const char *at = route->arguments; *at != '\0'; at += strspn(at, " ")) {
        size_t length = strcspn(at, " ");
        add_parameter(parameters, at, length, "query");
        at += length;
    }
    return parameters;
}

void view_description(struct exchange *exchange)
{
    static const char *const roles[] = {
        [ACCESS_ANYONE] = "none", [ACCESS_VIEWER] = "any", [ACCESS_OPERATOR] = "operator"};
    json_t *paths = json_object();
    for (const struct route *route = routes; route->method != NULL; route++) {
        json_t *path = json_object_get(paths, route->path);
        if (path == NULL) {
            path = json_object();
            (void)json_object_set_new(paths, route->path, path);
        }
        (void)json_object_set_new(path, strcmp(route->method, "GET") == 0 ? "get" : "post",
                                  json_pack("{s:s, s:s, s:o, s:{s:{s:s}, s:{s:s}}}", "summary",
                                            route->summary, "x-certificate-role", roles[route->access],
                                            "parameters", describe_parameters(route), "responses", "200",
                                            "description", "Done.", "default", "description",
                                            "An error: code, message, node, hint."));
        if (strcmp(route->method, "POST") == 0) {
            (void)json_object_set_new(json_object_get(path, "post"), "requestBody", describe_body(route));
        }
    }
    answer_json(exchange, 200,
                json_pack("{s:s, s:{s:s, s:s}, s:o}", "openapi", "3.0.3", "info", "title", "pgregent",
                          "version", "1", "paths", paths));
}
