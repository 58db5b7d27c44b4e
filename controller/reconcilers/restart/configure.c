#include "controller/reconcilers/restart/configure.h"

#include <string.h>

#include "hooks/agent_call.h"

void configure_prepare(struct job *job, json_t *arguments)
{
    job_prepare_call(job, AGENT_CONFIGURE, arguments);
}

bool configure_blames(const json_t *settings, int64_t version)
{
    const char *cause = json_text_at(settings, "cause");
    return version != 0 && (int64_t)json_count_at(settings, "failed") == version &&
           json_text_is(settings, "state", "rolled_back") &&
           (strcmp(cause, "start") == 0 || strcmp(cause, "login") == 0);
}
