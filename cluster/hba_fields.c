#include "cluster/hba_fields.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

#define SEPARATORS " \t\r\n,"

json_t *hba_split(const char *line)
{
    json_t *fields = json_array(), *field = NULL;
    char *word = allocate(strlen(line) + 1);
    for (line += strspn(line, SEPARATORS); *line != '\0' && *line != '#'; line += strspn(line, SEPARATORS)) {
        size_t length = 0;
        for (bool is_quoted = false; *line != '\0' && (is_quoted || strchr(SEPARATORS "#", *line) == NULL);
             line++) {
            if (*line != '"') {
                word[length++] = *line;
            } else if (is_quoted && line[1] == '"') {
                word[length++] = *line++;
            } else {
                is_quoted = !is_quoted;
            }
        }
        if (field == NULL) {
            field = json_array();
            (void)json_array_append_new(fields, field);
        }
        (void)json_array_append_new(field, json_stringn_nocheck(word, length));
        field = *line == ',' ? field : NULL;
    }
    free(word);
    return fields;
}
