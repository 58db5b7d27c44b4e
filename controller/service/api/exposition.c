#include "controller/service/api/exposition.h"

#include <string.h>

static void write_escaped(FILE *out, const char *text, const char *special)
{
    for (; *text != '\0'; text++) {
        if (strchr(special, *text) != NULL) {
            (void)fputc('\\', out);
        }
        (void)fputc(*text == '\n' ? 'n' : *text, out);
    }
}

void exposition_family(FILE *out, const char *name, const char *type, const char *help)
{
    (void)fprintf(out, "# HELP %s ", name);
    write_escaped(out, help, "\\\n");
    (void)fprintf(out, "\n# TYPE %s %s\n", name, type);
}

void exposition_label(FILE *out, const char *name, const char *value)
{
    (void)fprintf(out, ",%s=\"", name);
    write_escaped(out, value, "\\\n\"");
    (void)fputc('"', out);
}
