#define _GNU_SOURCE
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "controller/core/schema.h"
#include "health/probe.h"
#include "health/storage.h"
#include "tests/fuzz/fuzz.h"

enum { ROWS_MAX = 32, COLUMNS_MAX = 40 };

PGresult *make_result(char *text)
{
    PGresult *result = PQmakeEmptyPGresult(NULL, PGRES_TUPLES_OK);
    PGresAttDesc columns[COLUMNS_MAX] = {0};
    char name[] = "column", *line;
    int n_columns = 1;
    for (const char *c = text; *c != '\0' && *c != '\n' && n_columns < COLUMNS_MAX; c++) {
        n_columns += *c == '\t';
    }
    for (int i = 0; i < n_columns; i++) {
        columns[i].name = name;
    }
    assert(result != NULL && PQsetResultAttrs(result, n_columns, columns) != 0);
    for (int row = 0; row < ROWS_MAX && (line = strsep(&text, "\n")) != NULL; row++) {
        for (int column = 0; column < n_columns; column++) {
            char *value = strsep(&line, "\t");
            bool null = value == NULL || strcmp(value, "\\N") == 0;
            assert(PQsetvalue(result, row, column, value, null ? -1 : (int)strlen(value)) != 0);
        }
    }
    return result;
}

void fuzz_probe(const uint8_t *bytes, size_t length)
{
    char *text = calloc(1, length + 1), sql[PROBE_SQL_SIZE];
    assert(text != NULL);
    (void)memcpy(text, bytes, length);
    PGresult *result = make_result(text);
    struct probe_memory memory = {0};
    for (unsigned times = 0; times < 2; times++) { /* It remembers. */
        struct observation observation = {0}, again;
        if (probe_read(&memory, result, &observation) == ERR_OK) {
            struct error err = {0};
            char *told = fields_to_text(&observation_schema, &observation);
            assert(told != NULL && observation.n_senders <= SENDERS_MAX);
            assert(fields_from_text(&observation_schema, told, strlen(told), &again, &err) == ERR_OK);
            free(told);
        }
        probe_format(&memory, 1000, sql, sizeof sql);
        (void)probe_read_pulse(&memory, result, &observation);
    }
    struct storage_round round = {0};
    storage_begin(&round, 0);
    do { /* It ends, although the answer is always the same. */
        storage_format(&round, sql, sizeof sql);
    } while (storage_read(&round, result, NULL, 0) == STORAGE_CONTINUES);
    PQclear(result);
    free(text);
}
