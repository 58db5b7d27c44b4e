/* Names the operator's replication slots that go with the data which a command replaces. */
#include <string.h>

#include "cli/cli.h"

static void name_slot(const json_t *slot, const char *node)
{
    say_in(stderr, COLOR_NONE, "  - This is lost: the replication slot %s on %s.\n", text_of(slot, "name"),
           node);
}

void name_slots_of_standbys(const json_t *cluster, const char *node)
{
    JSON_EACH (slot, json_object_get(cluster, "standby_slots")) {
        if (node == NULL || strcmp(node, text_of(slot, "node")) == 0) {
            name_slot(slot, text_of(slot, "node"));
        }
    }
}

void name_slots_of_primary(const json_t *cluster, bool with_physical)
{
    JSON_EACH (slot, json_object_get(cluster, "slots")) {
        if (strcmp(text_of(slot, "state"), "lost") != 0 &&
            (with_physical || strcmp(text_of(slot, "kind"), "physical") != 0)) {
            name_slot(slot, text_of(cluster, "primary"));
        }
    }
}
