/* The specification in force, as a structure and as text. */
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/service/api/internal.h"
#include "controller/service/config/specification.h"

struct spec *specification_in_force(const struct record *record)
{
    struct spec *spec = allocate(sizeof *spec);
    spec->settings = record->settings;
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        if (record->nodes[slot].spec.name[0] != '\0' && !record->nodes[slot].leaving) {
            spec->nodes[spec->n_nodes++] = record->nodes[slot].spec;
        }
    }
    return spec;
}

char *specification_text(const struct api_source *source, const struct core *core,
                         char ret_revision[REVISION_SIZE])
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    struct spec *spec = specification_in_force(&core->record);
    char *rest = spec_write(spec), *section = section_write(source, core);
    size_t size = rest == NULL || section == NULL ? 0 : strlen(rest) + strlen(section) + 1;
    char *text = size == 0 ? NULL : malloc(size);
    if (text != NULL) {
        (void)snprintf(text, size, "%s%s", rest, section);
    }
    free(section);
    free(rest);
    free(spec);
    *ret_revision = '\0';
    if (text == NULL || SHA256((const unsigned char *)text, strlen(text), digest) == NULL) {
        free(text);
        return NULL;
    }
    for (size_t i = 0; i < REVISION_SIZE / 2; i++) {
        (void)snprintf(ret_revision + 2 * i, 3, "%02x", digest[i]);
    }
    return text;
}
