/* Keeps the stored catalog to what the repository can restore. A survey sees names; only a restore finds out that a file
 * cannot be read. */
#include <string.h>

#include "base/json_each.h"
#include "controller/reconcilers/backups/internal.h"

enum { DAMAGE_MAX = 64, TIMELINE_DIGITS = 8 };

/* Returns false if it is known. */
static bool add(json_t *next, const char *list_name, const json_t *name)
{
    (void)json_object_update_missing_new(next, json_pack("{s:{}}", "damaged"));
    json_t *damaged = json_object_get(next, "damaged");
    (void)json_object_update_missing_new(damaged, json_pack("{s:[], s:[]}", "backups", "segments"));
    json_t *list = json_object_get(damaged, list_name);
    JSON_EACH (known, list) {
        if (json_equal(known, name)) {
            return false;
        }
    }
    if (json_array_size(list) >= DAMAGE_MAX) {
        (void)json_array_remove(list, 0);
    }
    return json_array_append_new(list, json_deep_copy(name)) == 0;
}

/* An agent of 0.4.0 does not tell where a backup's WAL begins. */
static bool needs_segment(const json_t *backup, const char *name)
{
    const char *first = json_text_at(backup, "first_segment");
    return strlen(first) != strlen(name) || strcmp(first + TIMELINE_DIGITS, name + TIMELINE_DIGITS) <= 0;
}

static void withdraw(json_t *next, bool counts_segments)
{
    json_t *catalog = json_object_get(next, "catalog");
    const json_t *damaged = json_object_get(next, "damaged");
    bool is_first = true, has_lost_first = false;
    JSON_EACH (backup, json_object_get(catalog, "backups")) {
        const bool was_usable = json_flag_at(backup, "usable");
        JSON_EACH (label,
                   json_object_get(damaged, "backups")) { /* A label begins with that of its full backup. */
            if (json_is_string(label) &&
                starts_with(json_text_at(backup, "label"), json_string_value(label))) {
                (void)json_object_update_new(backup,
                                             json_pack("{s:b, s:b}", "usable", false, "is_damaged", true));
            }
        }
        JSON_EACH (name, counts_segments && was_usable ? json_object_get(damaged, "segments") : NULL) {
            if (json_string_length(name) > TIMELINE_DIGITS &&
                needs_segment(backup, json_string_value(name))) {
                (void)json_object_set_new(backup, "usable", json_false());
                (void)json_object_set(catalog, "gap", name);
            }
        }
        const bool is_usable = json_flag_at(backup, "usable");
        has_lost_first |= is_first && was_usable && !is_usable;
        if (is_first && has_lost_first) {
            json_put_number(catalog, "from_ms", is_usable ? json_count_at(backup, "finished_ms") : 0);
        }
        is_first &= !is_usable;
    }
}

void schedule_note_damage(json_t *next, const json_t *damage)
{
    const json_t *label = json_object_get(damage, "backup"), *segment = json_object_get(damage, "segment");
    if (label != NULL ? add(next, "backups", label) : segment != NULL && add(next, "segments", segment)) {
        (void)json_object_set(next, "damage_serial", json_object_get(next, "serial"));
        (void)json_object_set_new(json_object_get(next, "proven"), "is_withdrawn", json_true());
        withdraw(next, segment != NULL);
        schedule_want(next, "survey");
    }
}

/* A survey lists only the newest backups, but the schedule needs the newest full one, and the one that was proven. */
static void keep_unlisted(const json_t *next, json_t *catalog)
{
    json_t *list = json_object_get(catalog, "backups");
    const uint64_t from_ms = json_count_at(catalog, "from_ms"),
                   listed_ms = json_count_at(json_array_get(list, 0), "finished_ms");
    size_t n = 0;
    JSON_EACH (backup, json_object_get(json_object_get(next, "catalog"), "backups")) {
        const uint64_t finished_ms = json_count_at(backup, "finished_ms");
        if (from_ms != 0 && from_ms <= finished_ms && finished_ms < listed_ms &&
            (backup == due_newest_backup(next, true) ||
             json_text_is(json_object_get(next, "proven"), "backup", json_text_at(backup, "label")))) {
            (void)json_array_insert(list, n++, backup);
        }
    }
}

void schedule_note_catalog(json_t *next, const json_t *result, uint64_t id)
{
    json_t *catalog = json_deep_copy(json_object_get(result, "catalog")),
           *damaged = json_object_get(catalog, "damaged");
    const bool is_outdated =
        json_count_at(next, "damage_serial") > id; /* The task was told of less damage. */
    if (is_outdated) {
        schedule_want(next, "survey");
    } else if (damaged != NULL) {
        (void)json_object_set(next, "damaged", damaged);
    }
    (void)json_object_del(catalog, "damaged");
    JSON_EACH (label, json_object_get(result, "missing")) {
        (void)add(next, "backups", label);
    }
    keep_unlisted(next, catalog);
    (void)json_object_set_new(next, "catalog", catalog);
    withdraw(next, is_outdated);
}
