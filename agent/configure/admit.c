#include "agent/configure/admit.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "agent/declared.h"
#include "agent/postmaster.h"
#include "agent/server/server.h"
#include "cluster/admission.h"
#include "cluster/reasons.h"

/* In state_dir, from before the write until the reload. Another reload would apply an operator's edits unasked. */
#define RELOAD_FILE "admitting"

void verb_admit(struct job *job)
{
    struct program program;
    struct postmaster postmaster;
    const char *path = server_show(job, "hba_file", &program);
    const char *reload_path = TEXT("%s/" RELOAD_FILE, job->config->state_dir);
    if (path == NULL) {
        job_try_later(job, PROBLEM(.code = REASON_SERVER_WOULD_NOT_START,
                                   .message = "could not find pg_hba.conf: the configuration has an error"));
    }
    char *old = file_load(path);
    job_require(job, old != NULL, "read", path);
    char *text = admission_apply(old, json_object_get(job->arguments, "hosts"));
    bool differs = old != NULL && strcmp(old, text) != 0;
    free(old);
    bool is_written = !differs || (file_replace(reload_path, "", false) && declared_replace(path, text));
    free(text);
    job_require(job, is_written, "write", path);
    job_step(job, "admit.written");
    if (path_exists(reload_path)) {
        if (postmaster_read(job->data, &postmaster)) {
            (void)kill(postmaster.pid, SIGHUP);
        }
        job_require(job, tree_remove(reload_path), "remove", reload_path);
        job_say(job, "updated the lines for hosts outside the first network in %s", path);
    }
    job->result = json_pack("{s:s}", "path", path);
}
