#include "controller/service/daemon/machine.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/revoked.h"
#include "controller/core/schema.h"
#include "controller/service/daemon/formats.h"
#include "controller/service/daemon/memos.h"
#include "controller/service/daemon/migration.h"
#include "controller/service/daemon/revocations.h"

static bool is_format1(const struct clusters *clusters)
{
    return clusters->format < FORMAT_OF_CORE;
}

static void log_entry(const struct core *core, const struct entry *entry)
{
    const struct recovery *recovery = &core->record.recovery;
    char lsn[LSN_TEXT_SIZE];
    log_debug("entry.applied", "cluster=%s kind=%s epoch=%u node=%s position=%u/%s row=%u text=\"%s\"",
              core->cluster, entry_names[entry->kind], core->record.epoch,
              entry->node < NODES_MAX ? core->record.nodes[entry->node].spec.name : "-",
              entry->position.timeline, lsn_format(entry->position.lsn, lsn, sizeof lsn), entry->row,
              entry->kind == ENTRY_BEGIN ? recovery->cause : entry->text);
}

/* Who serves clients now? The balancers ask for it again when all controllers were restarted and cannot agree
 * yet (api/balancer.c). */
static bool moves_clients(enum entry_kind kind)
{
    return kind == ENTRY_SPEC || kind == ENTRY_ADOPT || kind == ENTRY_PROVEN || kind == ENTRY_DUTY ||
           kind == ENTRY_FENCE || kind == ENTRY_FORGET;
}

void machine_keep(struct clusters *clusters)
{
    enum { POSTPONED_MS = 1000 };
    bool is_any_recovering = false;
    for (unsigned i = 0; clusters->unkept_since_ms != 0 && i < clusters->n_cores; i++) {
        is_any_recovering |= record_is_recovering(&clusters->cores[i]->record);
    }
    if (clusters->unkept_since_ms != 0 &&
        (!is_any_recovering || clock_now_ms() - clusters->unkept_since_ms >= POSTPONED_MS)) {
        clusters->unkept_since_ms = 0;
        raftlog_keep(clusters->membership->raftlog);
    }
}

/* Skipping what a newer release wrote would let this controller's state drift from that of the others. */
static void halt(struct clusters *clusters, const char *event, uint64_t index, struct error *why)
{
    log_error(
        event,
        "index=%llu message=\"%s\" msg=\"the Raft log was written by a newer release of pgregent: upgrade this controller; its data_dir is intact\"",
        (unsigned long long)index, why->message);
    (void)error_wrap(why, "upgrade this controller");
    clusters->is_outdated = true;
    raftlog_halt(clusters->membership->raftlog, why);
}

static void set_format(struct clusters *clusters, uint32_t format)
{
    clusters->format = format;
    raftlog_set_format(clusters->membership->raftlog, format);
}

/* Give @core the record that @derive makes of its format 1 state. @entry led to that state, or is NULL. */
static void replace_record(struct clusters *clusters, struct core *core, const struct entry *entry,
                           void (*derive)(const struct format1 *state, struct record *ret_record))
{
    struct record *record = allocate(sizeof *record);
    derive(clusters_format1(core), record);
    clusters_feed(clusters, core, &(struct event){.kind = EVENT_CONVERTED, .record = record, .entry = entry});
    free(record);
}

static int apply_format(struct clusters *clusters, const json_t *json, struct error *err)
{
    uint32_t format;
    int rv = formats_read_entry(json, &format, err);
    if (rv != ERR_OK || format == 1 || format <= clusters->format) {
        return rv;
    }
    for (unsigned i = 0; is_format1(clusters) && i < clusters->n_cores; i++) {
        if (clusters->cores[i]->record.version > 0) { /* Else only its numbers are kept. */
            replace_record(clusters, clusters->cores[i], NULL, migration_convert);
        }
    }
    log_info("format.raised",
             "format=%u msg=\"the group now uses format %u; releases without it can no longer join\"", format,
             format);
    set_format(clusters, format);
    /* With the snapshot, an older release refuses this directory as soon as it starts. */
    raftlog_keep(clusters->membership->raftlog);
    clusters_tell_members(clusters);
    (void)FAILPOINT("applied.format");
    return ERR_OK;
}

/* All that is kept of a cluster that was let go are its last epoch, for hooks refuse those that are over, and the number of
 * its last rule, which a clone that ends late still writes. Its servers no longer have them: they have lost our stamp. */
static void keep_numbers(struct clusters *clusters, struct core *former)
{
    struct core *core = clusters_new_core(former->cluster);
    core->record.epoch = former->record.epoch;
    core->record.rule_number = former->record.rule_number;
    if (is_format1(clusters)) {
        format1_keep_numbers(clusters_format1(core), core->record.epoch, core->record.rule_number);
    }
    clusters_drop(clusters, former);
    clusters_take_in(clusters, core);
}

/* @entry is @json. At format 1 it only says what to log and to watch. */
static void apply_entry(struct clusters *clusters, uint64_t index, const json_t *json,
                        const struct entry *entry)
{
    struct core *core = clusters_find(clusters, entry->cluster);
    if (core == NULL && entry->kind == ENTRY_SPEC) {
        core = clusters_add(clusters, entry->cluster);
    }
    if (core == NULL) {
        return;
    }
    uint64_t version = core->record.version;
    const struct feed_mark before = feed_mark(&core->record);
    if (!is_format1(clusters)) {
        clusters_feed(clusters, core, &(struct event){.kind = EVENT_APPLIED, .entry = entry});
    } else if (format1_apply(clusters_format1(core), json)) {
        replace_record(clusters, core, entry, migration_view);
    }
    if (core->record.version == version) {
        /* Decided on a state that was not: passed over, by every controller alike. But nobody decides on what has yet to be,
         * so the others had more than this one has. A batch counts on its own earlier parts. */
        if (entry->version > version && entry->part <= 1) {
            log_error(
                "record.incomplete",
                "cluster=%s index=%llu version=%llu decided_on=%llu msg=\"this controller's cluster state is missing entries, which is a bug: remove the controller, empty its data_dir and add it again\"",
                core->cluster, (unsigned long long)index, (unsigned long long)version,
                (unsigned long long)entry->version);
        }
        return;
    }
    log_entry(core, entry);
    feed_add(clusters->feed, index, entry, &before, &core->record, core->leads);
    if (core->leads) {
        char name[64];
        (void)snprintf(name, sizeof name, "applied.%s", entry_names[entry->kind]);
        (void)FAILPOINT(name);
    }
    if (moves_clients(entry->kind) && clusters->membership->raftlog != NULL &&
        clusters->unkept_since_ms == 0) {
        clusters->unkept_since_ms = clock_now_ms();
    }
    machine_keep(clusters);
    if (core->record.forgotten) {
        keep_numbers(clusters, core);
    } else if (entry->kind == ENTRY_SPEC || entry->kind == ENTRY_CLOSED || entry->kind == ENTRY_PROVEN) {
        clusters_watch_nodes(clusters, core); /* These change who belongs to the cluster. */
    }
}

static int read_entry(const struct clusters *clusters, const json_t *json, struct entry *ret_entry,
                      struct error *err)
{
    if (!is_format1(clusters)) {
        return formats_decode(&entry_schema, json, ret_entry, err);
    }
    int rv = formats_check(&format1_entry_schema, json, err);
    return rv == ERR_OK ? fields_decode(&entry_schema, json, ret_entry, err) : rv;
}

void machine_apply(struct clusters *clusters, uint64_t index, const void *bytes, size_t length)
{
    static struct entry entry; /* Large; one loop, and nothing below applies another. */
    struct error err;
    json_t *json = json_loadb(bytes, length, JSON_REJECT_DUPLICATES, NULL);
    int rv;
    if (formats_is_entry(json)) {
        rv = apply_format(clusters, json, &err);
    } else if (memos_is_entry(json)) {
        rv = memos_apply(clusters, json, &err);
    } else if (revocations_is_entry(json)) {
        rv = revocations_apply(clusters, json, &err);
    } else {
        rv = read_entry(clusters, json, &entry, &err);
        if (rv == ERR_OK) {
            apply_entry(clusters, index, json, &entry);
        }
    }
    if (rv != ERR_OK) {
        halt(clusters, "entry.unreadable", index, &err);
    }
    json_decref(json);
}

void *machine_snapshot(struct clusters *clusters, size_t *ret_length)
{
    json_t *all = json_object();
    for (unsigned i = 0; i < clusters->n_cores; i++) {
        struct core *core = clusters->cores[i];
        if (core->record.version > 0 || core->record.epoch > 0) {
            /* An older member may receive this snapshot, so newer members of the record are left out. */
            (void)json_object_set_new(
                all, core->cluster,
                is_format1(clusters) ? format1_snapshot(clusters_format1(core))
                                     : fields_encode_as(&record_schema, &core->record, clusters->format));
        }
    }
    if (clusters->format > 1) {
        (void)json_object_set_new(all, FORMATS_SNAPSHOT_KEY, json_integer(clusters->format));
    }
    if (json_object_size(clusters->memos) > 0) {
        (void)json_object_set(all, MEMOS_SNAPSHOT_KEY, clusters->memos);
    }
    if (json_object_size(revoked_list()) > 0) {
        (void)json_object_set(all, REVOCATIONS_SNAPSHOT_KEY, revoked_list());
    }
    char *text = json_dumps(all, JSON_COMPACT);
    json_decref(all);
    if (text == NULL) {
        abort();
    }
    *ret_length = strlen(text);
    return text;
}

/* Check the whole snapshot before it replaces anything. Takes the format's mark out of @all. */
static int check_snapshot(json_t *all, uint32_t *ret_format, struct error *err)
{
    if (!json_is_object(all)) {
        return error_set(err, ERR_INVALID, "the snapshot is not a JSON object");
    }
    const json_t *mark = json_object_get(all, FORMATS_SNAPSHOT_KEY);
    int rv = mark == NULL ? ERR_OK : formats_read_mark(mark, ret_format, err);
    (void)json_object_del(all, FORMATS_SNAPSHOT_KEY);
    const struct schema *schema = *ret_format < FORMAT_OF_CORE ? &format1_record_schema : &record_schema;
    const char *name;
    json_t *json;
    json_object_foreach(all, name, json)
    {
        if (strcmp(name, REVOCATIONS_SNAPSHOT_KEY) == 0) {
            rv = rv != ERR_OK || revoked_is_list(json)
                     ? rv
                     : error_set(err, ERR_REFUSED, "this release does not know the form of the revocations");
        } else if (rv == ERR_OK && formats_check(schema, json, err) != ERR_OK) {
            rv = error_wrap(err, "cluster %s", name);
        }
    }
    return rv;
}

void machine_restore(struct clusters *clusters, uint64_t index, const void *bytes, size_t length)
{
    struct error err = {0};
    uint32_t format = 0;
    json_t *all = json_loadb(bytes, length, 0, NULL);
    json_t *memos = json_incref(json_object_get(all, MEMOS_SNAPSHOT_KEY));
    (void)json_object_del(all, MEMOS_SNAPSHOT_KEY);
    if (check_snapshot(all, &format, &err) != ERR_OK) {
        halt(clusters, "snapshot.unreadable", index, &err);
        json_decref(memos);
        json_decref(all);
        return;
    }
    clusters_drop_all(clusters);
    clusters->memos = memos;
    (void)revoked_replace(json_object_get(all, REVOCATIONS_SNAPSHOT_KEY));
    (void)json_object_del(all, REVOCATIONS_SNAPSHOT_KEY);
    if (format > clusters->format) {
        set_format(clusters, format);
    }
    const char *name;
    json_t *json;
    json_object_foreach(all, name, json)
    {
        struct core *core = clusters_new_core(name);
        if (format < FORMAT_OF_CORE) {
            (void)format1_restore(clusters_format1(core), json, NULL);
            migration_view(clusters_format1(core), &core->record);
        } else {
            (void)fields_decode(&record_schema, json, &core->record, NULL);
        }
        clusters_take_in(clusters, core);
        if (core->record.version > 0) { /* Else it was let go. */
            clusters_watch_nodes(clusters, core);
        }
    }
    json_decref(all);
    feed_restore(clusters->feed, index);
}
