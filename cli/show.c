/* `spec` and `check`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/problem_json.h"
#include "cli/cli.h"

enum { FINDING_TEXT_SIZE = 1024 };

int run_spec(struct cli *cli)
{
    json_t *answer;
    int exit_code = ask(cli, &answer, NULL, "/v1/clusters/%s/spec", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (!print_answer(cli, answer)) {
        say_exactly(text_of(answer, "specification"));
    }
    json_decref(answer);
    return EXIT_DONE;
}

static unsigned count_findings(const json_t *findings, const char *level)
{
    unsigned n = 0;
    JSON_EACH (item, findings) {
        n += strcmp(text_of(item, "level"), level) == 0;
    }
    return n;
}

bool has_errors(const json_t *findings)
{
    return find_by(findings, "level", "error") != NULL;
}

/* Its lines have no label, so that SQL can be pasted. */
static void show_script(const char *script)
{
    say_hint(stdout, "Fix it as follows.");
    for (; *script != '\0'; script += strspn(script, "\n")) {
        size_t length = strcspn(script, "\n");
        say("    %.*s\n", (int)length, script);
        script += length;
    }
}

static const char *describe(const json_t *finding, char ret_text[FINDING_TEXT_SIZE])
{
    const char *node = text_of(finding, "node");
    return text_format(ret_text, FINDING_TEXT_SIZE, "%s%s%s", node, *node == '\0' ? "" : ": ",
                       text_of(finding, "what"));
}

static void show_finding(const json_t *finding)
{
    char text[FINDING_TEXT_SIZE];
    const char *fix = text_of(finding, "mend");
    const bool is_script = strchr(fix, '\n') != NULL,
               has_passed = strcmp(text_of(finding, "level"), "ok") == 0;
    say_problem(stdout, text_of(finding, "level"),
                PROBLEM(.message = describe(finding, text), .detail = has_passed ? fix : NULL,
                        .hint = is_script || has_passed ? NULL : fix));
    if (is_script && !has_passed) {
        show_script(fix);
    }
}

static bool follows_from(const json_t *finding, const json_t *cause)
{
    const json_t *its = json_object_get(finding, "cause");
    return json_is_object(its) && strcmp(text_of(its, "reason_code"), text_of(cause, "reason_code")) == 0 &&
           strcmp(text_of(its, "subject"), text_of(cause, "subject")) == 0;
}

/* The advice of a consequence would mislead, such as listen_addresses for a host without power. */
static void show_cause(const json_t *cause, const json_t *findings)
{
    char text[FINDING_TEXT_SIZE];
    bool has_error = false;
    JSON_EACH (item, findings) {
        has_error |= follows_from(item, cause) && strcmp(text_of(item, "level"), "error") == 0;
    }
    say_problem(stdout, has_error ? "error" : "warning", problem_decode(cause));
    say("  CONSEQUENCES:\n");
    JSON_EACH (item, findings) {
        if (follows_from(item, cause)) {
            say("  - %s: ", text_of(item, "level"));
            say_parts_at(stdout, 2, PROBLEM(.message = describe(item, text)));
        }
    }
}

void show_findings(const struct cli *cli, const json_t *answer)
{
    const json_t *findings = json_object_get(answer, "findings");
    unsigned n_passed = count_findings(findings, "ok"), n_errors = count_findings(findings, "error"),
             n_warnings = count_findings(findings, "warning");
    JSON_EACH (cause, json_object_get(answer, "causes")) {
        show_cause(cause, findings);
    }
    JSON_EACH (item, findings) {
        if (!json_is_object(json_object_get(item, "cause")) &&
            (cli->options[OPTION_VERBOSE] != NULL || strcmp(text_of(item, "level"), "ok") != 0)) {
            show_finding(item);
        }
    }
    say_in(stdout,
           n_errors > 0     ? COLOR_RED
           : n_warnings > 0 ? COLOR_YELLOW
                            : COLOR_GREEN,
           "cluster %s: %u check%s passed, %u warning%s, %u error%s", text_of(answer, "cluster"), n_passed,
           n_passed == 1 ? "" : "s", n_warnings, n_warnings == 1 ? "" : "s", n_errors,
           n_errors == 1 ? "" : "s");
    say("\n");
}

int run_check(struct cli *cli)
{
    json_t *answer;
    char *specification = NULL;
    bool is_of_file = cli->options[OPTION_FILE] != NULL;
    if (is_of_file == (cli->n_arguments == 1)) {
        return complain(EXIT_USAGE, "usage: pgregent check [CLUSTER | -f FILE]");
    }
    int exit_code = is_of_file ? read_specification(cli, &specification) : EXIT_DONE;
    if (exit_code == EXIT_DONE) {
        exit_code = is_of_file ? ask_about_specification(cli, &answer, specification, "/v1/check")
                               : ask(cli, &answer, "", "/v1/clusters/%s/check", cli->arguments[0]);
    }
    free(specification);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const json_t *findings = json_object_get(answer, "findings");
    if (!print_answer(cli, answer)) {
        show_findings(cli, answer);
    }
    exit_code = has_errors(findings) ? EXIT_REFUSED : EXIT_DONE;
    json_decref(answer);
    return exit_code;
}
