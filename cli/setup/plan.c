/* How init, join and leave show their plan, and run it. */
#include <string.h>

#include "base/problem_json.h"
#include "cli/setup/internal.h"

const char *host_title(const struct setup *setup)
{
    return setup->host.is_witness ? "witness" : "node";
}

void plan_show_warnings(const struct setup *setup, size_t first)
{
    for (size_t i = first; i < json_array_size(setup->problems); i++) {
        say_problem(stdout, "warning", problem_decode(json_array_get(setup->problems, i)));
    }
}

void plan_show(const struct cli *cli, const struct setup *setup, const char *remark)
{
    const json_t *line;
    size_t i;
    if (cli->output != OUTPUT_TEXT || json_array_size(setup->plan) + json_array_size(setup->warnings) == 0) {
        return;
    }
    say("Plan for %s %s of cluster %s, at %s%s%s:\n", host_title(setup), setup->bundle.name,
        setup->bundle.cluster, setup->bundle.address, *setup->host.site == '\0' ? "" : " in site ",
        setup->host.site);
    json_array_foreach(setup->plan, i, line)
    {
        char **piece = text_split(json_string_value(line), '\n');
        say("%3zu. %s\n", i + 1, *piece);
        while (*++piece != NULL) {
            say("       %s\n", *piece);
        }
    }
    if (remark != NULL) {
        say("%s\n", remark);
    }
    plan_show_warnings(setup, 0);
    (void)fflush(stdout);
}

json_t *plan_describe(const struct setup *setup)
{
    return keep_json(json_pack("{s:s, s:s, s:O, s:O, s:O, s:b}", "cluster", setup->bundle.cluster, "node",
                               setup->bundle.name, "plan", setup->plan, "warnings", setup->warnings,
                               "problems", setup->problems, "applied", 0));
}

int plan_report(const struct cli *cli, json_t *answer, const char *text)
{
    if (!print_answer(cli, answer)) {
        say("%s\n", text);
    }
    return EXIT_DONE;
}

int plan_confirm(const struct cli *cli)
{
    return cli->options[OPTION_YES] != NULL ? EXIT_DONE
           : cli->output == OUTPUT_TEXT     ? ask_to_continue()
                                            : complain(EXIT_USAGE, "JSON output needs --dry-run or --yes");
}

void plan_show_progress(const struct setup *setup, size_t number)
{
    const char *line = json_string_value(json_array_get(setup->plan, number - 1));
    size_t length = strcspn(line, ",:\n");
    const char *stop = strstr(line, ". ");
    length = stop != NULL && (size_t)(stop - line) < length ? (size_t)(stop - line) : length;
    say_in(stderr, COLOR_NONE, "[%zu/%zu] %.*s\n", number, json_array_size(setup->plan), (int)length, line);
}

int plan_run(struct setup *setup, const struct step *const *steps, const int *ends, size_t n,
             struct error *err)
{
    int rv = setup_save(setup, err), shown = 0;
    for (size_t i = 0; i < n && rv == ERR_OK; i++) {
        while (shown < ends[i]) {
            plan_show_progress(setup, (size_t)++shown);
        }
        rv = ends[i] < 0 ? ERR_OK : setup_run_step(setup, steps[i], err);
    }
    return rv;
}
