#include "agent/trial.h"

#include <stdlib.h>
#include <string.h>

#include "agent/postmaster.h"
#include "base/clock.h"
#include "base/json_stream.h"

#define TRIAL_PATH(config) TEXT("%s/settings.json", (config)->state_dir)

enum { BOOT_ID_SIZE = 40 };

json_t *trial_load(const struct agent_config *config)
{
    json_t *trial = json_load_file(TRIAL_PATH(config), 0, NULL);
    if (!json_is_object(trial)) {
        json_decref(trial);
        return json_object();
    }
    return trial;
}

bool trial_save(const struct agent_config *config, const json_t *trial)
{
    char *text = json_dumps(trial, JSON_INDENT(1));
    bool is_saved = text != NULL && file_replace(TRIAL_PATH(config), text, true);
    free(text);
    return is_saved;
}

bool trial_has(const json_t *trial, const char *member)
{
    return json_object_get(trial, member) != NULL;
}

void trial_read_paths(const json_t *trial, struct declared_paths *ret_paths)
{
    for (enum declared_file file = 0; file < DECLARED_NR; file++) {
        (void)text_format(ret_paths->of[file], PATH_MAX, "%s",
                          json_text_at(json_object_get(trial, "paths"), declared_sections[file]));
    }
}

json_t *trial_settings(const json_t *trial)
{
    json_t *settings = json_deep_copy(json_object_get(json_object_get(trial, "current"), "settings"));
    (void)json_object_update(json_object_get(settings, "parameters"), json_object_get(trial, "held"));
    return settings;
}

uint64_t trial_version(const struct agent_config *config, const json_t *trial)
{
    struct declared_paths paths = {0};
    char path[PATH_MAX];
    uint64_t version = json_count_at(json_object_get(trial, "current"), "version");
    if (version == 0 || trial_has(trial, "writing")) {
        return version;
    }
    json_t *settings = trial_settings(trial);
    trial_read_paths(trial, &paths);
    bool is_intact = strcmp(paths.of[DECLARED_CONFIG], declared_find_config(config, path)) == 0 &&
                     declared_is_written(&paths, settings);
    json_decref(settings);
    return is_intact ? version : 0;
}

bool trial_is_guarded(const json_t *trial)
{
    return strcmp(json_text_at(json_object_get(trial, "edits"), "state"), "guarded") == 0;
}

bool trial_awaits_start(const json_t *trial)
{
    return trial_has(trial, "proven") || trial_has(trial, "pending") || trial_has(trial, "confirm_by") ||
           trial_has(trial, "held_for_start") || trial_has(trial, "spared") || trial_is_guarded(trial);
}

char *trial_name_postmaster(const char *data, char ret_name[POSTMASTER_NAME_SIZE])
{
    struct postmaster postmaster;
    char text[PATH_MAX];
    const char *line = strchr(file_head(TEXT("%s/postmaster.pid", data), text, sizeof text), '\n');
    line = line == NULL ? NULL : strchr(line + 1, '\n'); /* The third has the time of the start. */
    *ret_name = '\0';
    if (line != NULL && postmaster_read(data, &postmaster) && strcmp(postmaster.status, "ready") == 0) {
        (void)text_format(ret_name, POSTMASTER_NAME_SIZE, "%d@%lld", postmaster.pid, strtoll(line, NULL, 10));
    }
    return ret_name;
}

/* --- Moments */

static const char *read_boot_id(char ret_id[BOOT_ID_SIZE])
{
    return file_head("/proc/sys/kernel/random/boot_id", ret_id, BOOT_ID_SIZE);
}

json_t *moment_in(uint64_t ms)
{
    char id[BOOT_ID_SIZE];
    return json_pack("{s:s, s:I}", "boot", read_boot_id(id), "ms",
                     (json_int_t)clock_now_ms() + (json_int_t)ms);
}

uint64_t moment_ms(const json_t *moment)
{
    char id[BOOT_ID_SIZE];
    return strcmp(json_text_at(moment, "boot"), read_boot_id(id)) == 0 ? json_count_at(moment, "ms") : 0;
}

bool moment_has_passed(const json_t *moment)
{
    return moment != NULL && clock_now_ms() >= moment_ms(moment);
}

/* --- For controllers */

static json_t *describe(const struct agent_config *config, const json_t *trial)
{
    static const char *const shown[] = {"pending", "failed", "cause", "reason", "held", "edits"};
    bool is_confirmed = !trial_has(trial, "confirm_by"), is_proven = !trial_has(trial, "proven");
    const char *good = !is_proven ? "proven" : is_confirmed ? "current" : "previous";
    const char *state = trial_has(trial, "cause")                   ? "rolled_back"
                        : !is_confirmed                             ? "trial"
                        : !is_proven || trial_has(trial, "pending") ? "pending_restart"
                                                                    : "good";
    json_t *status =
        json_pack("{s:I, s:I, s:s, s:[], s:b}", "version", (json_int_t)trial_version(config, trial), "good",
                  (json_int_t)json_count_at(json_object_get(trial, good), "version"), "state", state,
                  "pending", "knows_roles", true);
    for (size_t i = 0; i < sizeof shown / sizeof shown[0]; i++) {
        (void)json_object_set_new(status, shown[i], json_deep_copy(json_object_get(trial, shown[i])));
    }
    (void)json_object_del(json_object_get(status, "edits"), "until");
    return status;
}

json_t *trial_describe(const struct agent_config *config)
{
    json_t *trial = trial_load(config), *status = describe(config, trial), *again = trial_load(config);
    if (!json_equal(trial, again)) { /* A worker has begun to change the files meanwhile. */
        json_decref(status);
        status = describe(config, again);
    }
    json_decref(trial);
    json_decref(again);
    return status;
}
