/* Columns as wide as their widest cell, and the members of answers that fill them. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"

enum { COLUMNS_MAX = 12 };

struct cell {
    char *text;
    size_t width;
    enum color color;
};

struct table {
    unsigned n_columns;
    size_t widths[COLUMNS_MAX];
    size_t n_cells;
    struct cell *cells; /* Row after row; the first one is the headings. */
};

static void add_cell(struct table *table, const char *text, size_t length)
{
    size_t *width = &table->widths[table->n_cells % table->n_columns], size;
    struct cell *larger = realloc(table->cells, (table->n_cells + 1) * sizeof *larger), cell = {0};
    char *raw = strndup(text, length);
    FILE *escaped = open_memstream(&cell.text, &size);
    if (larger == NULL || raw == NULL || escaped == NULL) {
        abort();
    }
    put_escaped(escaped, raw, false);
    free(raw);
    if (fclose(escaped) != 0) {
        abort();
    }
    for (size_t i = 0; i < size; i++) {
        cell.width += (cell.text[i] & 0xc0) != 0x80; /* Characters, not bytes. */
    }
    table->cells = larger;
    table->cells[table->n_cells++] = cell;
    *width = cell.width > *width ? cell.width : *width;
}

void table_color(struct table *table, enum color color)
{
    table->cells[table->n_cells - 1].color = color;
}

struct table *table_new(const char *headings)
{
    struct table *table = calloc(1, sizeof *table);
    if (table == NULL) {
        abort();
    }
    table->n_columns = 1;
    for (const char *at = strchr(headings, ' '); at != NULL; at = strchr(at + 1, ' ')) {
        table->n_columns++;
    }
    for (const char *at = headings; *at != '\0'; at += strspn(at, " ")) {
        size_t length = strcspn(at, " ");
        add_cell(table, at, length);
        at += length;
    }
    return table;
}

void table_add(struct table *table, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    add_cell(table, *text == '\0' ? "-" : text, *text == '\0' ? 1 : strlen(text));
}

void table_add_members(struct table *table, const json_t *object, const char *names)
{
    for (char *rest = PHRASE("%s", names); rest != NULL;) {
        const char *name = strsep(&rest, " ");
        if (json_is_integer(json_object_get(object, name))) {
            table_add(table, "%lld%s", (long long)number_of(object, name),
                      ends_with(name, "_ms") ? "ms" : "");
        } else {
            table_add(table, "%s", text_of(object, name));
        }
    }
}

void table_print(struct table *table, const char *before)
{
    (void)fputs(table->n_cells > table->n_columns ? before : "", stdout);
    for (size_t i = 0; i < table->n_cells; i++) {
        size_t column = i % table->n_columns;
        bool is_last = column + 1 == table->n_columns;
        if (table->n_cells > table->n_columns) {
            const struct cell *cell = &table->cells[i];
            color_begin(stdout, cell->color);
            (void)fputs(cell->text, stdout);
            color_end(stdout, cell->color);
            (void)printf("%*s", is_last ? 0 : (int)(table->widths[column] - cell->width),
                         is_last ? "\n" : "");
            (void)fputs(is_last ? "" : "  ", stdout);
        }
        free(table->cells[i].text);
    }
    free(table->cells);
    free(table);
}

void table_show(const char *before, const json_t *rows, const char *headings, const char *names)
{
    struct table *table = table_new(headings);
    JSON_EACH (row, rows) {
        table_add_members(table, row, names);
    }
    table_print(table, before);
}

const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? "" : text;
}

int64_t number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

bool is_set(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

const json_t *find_by(const json_t *array, const char *name, const char *text)
{
    JSON_EACH (object, array) {
        if (strcmp(text_of(object, name), text) == 0) {
            return object;
        }
    }
    return NULL;
}
