/* The spares and the generation of a passfile, as they travel between controllers and agents:
 *
 *     {"generation": 1767000000000, "spares": [{"generation": 1767000000000, "password": "…", "companion": "…"}]} */
#ifndef BASE_PASSFILE_JSON_H
#define BASE_PASSFILE_JSON_H

#include <jansson.h>

#include "base/passfile.h"

json_t *passfile_encode(const struct passfile *passfile);

/* @json may be anything. The result serves passfile_merge(). */
void passfile_decode(const json_t *json, struct passfile *ret_passfile);

#endif
