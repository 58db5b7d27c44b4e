#include "hooks/prepared.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/log.h"
#include "base/memory.h"

enum { WAIT_MS = 60000 }; /* A recovery that takes longer gains nothing from a prepared hook. */

/* Stays in the list after its run, so that no second one is started. */
struct prepared_hook {
    struct prepared_hook *next;
    char cluster[NAME_SIZE];
    enum hook_event event;
    uint32_t epoch;
    struct hook_config config; /* A reload may change the original. */
    const char **environment;  /* Owned. NULL: it was never started. */
    struct hook_run *run;      /* Freed by its callback. NULL: none waits. */
};

bool hook_can_prepare(const struct hook_config *hook)
{
    return !hook->is_agent && hook_declares(hook->command, "prepare");
}

static struct prepared_hook *find(const struct prepared_hooks *hooks, const struct hook_config *hook,
                                  const struct hook_context *context)
{
    for (struct prepared_hook *it = hooks->first; it != NULL; it = it->next) {
        if (it->event == context->event && it->epoch == context->epoch &&
            strcmp(it->cluster, context->settings->cluster) == 0 &&
            strcmp(it->config.name, hook->name) == 0) {
            return it;
        }
    }
    return NULL;
}

static struct prepared_hook *add(struct prepared_hooks *hooks, const struct hook_config *hook,
                                 const struct hook_context *context)
{
    struct prepared_hook *prepared = allocate(sizeof *prepared);
    (void)snprintf(prepared->cluster, sizeof prepared->cluster, "%s", context->settings->cluster);
    prepared->event = context->event;
    prepared->epoch = context->epoch;
    prepared->config = *hook;
    prepared->next = hooks->first;
    hooks->first = prepared;
    return prepared;
}

static void on_unused(struct hook_run *run)
{
    struct prepared_hook *prepared = run->data;
    if (prepared != NULL) {
        log_debug("hook.unprepared", "cluster=%s hook=%s event=%s exit=%d message=\"%s\"", prepared->cluster,
                  prepared->config.name, hook_event_names[prepared->event], run->exit_code, run->output);
        prepared->run = NULL;
    }
    free(run);
}

static void dismiss(struct prepared_hook *prepared)
{
    if (prepared->run != NULL) {
        prepared->run->data = NULL;
        hook_run_cancel(prepared->run);
        prepared->run = NULL;
    }
}

void prepared_start(struct prepared_hooks *hooks, uv_loop_t *loop, const struct hook_config *hook,
                    const struct hook_context *context)
{
    if (find(hooks, hook, context) != NULL) {
        return;
    }
    struct prepared_hook *prepared = add(hooks, hook, context);
    if (!hook_can_prepare(hook)) {
        return;
    }
    struct hook_context ahead = *context;
    ahead.is_preparation = true;
    prepared->environment = hook_environment_new(&ahead);
    const struct hook_input input = {
        .command = hook->command, .environment = prepared->environment, .timeout_ms = WAIT_MS, .waits = true};
    struct hook_run *run = allocate(sizeof *run);
    run->data = prepared;
    if (hook_run_start(run, loop, &input, on_unused) == ERR_OK) {
        prepared->run = run;
    } else {
        free(run);
    }
}

bool prepared_are_ready(const struct prepared_hooks *hooks, const char *cluster, enum hook_event event)
{
    for (const struct prepared_hook *it = hooks->first; it != NULL; it = it->next) {
        if (it->run != NULL && !it->run->is_ready && it->event == event &&
            strcmp(it->cluster, cluster) == 0) {
            return false;
        }
    }
    return true;
}

static bool has_prefix(const char *const *environment, const char *text, size_t length)
{
    while (*environment != NULL && strncmp(*environment, text, length) != 0) {
        environment++;
    }
    return *environment != NULL;
}

/* The assignments that turn @before into @after, each with its NUL, and then an empty one. A shell reads them byte by
 * byte, so the unchanged ones are left out. The caller frees the text. */
static char *list_changes(const char *const *before, const char *const *after, size_t *ret_size)
{
    char *text = NULL;
    FILE *out = open_memstream(&text, ret_size);
    assert(out != NULL);
    for (const char *const *it = before; *it != NULL; it++) {
        size_t length = strcspn(*it, "=") + 1;
        if (!has_prefix(after, *it, length)) {
            (void)fprintf(out, "%.*s%c", (int)length, *it, '\0');
        }
    }
    for (const char *const *it = after; *it != NULL; it++) {
        if (!has_prefix(before, *it, strlen(*it) + 1)) {
            (void)fprintf(out, "%s%c", *it, '\0');
        }
    }
    (void)fputc('\0', out);
    int failed = fclose(out); /* It may have run out of memory. */
    assert(failed == 0);
    return text;
}

static bool is_same_program(const struct hook_config *a, const struct hook_config *b)
{
    bool is_same = strcmp(a->command, b->command) == 0 && a->n_env == b->n_env;
    for (unsigned i = 0; is_same && i < a->n_env; i++) {
        is_same = strcmp(a->env[i], b->env[i]) == 0;
    }
    return is_same;
}

static bool proceed(const struct prepared_hook *prepared, const struct hook_context *context, hook_run_cb cb)
{
    size_t size = 0;
    const char **environment = hook_environment_new(context);
    char *changes = list_changes(prepared->environment, environment, &size);
    bool has_proceeded = hook_run_proceed(prepared->run, changes, size, context->deadline_ms, cb);
    free(changes);
    free((void *)environment);
    return has_proceeded;
}

struct hook_run *prepared_take(struct prepared_hooks *hooks, const struct hook_config *hook,
                               const struct hook_context *context, hook_run_cb cb)
{
    struct prepared_hook *prepared = find(hooks, hook, context);
    if (prepared == NULL) {
        (void)add(hooks, hook, context);
        return NULL;
    }
    struct hook_run *run = prepared->run;
    if (run == NULL || !is_same_program(&prepared->config, hook) || !proceed(prepared, context, cb)) {
        dismiss(prepared);
        return NULL;
    }
    log_debug("hook.prepared", "cluster=%s hook=%s event=%s ready=%s", prepared->cluster, hook->name,
              hook_event_names[prepared->event], run->is_ready ? "yes" : "no");
    prepared->run = NULL;
    return run;
}

void prepared_drop(struct prepared_hooks *hooks, const char *cluster, uint32_t kept_epoch)
{
    for (struct prepared_hook **link = &hooks->first; *link != NULL;) {
        struct prepared_hook *prepared = *link;
        if ((cluster != NULL && strcmp(prepared->cluster, cluster) != 0) ||
            (kept_epoch != 0 && prepared->epoch == kept_epoch)) {
            link = &prepared->next;
            continue;
        }
        *link = prepared->next;
        dismiss(prepared);
        free((void *)prepared->environment);
        free(prepared);
    }
}
