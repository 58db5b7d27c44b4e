#include "raftlog/library.h"

#include <raft.h>
#include <stdbool.h>

enum { SUPPORTED = 2201 };
_Static_assert(RAFT_VERSION_NUMBER == SUPPORTED,
               "review consensus.c before using another release of libraft");

/* v0.22.1 takes over the configuration that it is started with. Upstream commit bc17d89c, the first of the series
 * that changed who frees memory, makes it keep a copy instead. */
static bool takes_ownership(void)
{
    struct raft raft = {0};
    struct raft_update update;
    struct raft_snapshot_metadata metadata = {.index = 1, .term = 1, .configuration_index = 1};
    raft_configuration_init(&metadata.configuration);
    if (raft_init(&raft, NULL, NULL, 1, "") != 0) {
        return false;
    }
    raft.tracer = NULL;
    struct raft_event event = {.type = RAFT_START,
                               .start = {.term = 1, .metadata = &metadata, .start_index = 2}};
    bool has_started = raft_configuration_add(&metadata.configuration, 2, "", RAFT_VOTER) == 0 &&
                       raft_step(&raft, &event, &update) == 0;
    bool is_taken = raft.configuration.servers == metadata.configuration.servers;
    if (!is_taken) {
        raft_configuration_close(&metadata.configuration);
    }
    raft_close(&raft, NULL);
    return has_started && is_taken;
}

int library_check(struct error *err)
{
    int version = raft_version_number();
    if (version != SUPPORTED) {
        return error_set(err, ERR_REFUSED,
                         "pgregentd was linked with libraft %d.%d.%d; rebuild it with 0.22.1",
                         version / 10000, version / 100 % 100, version % 100);
    }
    if (!takes_ownership()) {
        return error_set(err, ERR_REFUSED,
                         "pgregentd was linked with a development version of libraft, which manages memory "
                         "differently; rebuild it with the release tagged v0.22.1");
    }
    return ERR_OK;
}
