/* Whether a container with an empty volume founds the cluster, joins it, or waits.
 *
 * Only the first peer founds it, and only if all peers say that they are empty and have the same list. A peer that is
 * silent may hold the data, and one with another list may take itself for the first. */
#include <string.h>

#include "base/json_stream.h"
#include "setup/container/container.h"

json_t *container_describe(const struct container *container, const char *system_identifier)
{
    return keep_json(json_pack("{s:s, s:s, s:s}", "cluster", container->cluster, "peers", container->peers,
                               "system_identifier", system_identifier));
}

static const char *identifier_of(const json_t *answer)
{
    return json_text_at(answer, "system_identifier");
}

/* NULL: it is empty, and agrees with this container. */
static const char *find_objection(const struct container *container, const json_t *answer)
{
    return json_is_string(answer)                                  ? json_string_value(answer)
           : json_equal(answer, container_describe(container, "")) ? NULL
           : strcmp(json_text_at(answer, "cluster"), container->cluster) != 0
               ? "it has another PGREGENT_CLUSTER"
           : strcmp(json_text_at(answer, "peers"), container->peers) != 0 ? "it has another PGREGENT_PEERS"
                                                                          : "it is not empty";
}

static int wait_for(const char *message, const char *detail, const char *hint, struct error *err)
{
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = "peers_awaited", .message = message, .detail = detail, .hint = hint));
}

static int find_members(const struct container *container, json_t *answers, json_t *members,
                        struct error *err)
{
    const char *address, *first = NULL;
    json_t *answer;
    json_object_foreach(answers, address, answer)
    {
        if (*identifier_of(answer) == '\0') {
            continue;
        }
        if (strcmp(json_text_at(answer, "cluster"), container->cluster) != 0) {
            return wait_for(text_printf("%s belongs to cluster %.40s, not to %s", address,
                                        json_text_at(answer, "cluster"), container->cluster),
                            NULL, "Give all containers the same PGREGENT_CLUSTER.", err);
        }
        first = first == NULL ? address : first;
        if (strcmp(identifier_of(answer), identifier_of(json_object_get(answers, first))) != 0) {
            return wait_for(
                text_printf("the volumes of %s and %s belong to different clusters", first, address), NULL,
                "Stop the container that has the wrong one.", err);
        }
        (void)json_array_append_new(members, json_string(address));
    }
    return ERR_OK;
}

int container_choose(const struct container *container, json_t *answers, json_t **ret_members,
                     struct error *err)
{
    const char *objection = find_objection(container, json_object_get(answers, container->address));
    *ret_members = keep_json(json_array());
    if (objection != NULL) {
        return wait_for(
            text_printf("the name %s does not lead to this container: %s", container->address, objection),
            NULL, "Each container must be reachable at its name in PGREGENT_PEERS.", err);
    }
    int rv = find_members(container, answers, *ret_members, err);
    if (rv != ERR_OK || json_array_size(*ret_members) > 0) {
        return rv;
    }
    const char *missing = "";
    char **peers = text_split(container->peers, ',');
    for (char **peer = peers; *peer != NULL; peer++) {
        objection = find_objection(container, json_object_get(answers, *peer));
        if (objection != NULL) {
            missing = text_printf("%s%s%s (%s)", missing, *missing == '\0' ? "" : ", ", *peer, objection);
        }
    }
    if (*missing != '\0') {
        return wait_for(text_printf("this volume is empty, and these peers are missing: %s", missing),
                        "They may have the data. A new cluster is founded only if all peers are empty.",
                        "Start them, with the same variables and secret.", err);
    }
    return container_is_first(container)
               ? ERR_OK
               : wait_for(text_printf("all volumes are empty, so %s founds the cluster", *peers), NULL, NULL,
                          err);
}

int container_check_origin(const struct container *container, const char *system_identifier, json_t *answers,
                           struct error *err)
{
    json_t *counts = keep_json(json_object()), *answer;
    const char *address;
    json_object_foreach(answers, address, answer)
    {
        const char *other = identifier_of(answer);
        json_int_t n = json_integer_value(json_object_get(counts, other)) + 1;
        (void)json_object_set_new(counts, other, json_integer(n));
        if (*other != '\0' && strcmp(other, system_identifier) != 0 &&
            2 * (size_t)n > json_object_size(answers)) {
            return error_report(
                err, ERR_INVALID,
                PROBLEM(.code = "volume_refused", .subject = container->name,
                        .message = "this volume belongs to another cluster than most peers do",
                        .detail = text_printf("Its system identifier is %s, and that of %s is %.32s.",
                                              system_identifier, address, other),
                        .hint = "Give the container its own volume, or an empty one."));
        }
    }
    return ERR_OK;
}
