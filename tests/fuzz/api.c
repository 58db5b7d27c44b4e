#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "tests/unit/api_world.h"

static void on_answer(void *ctx, int status, const char *body)
{
    assert(status >= 200 && status < 600 && body != NULL);
    ++*(unsigned *)ctx;
}

void fuzz_api(const uint8_t *bytes, size_t length)
{
    static struct world *world; /* For the life of the process: it has certificates to make. */
    if (world == NULL) {
        world = world_open_for_good();
        /* That stands in the way of some specifications. */
        world->findings[world->n_findings++] =
            (struct finding){.node = "pg1", .level = FINDING_ERROR, .what = "no"};
    }
    char *text = calloc(1, length + 1);
    assert(text != NULL);
    (void)memcpy(text, bytes, length);
    char *body = text, *query = strsep(&body, "\n"), *method = strsep(&query, " "),
         *path = strsep(&query, "?");
    struct api_call call = {.role = "operator",
                            .caller = "alice",
                            .body = body == NULL ? "" : body,
                            .length = body == NULL ? 0 : length - (size_t)(body - text)};
    (void)snprintf(call.method, sizeof call.method, "%s", method);
    (void)snprintf(call.path, sizeof call.path, "%s", path == NULL ? "/" : path);
    for (char *c = query; c != NULL && *c != '\0'; c++) {
        *c = *c == '&' ? '\n' : *c;
    }
    (void)snprintf(call.query, sizeof call.query, "%s", query == NULL ? "" : query);
    unsigned n_answers = 0;
    api_handle(((struct world *)world)->api, &call, on_answer, &n_answers);
    assert(n_answers == 1);
    free(text);
}
