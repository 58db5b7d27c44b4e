/* Questions that the prerequisite checks and the reconcilers put to the core. Pure, like the rest of it. */
#ifndef CORE_STATUS_H
#define CORE_STATUS_H

#include "controller/core/core.h"

/* The standbys that are up and may be promoted. A failover may choose any of them. */
nodeset core_candidates(const struct core *core);

/* Does a majority of the controllers get no answer from the host of @node, not even a refusal? */
bool core_host_is_silent(const struct core *core, uint32_t node);

/* Then the next clone waits for an operator. duty_why has the cause. */
#define CLONES_IN_VAIN "two clones in a row did not lead to streaming"
bool core_has_given_up_cloning(const struct core *core, uint32_t node);

/* The running attempt at the node's repair has lasted too long to fail like the last one, whose hint would now mislead. */
bool core_repair_has_got_further(const struct core *core, uint32_t node);

/* What keeps new sessions from @node, if a majority of the controllers reports an obstacle: the report of the one that
 * has seen it for longest. NULL: none does. */
const struct opinion *core_node_obstacle(const struct core *core, uint32_t node);

/* Do packets get lost between two nodes that both work? One controller then reaches only @a, and another only @b. */
bool core_are_parted(const struct core *core, uint32_t a, uint32_t b);

/* Does the network of @node keep failing, while the primary is sound? Clients are then better served by another host. */
bool core_is_to_be_avoided(const struct core *core, uint32_t node);

/* Is the cluster paused, or was a node promoted outside pgregent? Then nothing changes servers or frontends. */
bool core_is_left_to_operator(const struct core *core);

/* The nodes whose agents are to start the server if it has crashed, whether or not it is up now. Empty unless this
 * controller leads. */
nodeset core_nodes_to_start(const struct core *core);

/* For so long a standby may be starting up without progress. */
uint64_t core_startup_patience_ms(const struct core *core);

/* May @node, a standby in core->stopping, stop now? It has left the synchronous set unless commits need it, and the
 * `replicas` hooks have run without it. Also true if the core can do neither, as in a pause. False during a failover or
 * switchover, which may need it. */
bool core_has_left(const struct core *core, uint32_t node);

/* Does the standby @node lack data that another node has? It is then not promoted, and gets no readers. */
bool core_lacks_data(const struct core *core, uint32_t node);

/* Does the host of @node lack what the data needs, or has it yet to be compared? */
bool core_doubts_host(const struct core *core, uint32_t node);

/* The primary's WAL sender for @node, if that has not replied for so long that it no longer counts as streaming. */
const struct sender *core_silent_sender(const struct core *core, uint32_t node);

/* How much longer than usual a failover may wait for the primary, because of failover.cooldown. */
uint64_t core_failover_delay_ms(const struct core *core);

/* The standby that a failover would wait for: one that it needs and cannot freeze, or else the quickest candidate, if
 * that has a backlog. NO_NODE: none. */
uint32_t core_slowest_needed(const struct core *core);

/* What commits would do after a loss. */
enum commits_after {
    COMMITS_STOP,     /* There would be no primary, or it would wait for standbys (`on_shortage: block`). */
    COMMITS_DEGRADED, /* They would go on with local standbys, or with fewer than `acks`. */
    COMMITS_AS_SPECIFIED,
};

struct loss_outlook {
    /* The primary itself if it is not lost, or else the standby that is likely to replace it. NO_NODE: there would be
     * no automatic failover. */
    uint32_t primary;
    enum commits_after commits;
    struct kept_problem why; /* Unless commits go on as specified. */
};

/* What would happen if the nodes in @lost failed together now? Assumes that a majority of the controllers is left. */
void core_foresee_loss(const struct core *core, nodeset lost, struct loss_outlook *ret_outlook);

#endif
