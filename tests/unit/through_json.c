/* Linked into the simulator, whose controllers hand each other structs: entries, observations and the record go through
 * their JSON first, as in the daemon. What a table of schema.c forgets, or its decoder refuses, changes the story then. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controller/core/core.h"
#include "controller/core/schema.h"

void __real_core_step(struct core *core, const struct event *event, uint64_t now_ms, struct commands *out);
void __wrap_core_step(struct core *core, const struct event *event, uint64_t now_ms, struct commands *out);

/* Returns @ret_object, which may be @object. */
static void *send(const struct schema *schema, const void *object, void *ret_object)
{
    struct error err;
    char *text = fields_to_text(schema, object);
    (void)memset(ret_object, 0, schema->size);
    if (fields_from_text(schema, text, strlen(text), ret_object, &err) != ERR_OK) {
        (void)fprintf(stderr, "%s: %s\n", schema->name, err.message);
        abort();
    }
    free(text);
    return ret_object;
}

void __wrap_core_step(struct core *core, const struct event *event, uint64_t now_ms, struct commands *out)
{
    static struct entry entry;
    static struct observation observation;
    struct event sent = *event;
    if (event->kind == EVENT_APPLIED) {
        (void)send(&record_schema, &core->record, &core->record); /* As after a snapshot. */
        sent.entry = send(&entry_schema, event->entry, &entry);
    } else if (event->kind == EVENT_OBSERVED) {
        sent.observation = send(&observation_schema, event->observation, &observation);
    }
    __real_core_step(core, &sent, now_ms, out);
}
