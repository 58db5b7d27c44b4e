#include "controller/service/daemon/journal.h"

#include <stddef.h>

#include "base/log.h"
#include "controller/core/schema.h"

static const struct field event_fields[] = {
    FIELD_ENUM(struct event, kind, event_names),
    FIELD_I64(struct event, time_ms),
    FIELD_U64(struct event, id),
    FIELD_U32(struct event, code),
    FIELD_BOOL(struct event, leads),
    FIELD_U64(struct event, term),
    FIELD_BOOL(struct event, fence_required),
    FIELD_SLOTS(struct event, hook_time_ms, U64, ),
    FIELD_U32(struct event, controller),
    FIELD_U64(struct event, late_ms),
    FIELD_ARRAY(struct event, controllers, n_controllers, U32, ),
    FIELD_U32(struct event, format),
    FIELD_U32(struct event, nodes),
    FIELD_END,
};
static const struct schema event_schema = SCHEMA("event", struct event, event_fields);

/* The parts an event may borrow; each has a member of its own name. */
static const struct part {
    const char *name;
    const struct schema *schema;
    size_t pointer_offset; /* In struct event. */
    size_t content_offset; /* In struct journal_event. */
} parts[] = {
    {"entry", &entry_schema, offsetof(struct event, entry), offsetof(struct journal_event, entry)},
    {"observation", &observation_schema, offsetof(struct event, observation),
     offsetof(struct journal_event, observation)},
    {"result", &result_schema, offsetof(struct event, result), offsetof(struct journal_event, result)},
    {"request", &request_schema, offsetof(struct event, request), offsetof(struct journal_event, request)},
    {"record", &record_schema, offsetof(struct event, record), offsetof(struct journal_event, record)},
    {"fitness", &fitness_schema, offsetof(struct event, fitness), offsetof(struct journal_event, fitness)},
};
enum { PARTS = sizeof parts / sizeof parts[0] };

static json_t *write_event(const struct event *event)
{
    json_t *json = fields_encode(&event_schema, event);
    for (unsigned i = 0; json != NULL && i < PARTS; i++) {
        const void *content =
            *(const void *const *)(const void *)((const char *)event + parts[i].pointer_offset);
        if (content != NULL) {
            (void)json_object_set_new(json, parts[i].name, fields_encode(parts[i].schema, content));
        }
    }
    return json;
}

static json_t *write_further_entries(const struct commands *commands)
{
    json_t *list = json_array();
    struct entry entry;
    for (unsigned i = 1; i <= commands->n_further; i++) {
        commands_entry(commands, i, &entry);
        (void)json_array_append_new(list, fields_encode(&entry_schema, &entry));
    }
    return list;
}

json_t *journal_write_commands(const struct commands *commands)
{
    json_t *list = json_array();
    for (unsigned i = 0; i < commands->n; i++) {
        json_t *json = fields_encode(&command_schema, &commands->list[i]);
        if (commands->list[i].kind == COMMAND_PROPOSE) {
            (void)json_object_set_new(json, "entry", fields_encode(&entry_schema, &commands->entry));
            if (commands->n_further > 0) {
                (void)json_object_set_new(json, "further", write_further_entries(commands));
            }
        }
        (void)json_array_append_new(list, json);
    }
    return list;
}

/* Takes over the references. */
static void add_line(struct journal *journal, const struct core *core, const char *what, json_t *content,
                     json_t *commands)
{
    json_t *line = json_pack("{s:s, s:I, s:o, s:o*}", "cluster", core->cluster, "now_ms",
                             (json_int_t)core->now_ms, what, content, "commands", commands);
    if (line == NULL || json_dumpf(line, journal->file, JSON_COMPACT) != 0 ||
        fputc('\n', journal->file) == EOF || fflush(journal->file) != 0) {
        log_error(
            "journal.failed",
            "cluster=%s message=\"write failed\" msg=\"cannot write the --journal file, so journaling has stopped; nothing else is affected\"",
            core->cluster);
        (void)fclose(journal->file);
        journal->file = NULL;
    }
    json_decref(line);
}

bool journal_open(struct journal *journal, const char *path)
{
    journal->file = fopen(path, "ae");
    /* The process before this one may have been killed within a line. */
    return journal->file != NULL && fputc('\n', journal->file) != EOF;
}

void journal_begin(struct journal *journal, const struct core *core)
{
    if (journal->file != NULL) {
        add_line(journal, core, "record", fields_encode(&record_schema, &core->record), NULL);
    }
}

void journal_add(struct journal *journal, const struct core *core, const struct event *event,
                 const struct commands *commands)
{
    if (journal->file != NULL) {
        add_line(journal, core, "event", write_event(event), journal_write_commands(commands));
    }
}

int journal_read_event(const json_t *json, struct journal_event *ret_event, struct error *err)
{
    int rv = fields_decode(&event_schema, json, &ret_event->event, err);
    for (unsigned i = 0; rv == ERR_OK && i < PARTS; i++) {
        const json_t *content = json_object_get(json, parts[i].name);
        if (content != NULL) {
            void *to = (char *)ret_event + parts[i].content_offset;
            rv = fields_decode(parts[i].schema, content, to, err);
            *(const void **)(void *)((char *)&ret_event->event + parts[i].pointer_offset) = to;
        }
    }
    return rv;
}
