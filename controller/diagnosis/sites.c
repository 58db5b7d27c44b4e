#include "controller/diagnosis/sites.h"

#include <string.h>

#include "base/address.h"
#include "controller/diagnosis/nodes.h"

static const char *find_site_of_nodes(const struct record *record, const char *host)
{
    for (const struct node *node = record->nodes; node < record->nodes + NODES_MAX; node++) {
        if (*node->spec.name != '\0' && *node->spec.site != '\0' && strcmp(node->spec.host, host) == 0) {
            return node->spec.site;
        }
    }
    return "";
}

const char *site_of_controller(const struct record *record, const struct raftlog_member *member,
                               const struct placement *placement)
{
    char host[HOST_SIZE];
    uint16_t port;
    return *placement->site == '\0' && address_parse(member->peer, host, sizeof host, &port)
               ? find_site_of_nodes(record, host)
               : placement->site;
}

const char *site_of_host(const struct diagnosis_input *input, const char *host)
{
    const struct members *members = input->members;
    const char *site = find_site_of_nodes(&input->core->record, host);
    for (unsigned i = 0; *site == '\0' && i < members->n; i++) {
        char its_host[HOST_SIZE];
        uint16_t port;
        if (address_parse(members->list[i].peer, its_host, sizeof its_host, &port) &&
            strcmp(its_host, host) == 0) {
            site = members->placements[i].site;
        }
    }
    return site;
}

unsigned controllers_voting(const struct diagnosis_input *input)
{
    unsigned voting = 0;
    for (unsigned i = 0; i < input->members->n; i++) {
        const struct raftlog_peer_status *peer = peer_find(input->raft, input->members->list[i].id);
        voting |= peer == NULL || peer->voter ? 1U << i : 0;
    }
    return voting;
}

unsigned controllers_up(const struct diagnosis_input *input)
{
    unsigned up = 0;
    for (unsigned i = 0; i < input->members->n; i++) {
        const struct raftlog_peer_status *peer = peer_find(input->raft, input->members->list[i].id);
        up |= peer == NULL || peer_is_up(input->raft, peer) ? 1U << i : 0;
    }
    return up;
}

static struct site *need_site(struct sites *sites, const char *name)
{
    struct site *site = sites->list;
    while (site < sites->list + sites->n && strcmp(site->name, name) != 0) {
        site++;
    }
    if (site == sites->list + sites->n) {
        sites->list[sites->n++] = (struct site){.name = name, .is_down = true};
    }
    return site;
}

static bool has_sign_of_life(const struct diagnosis_input *input, uint32_t slot)
{
    const json_t *reported =
        json_object_get(input->reported_nodes, input->core->record.nodes[slot].spec.name);
    return !node_is_silent(input->core, slot) ||
           json_is_true(json_object_get(json_object_get(reported, "agent"), "reachable"));
}

void sites_find(const struct diagnosis_input *input, struct sites *ret_sites)
{
    const struct record *record = &input->core->record;
    const struct members *members = input->members;
    const unsigned up = controllers_up(input);
    ret_sites->n = 0;
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        const struct node_spec *spec = &record->nodes[slot].spec;
        if (*spec->name != '\0' && *spec->site != '\0') {
            struct site *site = need_site(ret_sites, spec->site);
            site->nodes |= NODE_BIT(slot);
            site->is_down &= !has_sign_of_life(input, slot);
        }
    }
    for (unsigned i = 0; ret_sites->n > 0 && i < members->n; i++) {
        const char *name = site_of_controller(record, &members->list[i], &members->placements[i]);
        if (*name != '\0') {
            struct site *site = need_site(ret_sites, name);
            site->controllers |= 1U << i;
            site->is_down &= (up & 1U << i) == 0;
        }
    }
}

char *nodes_format(const struct record *record, nodeset nodes, char *ret_text)
{
    *ret_text = '\0';
    for (; nodes != 0; nodes &= nodes - 1) {
        text_join(ret_text, PHRASE_SIZE, ", ", record->nodes[__builtin_ctz(nodes)].spec.name);
    }
    return ret_text;
}

char *controllers_format(const struct members *members, unsigned controllers, char *ret_text)
{
    *ret_text = '\0';
    for (; controllers != 0; controllers &= controllers - 1) {
        text_join(ret_text, PHRASE_SIZE, ", ", members->list[__builtin_ctz(controllers)].name);
    }
    return ret_text;
}
