#include "agent/answer.h"

#include <string.h>

#include "base/json_stream.h"
#include "base/problem_json.h"

/* A message may end with the output of another program. */
static char *trim_end(char *text, const char *characters)
{
    for (size_t end = strlen(text); end > 0 && strchr(characters, text[end - 1]) != NULL; end--) {
        text[end - 1] = '\0';
    }
    return text;
}

static void add_sentence(char *line, size_t size, const char *sentence)
{
    if (sentence != NULL && *sentence != '\0') {
        size_t used = strlen(trim_end(line, "."));
        (void)trim_end(text_format(line + used, size - used, ". %s", sentence), ".");
    }
}

char *answer_format_line(struct problem problem, char *ret_line, size_t size)
{
    (void)trim_end(text_format(ret_line, size, "%s", problem.message), "\n");
    add_sentence(ret_line, size, problem.detail);
    add_sentence(ret_line, size, problem.hint);
    return ret_line;
}

static void make_printable(char *text)
{
    for (char *at = trim_end(text, "\n"); *at != '\0'; at++) {
        if (*at < ' ' || *at >= 0x7f) {
            *at = ' ';
        }
    }
}

json_t *answer_encode_problem(const char *node, struct problem problem)
{
    struct kept_problem copy;
    if (*problem.message == '\0') {
        return NULL;
    }
    problem.subject = node;
    problem.message = PHRASE("%s: %s", node, problem.message);
    problem_keep(&copy, problem);
    make_printable(copy.message);
    make_printable(copy.detail);
    make_printable(copy.hint);
    return problem_encode(problem_borrow(&copy));
}

json_t *answer_encode_failure(const char *node, enum agent_code code, struct problem problem)
{
    char line[3 * PHRASE_SIZE];
    json_t *output = json_printable(TEXT("%s: %s", node, answer_format_line(problem, line, sizeof line)));
    return json_pack("{s:i, s:o, s:o*}", "code", code, "output", output, "problem",
                     answer_encode_problem(node, problem));
}
