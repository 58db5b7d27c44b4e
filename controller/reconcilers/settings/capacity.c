#include "controller/reconcilers/settings/capacity.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"

enum { SPARE_WAL_SENDERS = 6 }; /* As `pgregent check` requires. */

enum capacity capacity_judge(const json_t *change, const char *node, unsigned n_nodes,
                             struct kept_problem *ret_why)
{
    const struct {
        const char *name;
        long least;
        struct problem
            problem; /* Its detail says who needs the least, its hint what to think of above that. */
    } limits[] = {
        {"max_wal_senders",
         (long)n_nodes + SPARE_WAL_SENDERS,
         {.code = "too_few_wal_senders",
          .detail = "the standbys and the controllers",
          .hint = "backups and logical consumers need some too"}},
        {"max_replication_slots",
         (long)n_nodes - 1,
         {.code = "too_few_slots",
          .detail = "the standbys",
          .hint = "a clone and each consumer need one too"}},
        {"max_connections",
         0,
         {.hint = "it has to cover the direct clients, and every pool that has a size of its own"}},
    };
    const char *name = json_text_at(change, "name"), *to_text = json_text_at(change, "to");
    const long from = strtol(json_text_at(change, "from"), NULL, 10), to = strtol(to_text, NULL, 10);
    for (size_t i = 0; i < sizeof limits / sizeof limits[0] && *to_text != '\0' && to < from; i++) {
        const struct problem *words = &limits[i].problem;
        if (strcmp(name, limits[i].name) != 0) {
            continue;
        }
        if (to >= limits[i].least) {
            problem_keep(
                ret_why,
                PROBLEM(.message = PHRASE("%s falls to %ld, and no trial shows whether that is enough: %s",
                                          name, to, words->hint)));
            return CAPACITY_DOUBTFUL;
        }
        problem_keep(ret_why, PROBLEM(.code = words->code, .subject = node,
                                      .message = PHRASE("%s would be %ld on %s, too few for %s", name, to,
                                                        node, words->detail),
                                      .hint = PHRASE("Set it to %ld or more.", limits[i].least)));
        return CAPACITY_TOO_LOW;
    }
    return CAPACITY_ENOUGH;
}
