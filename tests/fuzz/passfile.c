#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/passfile_json.h"
#include "tests/fuzz/fuzz.h"

/* Whatever a file or another host has said, what is written must be read back. */
void fuzz_passfile(const uint8_t *bytes, size_t length)
{
    char *text = strndup((const char *)bytes, length);
    json_t *json = json_loads(text, 0, NULL);
    struct passfile passfile, news, again;
    passfile_parse(text, "alice", &passfile);
    passfile_decode(json, &news);
    passfile_merge(&passfile, &news);
    char *written = passfile_format(text, &passfile, &(struct passfile_exception){"::1", "5432", "x"}, 1);
    passfile_parse(written, "alice", &again);
    assert(strcmp(again.password, passfile.password) == 0 && again.generation == passfile.generation);
    assert(again.n_spares == passfile.n_spares);
    for (unsigned i = 0; i < again.n_spares; i++) {
        assert(strcmp(again.spares[i].password, passfile.spares[i].password) == 0);
    }
    free(written);
    json_decref(json);
    free(text);
}
