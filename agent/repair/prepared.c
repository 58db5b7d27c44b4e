#include "agent/repair/prepared.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/configure/effect.h"
#include "agent/data/aside.h"
#include "agent/data/places.h"
#include "agent/wal/wal.h"
#include "base/json_stream.h"

enum { COMPARED_BYTES = 96 }; /* They have the record's CRC, even behind a page header. */

static bool has_primarys_record(struct job *job, struct primary *primary, const char *data,
                                const json_t *fork)
{
    struct wal wal;
    char name[SEGMENT_NAME_SIZE];
    const struct position at = {(uint32_t)json_count_at(fork, "timeline"), json_count_at(fork, "lsn")};
    char *bytes =
        at.timeline == primary->position.timeline && wal_open(job, data, &wal)
            ? primary_ask(job, primary,
                          TEXT("SELECT encode(pg_read_binary_file('pg_wal/%s', %" PRIu64
                               ", %d, true), 'hex')",
                               wal_segment_name(&wal, at, name), at.lsn % wal.segment_bytes, COMPARED_BYTES))
            : NULL;
    const bool is_same = bytes != NULL && *bytes != '\0' && starts_with(json_text_at(fork, "bytes"), bytes);
    free(bytes);
    return is_same;
}

bool prepared_is_usable(struct job *job, struct primary *primary, char ret_home[PATH_MAX])
{
    text_append(aside_make_directory(job, ret_home), PATH_MAX, "/restore-%s", job->node);
    const char *data = TEXT("%s/data", ret_home);
    json_t *fork = json_load_file(TEXT("%s/prepared", ret_home), 0, NULL);
    if (fork == NULL || !path_exists(data)) {
        json_decref(fork);
        return false;
    }
    const char *flaw = !has_primarys_record(job, primary, data, fork)
                           ? "the primary does not have its last record"
                       : !effect_limits_admit(job, data)
                           ? "it needs a higher limit than the node has, such as max_connections"
                           : NULL;
    json_decref(fork);
    if (flaw != NULL) {
        job_say(job, "deleting the copy from the backups, because %s", flaw);
        job_require(job, tree_remove(TEXT("%s/prepared", ret_home)), "clean", ret_home);
        aside_remove(job, data);
    }
    return flaw == NULL;
}

void prepared_move(struct job *job, const char *home, const char *new)
{
    struct names links;
    char place[PATH_MAX];
    job_require(job, rename(TEXT("%s/data", home), new) == 0 && path_sync(job->work) && path_sync(home),
                "move", home);
    places_list_links(new, &links);
    for (size_t i = 0; i < links.n; i++) {
        if (link_read(new, links.list[i], place)) {
            places_record(job, place);
        }
    }
    names_release(&links);
    job_say(job, "using the copy that was restored from the backups");
}
