#include "controller/diagnosis/snapshot/snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "controller/diagnosis/snapshot/value.h"

/* PostgreSQL says this of an invalid value, and of a valid one that waits for a restart. */
#define NOT_APPLIED "setting could not be applied"

static const char *keep(struct snapshot *snapshot, const char *text)
{
    names_add(&snapshot->texts, text);
    return snapshot->texts.list[snapshot->texts.n - 1];
}

static void *append(void *list, size_t *n, const void *item, size_t size)
{
    char *longer = reallocarray(list, *n + 1, size);
    if (longer == NULL) {
        abort();
    }
    (void)memcpy(longer + size * (*n)++, item, size);
    return longer;
}

void snapshot_clear(struct snapshot *snapshot)
{
    free(snapshot->lines);
    free(snapshot->rows);
    names_release(&snapshot->texts);
    for (enum rule_file file = 0; file < FILE_NR; file++) {
        rules_release(&snapshot->rules[file]);
    }
    *snapshot = (struct snapshot){0};
}

/* --- Lines */

void snapshot_add_line(struct snapshot *snapshot, struct file_line line)
{
    const char **texts[] = {&line.name, &line.value, &line.file, &line.number, &line.error};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        *texts[i] = keep(snapshot, *texts[i]);
    }
    snapshot->lines = append(snapshot->lines, &snapshot->n_lines, &line, sizeof line);
    snapshot->has_applied_line |= line.is_applied;
}

bool line_is_from_alter_system(struct file_line line)
{
    return ends_with(line.file, "postgresql.auto.conf");
}

static struct file_line find_line(const struct snapshot *snapshot, const char *name, bool is_base)
{
    for (size_t i = snapshot->n_lines; i-- > 0;) {
        if (strcmp(snapshot->lines[i].name, name) == 0 &&
            !(is_base && line_is_from_alter_system(snapshot->lines[i]))) {
            return snapshot->lines[i];
        }
    }
    return (struct file_line){name, "", "", "", "", false};
}

struct file_line snapshot_line(const struct snapshot *snapshot, const char *name)
{
    return find_line(snapshot, name, false);
}

struct file_line snapshot_base_line(const struct snapshot *snapshot, const char *name)
{
    return find_line(snapshot, name, true);
}

char *snapshot_find_error(const struct snapshot *snapshot, char *ret_text, size_t size)
{
    for (size_t i = 0; i < snapshot->n_lines; i++) {
        const struct file_line line = snapshot->lines[i];
        const bool is_about_value = strcmp(line.error, NOT_APPLIED) == 0;
        if (*line.error != '\0' && strstr(line.error, "without restarting") == NULL &&
            !(is_about_value && snapshot_row(snapshot, line.name).is_pending)) {
            return text_format(ret_text, size, "%s%s",
                               *line.file == '\0' ? "" : TEXT("%s:%s: ", line.file, line.number),
                               is_about_value ? PHRASE("invalid value for %s", line.name) : line.error);
        }
    }
    return text_format(ret_text, size, "%s", "");
}

/* --- Parameters */

const char *row_value_with(struct parameter_row row, struct file_line line)
{
    if (strcmp(row.source, "command line") == 0) {
        return row.setting;
    }
    if (*line.file != '\0') {
        return line.value;
    }
    return strcmp(row.source, "environment variable") == 0 ? row.setting : row.boot_value;
}

void snapshot_add_parameter(struct snapshot *snapshot, struct parameter_row row)
{
    const struct file_line line = snapshot_line(snapshot, row.name);
    const bool is_ignored = !snapshot->has_applied_line || (*line.error != '\0' && !row.is_pending);
    char *configured =
        value_normalize(row.type, row.unit, is_ignored ? row.setting : row_value_with(row, line));
    const char **texts[] = {&row.name,       &row.type,    &row.unit,  &row.context,
                            &row.boot_value, &row.setting, &row.source};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        *texts[i] = keep(snapshot, *texts[i]);
    }
    row.configured = keep(snapshot, configured);
    free(configured);
    snapshot->rows = append(snapshot->rows, &snapshot->n_rows, &row, sizeof row);
}

struct parameter_row snapshot_row(const struct snapshot *snapshot, const char *name)
{
    for (size_t i = snapshot->n_rows; i-- > 0;) {
        if (strcmp(snapshot->rows[i].name, name) == 0) {
            return snapshot->rows[i];
        }
    }
    return (struct parameter_row){name, "", "", "", "", "", "", false, false, ""};
}

bool snapshot_sets(const struct snapshot *snapshot, const char *name)
{
    const char *source = snapshot_row(snapshot, name).source;
    return strcmp(source, "configuration file") == 0 || strcmp(source, "command line") == 0 ||
           *snapshot_line(snapshot, name).file != '\0';
}

long snapshot_running_number(const struct snapshot *snapshot, const char *name)
{
    return strtol(snapshot_row(snapshot, name).setting, NULL, 10);
}

long snapshot_configured_number(const struct snapshot *snapshot, const char *name)
{
    return strtol(snapshot_row(snapshot, name).configured, NULL, 10);
}

char *snapshot_list_pending(const struct snapshot *snapshot, char *ret_text, size_t size)
{
    *ret_text = '\0';
    for (size_t i = 0; i < snapshot->n_rows; i++) {
        const struct parameter_row *row = &snapshot->rows[i];
        const size_t used = strlen(ret_text);
        /* PostgreSQL leaves the flag set when a line that never took effect is removed. */
        if (row->is_pending && strcmp(row->source, "command line") != 0 &&
            snapshot_sets(snapshot, row->name)) {
            (void)text_format(ret_text + used, size - used, "%s%s", used > 0 ? "," : "", row->name);
        }
    }
    return ret_text;
}
