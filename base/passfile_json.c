#include "base/passfile_json.h"

#include "base/json_each.h"
#include "base/json_stream.h"

json_t *passfile_encode(const struct passfile *passfile)
{
    json_t *spares = json_array();
    for (const struct spare *it = passfile->spares; it < passfile->spares + passfile->n_spares; it++) {
        /* An operator's password that is not UTF-8 stays on its host. */
        (void)json_array_append_new(spares,
                                    json_pack("{s:I, s:s, s:s}", "generation", (json_int_t)it->generation,
                                              "password", it->password, "companion", it->companion));
    }
    return json_pack("{s:I, s:o}", "generation", (json_int_t)passfile->generation, "spares", spares);
}

void passfile_decode(const json_t *json, struct passfile *ret_passfile)
{
    *ret_passfile = (struct passfile){0};
    JSON_EACH (spare, json_object_get(json, "spares")) {
        passfile_add(ret_passfile, json_integer_value(json_object_get(spare, "generation")),
                     json_text_at(spare, "password"), json_text_at(spare, "companion"));
    }
    passfile_activate(ret_passfile, json_integer_value(json_object_get(json, "generation")));
}
