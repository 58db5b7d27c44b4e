/* replay JOURNAL… — go through what pgregentd --journal wrote, and compare what the core commands now with
 * what it commanded then, byte for byte. A difference is hidden state in the core, or a change of its
 * decisions. A journal may still be written to. Exit code 1 where there is a difference, or no journal. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "controller/core/schema.h"
#include "controller/service/daemon/journal.h"

enum { CLUSTERS = 32 };

static struct core *cores[CLUSTERS];

static struct core *core_of(const char *cluster, bool anew)
{
    for (unsigned i = 0; i < CLUSTERS; i++) {
        if (cores[i] == NULL) {
            cores[i] = calloc(1, sizeof *cores[i]);
            anew = true;
        }
        if (cores[i]->cluster[0] == '\0' || strcmp(cores[i]->cluster, cluster) == 0) {
            if (anew || cores[i]->cluster[0] == '\0') {
                core_init(cores[i], cluster);
            }
            return cores[i];
        }
    }
    (void)fprintf(stderr, "more than %d clusters\n", CLUSTERS);
    exit(2);
}

/* They are the last member of their line, @text. */
static int compare(const struct commands *commands, const char *text, struct error *err)
{
    static const char key[] = ",\"commands\":";
    const char *then = strstr(text, key);
    if (then == NULL) {
        return error_set(err, ERR_INVALID, "the event has no commands");
    }
    then += strlen(key);
    json_t *json = journal_write_commands(commands);
    char *now = json_dumps(json, JSON_COMPACT);
    bool same = strncmp(then, now, strlen(now)) == 0 && strcmp(then + strlen(now), "}\n") == 0;
    if (!same) {
        (void)printf("then %.*s\nnow  %s\n", (int)(strlen(then) - strlen("}\n")), then, now);
    }
    free(now);
    json_decref(json);
    return same ? ERR_OK : error_set(err, ERR_INVALID, "the core commands something else");
}

/* @line is what @text says. @follows_gap: the one before it was cut off, as the last one of a process may be. */
static int replay_line(const json_t *line, const char *text, bool follows_gap, struct error *err)
{
    static struct journal_event event;
    static struct commands commands;
    const char *cluster = json_string_value(json_object_get(line, "cluster"));
    const json_t *record = json_object_get(line, "record");
    if (cluster == NULL) {
        return error_set(err, ERR_INVALID, "this is no line of a journal");
    }
    struct core *core = core_of(cluster, record != NULL);
    if (record != NULL) { /* From a snapshot: the story begins here. */
        return fields_decode(&record_schema, record, &core->record, err);
    }
    if (follows_gap) {
        return error_set(err, ERR_INVALID, "the line before this one is damaged");
    }
    (void)memset(&event.event, 0, sizeof event.event);
    int rv = journal_read_event(json_object_get(line, "event"), &event, err);
    if (rv != ERR_OK) {
        return rv;
    }
    core_step(core, &event.event, (uint64_t)json_integer_value(json_object_get(line, "now_ms")), &commands);
    return compare(&commands, text, err);
}

static bool replay(const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        (void)printf("%s: %s\n", path, strerror(errno));
        return false;
    }
    for (unsigned i = 0; i < CLUSTERS; i++) {
        free(cores[i]);
        cores[i] = NULL;
    }
    struct error err;
    char *text = NULL;
    size_t size = 0;
    unsigned long number = 0, events = 0;
    bool follows_gap = false;
    int rv = ERR_OK;
    for (ssize_t length;
         rv == ERR_OK && (length = getline(&text, &size, file)) > 0 && text[length - 1] == '\n';) {
        json_t *line = json_loadb(text, (size_t)length, 0, NULL);
        rv = line == NULL ? ERR_OK : replay_line(line, text, follows_gap, &err);
        follows_gap = line == NULL;
        number++;
        events += json_object_get(line, "event") != NULL;
        json_decref(line);
    }
    free(text);
    (void)fclose(file);
    if (rv != ERR_OK) {
        (void)printf("%s:%lu: %s\n", path, number, err.message);
    } else if (events == 0) {
        (void)printf("%s: no events\n", path);
    } else {
        (void)printf("%s: %lu events, the same commands\n", path, events);
    }
    return rv == ERR_OK && events > 0;
}

int main(int argc, char **argv)
{
    int failed = argc < 2;
    for (int i = 1; i < argc; i++) {
        failed |= !replay(argv[i]);
    }
    return failed;
}
