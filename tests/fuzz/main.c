#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controller/core/format1/format1.h"
#include "controller/core/schema.h"
#include "tests/fuzz/fuzz.h"

/* With libFuzzer one target, named by PGREGENT_FUZZ, gets what that makes up. Without it: fuzz_corpus
 * DIRECTORY gives each its own inputs from there. */

static const struct schema any_json = {0};

static const struct target {
    const char *name;
    void (*run)(const uint8_t *bytes, size_t length);
    const struct schema *lines; /* Where each line is JSON. */
} targets[] = {
    {"message", fuzz_message, NULL},
    {"log", fuzz_log, NULL},
    {"vote", fuzz_vote, NULL},
    {"group", fuzz_group, NULL},
    {"json", fuzz_json, &fuzz_json_schema},
    {"apply", fuzz_apply, &entry_schema},
    {"format1", fuzz_format1, &format1_entry_schema},
    {"config", fuzz_config, NULL},
    {"spec", fuzz_spec, NULL},
    {"declaration", fuzz_declaration, NULL},
    {"words", fuzz_words, NULL},
    {"api", fuzz_api, NULL},
    {"conninfo", fuzz_conninfo, NULL},
    {"passfile", fuzz_passfile, NULL},
    {"agent", fuzz_agent, NULL},
    {"setup", fuzz_setup, NULL},
    {"repository", fuzz_repository, NULL},
    {"pgbackrest", fuzz_pgbackrest, NULL},
    {"catalog", fuzz_catalog, NULL},
    {"wal-scan", fuzz_wal_scan, NULL},
    {"drift", fuzz_drift, NULL},
    {"timestamp", fuzz_timestamp, NULL},
    {"wal-tail", fuzz_wal_tail, NULL},
    {"probe", fuzz_probe, NULL},
    {"peers", fuzz_peers, &fuzz_peers_schema},
    {"hello", fuzz_hello, NULL},
    {"answers", fuzz_answers, NULL},
    {"cli", fuzz_cli, &any_json},
};
enum { TARGETS = sizeof targets / sizeof *targets };

#ifdef PGREGENT_LIBFUZZER

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);
size_t LLVMFuzzerCustomMutator(uint8_t *bytes, size_t length, size_t room, unsigned seed);
size_t LLVMFuzzerMutate(uint8_t *bytes, size_t length, size_t room); /* Its own way. */

static const struct target *chosen(void)
{
    const char *name = getenv("PGREGENT_FUZZ");
    for (unsigned i = 0; name != NULL && i < TARGETS; i++) {
        if (strcmp(targets[i].name, name) == 0) {
            return &targets[i];
        }
    }
    (void)fprintf(stderr, "PGREGENT_FUZZ names no target\n");
    exit(2);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
    chosen()->run(bytes, length);
    return 0;
}

size_t LLVMFuzzerCustomMutator(uint8_t *bytes, size_t length, size_t room, unsigned seed)
{
    if (chosen()->lines == NULL || seed % 8 == 0) {
        return LLVMFuzzerMutate(bytes, length, room);
    }
    srandom(seed);
    return mutate_lines(chosen()->lines, bytes, length, room);
}

#else

static void run_file(const struct target *target, const char *path)
{
    static uint8_t bytes[1 << 20];
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        perror(path);
        exit(1);
    }
    size_t length = fread(bytes, 1, sizeof bytes, file);
    (void)fclose(file);
    /* On the heap and no longer than it is, so that reading past its end is seen. */
    uint8_t *exact = malloc(length > 0 ? length : 1);
    if (exact != NULL) {
        (void)memcpy(exact, bytes, length);
        target->run(exact, length);
    }
    free(exact);
}

int main(int argc, char **argv)
{
    for (unsigned i = 0; argc == 2 && i < TARGETS; i++) {
        char path[1024];
        (void)snprintf(path, sizeof path, "%s/%s", argv[1], targets[i].name);
        struct dirent **files;
        int n = scandir(path, &files, NULL, alphasort), run = 0;
        for (int f = 0; f < n; f++) {
            if (files[f]->d_name[0] != '.') {
                (void)snprintf(path, sizeof path, "%s/%s/%s", argv[1], targets[i].name, files[f]->d_name);
                run_file(&targets[i], path);
                run++;
            }
            free(files[f]);
        }
        if (n >= 0) {
            free(files);
        }
        (void)printf("%s - %s: %d inputs\n", run > 0 ? "ok" : "not ok", targets[i].name, run);
        if (run == 0) {
            return 1;
        }
    }
    return argc == 2 ? 0 : 2;
}

#endif
