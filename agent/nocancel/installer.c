#include "agent/nocancel/installer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/asker.h"
#include "agent/declared.h"
#include "agent/health/health.h"
#include "agent/lock.h"
#include "agent/settings.h"
#include "base/block.h"
#include "base/clock.h"
#include "base/memory.h"
#include "cluster/nocancel.h"

enum { TIMEOUT_MS = 5000, RETRY_MS = 10000, LIBRARY_SIZE_MAX = 1 << 20 };

#define IS_BASE_SQL IS_PRELOAD_SQL " AND sourcefile !~ '/" AUTO_CONF "$'"
// clang-format off
static const char question[] =
    "SELECT bool_or(applied), " NOCANCEL_ENABLED_SQL ", current_setting('config_file'),"
    LAST_SETTING_SQL("setting", IS_BASE_SQL " AND NOT " IS_NOCANCEL_FILE_SQL) ","
    LAST_SETTING_SQL(IS_NOCANCEL_FILE_SQL, IS_BASE_SQL) ", current_setting('server_version_num')::int / 10000,"
    " current_setting('" NOCANCEL_SINCE "', true)"
    " FROM pg_catalog.pg_file_settings";
// clang-format on
enum column { IS_VALID, IS_ENABLED, CONFIG_FILE, OTHER_LIBRARIES, IS_LAST, MAJOR, SINCE };

static struct {
    const struct agent_config *config;
    struct asker asker;
    bool is_busy, has_looked;
    char mark[128]; /* What the last round has seen of the server and the copy. */
    uint64_t retry_ms;
    /* Of a round: */
    char config_file[PATH_MAX], others[SETTING_VALUE_SIZE], tried[PATH_MAX], sql[2 * PATH_MAX];
    char since[32]; /* As the server has read it. */
    bool is_last;   /* No line outside postgresql.auto.conf overrides ours. */
} installer;

#define UNTRIED          ".untried"
#define STATE_PATH(name) TEXT("%s/" name, installer.config->state_dir)

static void finish(const PGresult *result, const struct error *err)
{
    (void)result;
    installer.retry_ms = err != NULL ? clock_now_ms() + RETRY_MS : installer.retry_ms;
    asker_hang_up(&installer.asker);
    installer.is_busy = false;
}

/* --- The configuration */

static bool has_text(const char *path, const char *text)
{
    char *old = file_load(path);
    const bool has = strcmp(old != NULL ? old : "", text) == 0;
    free(old);
    return has;
}

/* postgresql.conf with the block at its end, or without it. The caller frees it. NULL: it cannot be read. */
static char *move_block(bool is_wanted, bool may_stay)
{
    char *old = file_load(installer.config_file), *text = NULL;
    size_t length;
    const struct block block = block_find(old != NULL ? old : "", NOCANCEL_BLOCK);
    if (old == NULL || (is_wanted && may_stay && block.end != NULL)) {
        return old;
    }
    if (block.end != NULL) {
        (void)memmove(old + (block.begin - old), block.after, strlen(block.after) + 1);
    }
    FILE *out = string_open(&text, &length);
    (void)fputs(old, out);
    if (is_wanted) {
        (void)fprintf(out, "%s# BEGIN pgregent " NOCANCEL_BLOCK "\n",
                      *old == '\0' || ends_with(old, "\n") ? "" : "\n");
        setting_write(out, "include_if_exists", STATE_PATH(NOCANCEL_FILE));
        (void)fputs("# END pgregent " NOCANCEL_BLOCK "\n", out);
    }
    (void)fclose(out);
    free(old);
    return text;
}

/* Ends the round. With @settings "", nothing is left but the copy: open sessions need it for their parallel workers. */
static void configure(const char *settings, const char *since, bool may_stay, const char *news)
{
    const char *path = STATE_PATH(NOCANCEL_FILE);
    char *config = move_block(*settings != '\0', may_stay);
    if (config != NULL && has_text(path, settings) && has_text(installer.config_file, config) &&
        strcmp(since, installer.since) == 0) {
        finish(NULL, NULL);
    } else if (config != NULL && declared_replace(installer.config_file, config) &&
               (*settings != '\0' ? file_replace(path, settings, true) : tree_remove(path))) {
        log_info("nocancel.changed", "msg=\"%s\"", news);
        asker_ask_local(&installer.asker, installer.config, "postgres", "SELECT pg_reload_conf()", finish);
    } else {
        log_warning("nocancel.failed",
                    "reason_code=file_access_failed message=\"%s\" msg=\"could not change %s or %s\"",
                    strerror(errno), installer.config_file, path);
        finish(NULL, &(struct error){.code = ERR_IO});
    }
    free(config);
}

static void give_up(const char *why)
{
    char *settings;
    size_t length;
    FILE *out = string_open(&settings, &length);
    setting_write(out, NOCANCEL_FAILURE, why);
    (void)fclose(out);
    installer.retry_ms = clock_now_ms() + RETRY_MS;
    configure(settings, "", true, TEXT("new sessions do not load " NOCANCEL_NAME ": %s", why));
    free(settings);
}

/* It comes first, so that the other libraries' work at a commit can still be cancelled. */
static void preload(void)
{
    char since[SETTING_VALUE_SIZE], *settings;
    size_t length;
    if (*settings_find(STATE_PATH(NOCANCEL_FILE), NOCANCEL_SINCE, since) == '\0' || !installer.is_last) {
        (void)text_format(since, sizeof since, "%.3f", (double)clock_wall_ms() / 1000);
    }
    FILE *out = string_open(&settings, &length);
    (void)fputs("# pgregent overwrites this file. It adds your session_preload_libraries by itself.\n", out);
    setting_write(out, "session_preload_libraries",
                  TEXT("\"%s\"%s%s", STATE_PATH(NOCANCEL_LIBRARY), *installer.others != '\0' ? ", " : "",
                       installer.others));
    setting_write(out, NOCANCEL_SINCE, since);
    (void)fclose(out);
    configure(settings, since, installer.is_last, "new sessions load " NOCANCEL_NAME);
    free(settings);
}

/* --- The copy */

/* Sets @tried: to a new file if the package has another library than the copy. False: see errno. */
static bool choose_copy(void)
{
    char path[PATH_MAX], *packaged = allocate(LIBRARY_SIZE_MAX), *copy = allocate(LIBRARY_SIZE_MAX);
    const long size =
        file_read_at(path_of_private_file(NOCANCEL_LIBRARY, path), 0, packaged, LIBRARY_SIZE_MAX);
    const bool is_new =
        size > 0 && (file_read_at(STATE_PATH(NOCANCEL_LIBRARY), 0, copy, LIBRARY_SIZE_MAX) != size ||
                     memcmp(copy, packaged, (size_t)size) != 0);
    (void)text_format(installer.tried, PATH_MAX, "%s%s", STATE_PATH(NOCANCEL_LIBRARY), is_new ? UNTRIED : "");
    const bool is_there = !is_new || file_replace_bytes(installer.tried, packaged, (size_t)size);
    free(packaged);
    free(copy);
    return is_there;
}

static void try_library(void);

/* If a new library does not load, the old copy may still do. */
static void on_loaded(const PGresult *result, const struct error *err)
{
    if (err != NULL && (err->code != ERR_REJECTED || starts_with(err->sqlstate, "57"))) {
        finish(result, err);
    } else if (err != NULL && ends_with(installer.tried, UNTRIED) &&
               path_exists(STATE_PATH(NOCANCEL_LIBRARY))) {
        installer.tried[strlen(installer.tried) - strlen(UNTRIED)] = '\0';
        try_library();
    } else if (err != NULL) {
        give_up(err->message);
    } else if (rename(installer.tried, STATE_PATH(NOCANCEL_LIBRARY)) != 0) {
        give_up(TEXT("could not rename %s: %s", installer.tried, strerror(errno)));
    } else {
        preload();
    }
}

static void try_library(void)
{
    char literal[2 * PATH_MAX - 16];
    (void)pg_literal_format(installer.tried, literal, sizeof literal);
    (void)text_format(installer.sql, sizeof installer.sql, "LOAD %s", literal);
    asker_ask_local(&installer.asker, installer.config, "postgres", installer.sql, on_loaded);
}

static void on_settings(const PGresult *result, const struct error *err)
{
    installer.has_looked |= err == NULL || err->code != ERR_NOT_LISTENING;
    if (err != NULL || *PQgetvalue(result, 0, IS_VALID) != 't') {
        finish(result, &(struct error){.code = ERR_INVALID});
        return;
    }
    const long major = strtol(PQgetvalue(result, 0, MAJOR), NULL, 10);
    (void)text_format(installer.config_file, PATH_MAX, "%s", PQgetvalue(result, 0, CONFIG_FILE));
    (void)text_format(installer.others, SETTING_VALUE_SIZE, "%s", PQgetvalue(result, 0, OTHER_LIBRARIES));
    (void)text_format(installer.since, sizeof installer.since, "%s", PQgetvalue(result, 0, SINCE));
    installer.is_last = *PQgetvalue(result, 0, IS_LAST) == 't';
    if (*PQgetvalue(result, 0, IS_ENABLED) != 't') {
        configure("", "", false, "new sessions do not load " NOCANCEL_NAME ", because it is not enabled");
    } else if (major < NOCANCEL_MAJOR_FIRST || major > NOCANCEL_MAJOR_LAST) {
        give_up(TEXT("it does not support PostgreSQL %ld", major));
    } else if (!choose_copy()) {
        give_up(TEXT("could not write %s: %s", installer.tried, strerror(errno)));
    } else {
        try_library();
    }
}

void nocancel_tick(const struct agent *agent)
{
    const struct sample *local = &health_routing()->local;
    struct stat copy = {0};
    installer.config = &agent->config;
    const bool is_in_use = path_exists(STATE_PATH(NOCANCEL_FILE));
    if (is_in_use && !health_is_watching()) {
        health_take_sample();
    }
    /* An agent that takes no samples looks once. */
    if (installer.is_busy ||
        !(is_in_use || local->wants_nocancel || !(health_is_watching() || installer.has_looked))) {
        return;
    }
    (void)stat(STATE_PATH(NOCANCEL_LIBRARY), &copy);
    const char *mark = TEXT("%" PRIu64 " %d %lld.%ld", local->reloaded_us, is_in_use,
                            (long long)copy.st_ctim.tv_sec, copy.st_ctim.tv_nsec);
    const bool is_due = strcmp(mark, installer.mark) != 0 ||
                        (installer.retry_ms != 0 && clock_now_ms() >= installer.retry_ms);
    /* A worker may be changing postgresql.conf. */
    if (is_due && lock_holder(agent->config.state_dir) == 0) {
        (void)text_format(installer.mark, sizeof installer.mark, "%s", mark);
        installer.retry_ms = 0;
        installer.is_busy = true;
        installer.asker =
            (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS, .loads_no_library = true};
        asker_ask_local(&installer.asker, &agent->config, "postgres", question, on_settings);
    }
}
