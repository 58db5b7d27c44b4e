#include "controller/reconcilers/drift/parameters.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/declaration.h"
#include "controller/diagnosis/snapshot/value.h"

/* An extension's text, a command or a connection string can hold a secret in any form. */
static bool may_be_secret(const char *name, const struct parameter *it)
{
    if (*it->type != '\0' && strcmp(it->type, "string") != 0) {
        return false;
    }
    return *it->type == '\0' || strchr(name, '.') != NULL || ends_with(name, "_command") ||
           ends_with(name, "_conninfo") || declaration_is_secret(name, it->running) ||
           declaration_is_secret(name, it->configured);
}

/* With any other source, the reader's value is not the server's: it is the role's, the database's or the client's, or is
 * derived from the hardware. The tcp_ parameters show what the socket has. */
static const char *find_running(struct parameter_row row, const char *configured)
{
    if (strcmp(row.source, "default") == 0) {
        return row.boot_value;
    }
    return strcmp(row.source, "configuration file") == 0 && !starts_with(row.name, "tcp_") ? row.setting
                                                                                           : configured;
}

struct parameter parameter_read(const struct snapshot *snapshot, const struct snapshot *other,
                                const char *name)
{
    const struct parameter_row row = snapshot_row(snapshot, name);
    const struct file_line line = snapshot_line(snapshot, name);
    const bool is_set = snapshot_sets(snapshot, name);
    /* Without a type, the parameter is of a library that the server has not loaded. */
    const struct parameter_row typed = is_set && *row.type != '\0' ? row : snapshot_row(other, name);
    const char *slash = strrchr(line.file, '/');
    struct parameter it = {.type = typed.type,
                           .unit = typed.unit,
                           .origin = slash != NULL ? slash + 1 : line.file,
                           .needs_restart = strcmp(typed.context, "postmaster") == 0};
    if (strcmp(row.source, "command line") == 0) {
        it.origin = row.source;
    }
    if (is_set || (*it.type != '\0' && snapshot_sets(other, name))) {
        const char *configured = is_set ? row_value_with(row, line) : typed.boot_value;
        it.running = value_normalize(it.type, it.unit, is_set ? find_running(row, configured) : configured);
        it.configured = value_normalize(it.type, it.unit, configured);
        it.is_secret = may_be_secret(name, &it);
    }
    return it;
}

void parameter_release(struct parameter *parameter)
{
    free(parameter->running);
    free(parameter->configured);
}

/* PostgreSQL shows "iso,mdy" as "ISO, MDY". */
static bool is_respelled(const char *a, const char *b)
{
    for (;; a++, b++) {
        a += strspn(a, " ");
        b += strspn(b, " ");
        if (*a == '\0' || tolower((unsigned char)*a) != tolower((unsigned char)*b)) {
            return *a == *b;
        }
    }
}

bool values_are_equal(const char *name, const char *a, const char *b)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    return strcmp(name, "datestyle") == 0 || ends_with(name, "timezone") ? is_respelled(a, b)
                                                                         : strcmp(a, b) == 0;
}
