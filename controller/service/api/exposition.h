/* Prometheus's text format. */
#ifndef API_EXPOSITION_H
#define API_EXPOSITION_H

#include <stdio.h>

/* The HELP and TYPE lines. All samples of @name must follow before the next family. */
void exposition_family(FILE *out, const char *name, const char *type, const char *help);

/* Writes `,name="value"`, so it cannot be the first label. */
void exposition_label(FILE *out, const char *name, const char *value);

#endif
