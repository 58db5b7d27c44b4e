/* Runs the program `postgres` without starting a server, above all to read the configuration files. */
#include "agent/postmaster.h"
#include "agent/server/server.h"

int server_run_postgres(struct job *job, const char *const *first, const char *const *last,
                        struct program *ret_program)
{
    struct names arguments = {0};
    names_add(&arguments, TEXT("%s/postgres", *job->own_bin != '\0' ? job->own_bin : job->bin));
    options_add(&arguments, first);
    options_add_last(job->config, job->data, &arguments);
    options_add(&arguments, last);
    ret_program->arguments = (const char *const *)arguments.list;
    int status = program_run(job, ret_program);
    ret_program->arguments = NULL;
    names_release(&arguments);
    return status;
}

const char *server_show_with(struct job *job, const char *name, const char *const *options,
                             struct program *ret_program)
{
    struct names last = {0};
    options_add(&last, options);
    options_add(&last, ARGUMENTS("-c", "log_min_messages=fatal")); /* They would be mixed into the value. */
    *ret_program = (struct program){.has_no_deadline = true};
    int status = server_run_postgres(job, ARGUMENTS("-C", name), (const char *const *)last.list, ret_program);
    names_release(&last);
    return status == 0 ? ret_program->output : NULL;
}

const char *server_show(struct job *job, const char *name, struct program *ret_program)
{
    return server_show_with(job, name, NULL, ret_program);
}
