/* Questions before a command changes something. Scripts have no terminal, and need --yes only for a loss. */
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/cli.h"

bool is_interactive(const struct cli *cli)
{
    /* A background job would be stopped as soon as it reads. */
    pid_t foreground = tcgetpgrp(STDIN_FILENO);
    return cli->options[OPTION_YES] == NULL && isatty(STDIN_FILENO) &&
           (foreground <= 0 || foreground == getpgrp());
}

bool agrees_to_continue(void)
{
    char line[16] = "";
    say_in(stderr, COLOR_BOLD, "Continue? [y/N] ");
    if (isatty(STDIN_FILENO) && !isatty(STDERR_FILENO)) { /* Otherwise the command would seem to hang. */
        (void)dprintf(STDIN_FILENO, "pgregent asks for confirmation on its standard error. Continue? [y/N] ");
    }
    if (fgets(line, sizeof line, stdin) != NULL && (*line == 'y' || *line == 'Y')) {
        return true;
    }
    if (*line == '\0') {
        (void)fputc('\n', stderr);
    }
    return false;
}

int ask_to_continue(void)
{
    return agrees_to_continue()
               ? EXIT_DONE
               : complain_of(EXIT_REFUSED,
                             PROBLEM(.code = "not_confirmed", .message = "not confirmed; nothing was changed",
                                     .detail = feof(stdin) ? "Standard input ended before an answer." : NULL,
                                     .hint = "Pass --yes to skip the question."));
}

int confirm(const struct cli *cli, const char *format, ...)
{
    char text[1024];
    va_list args;
    if (!is_interactive(cli)) {
        return EXIT_DONE;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    say_in(stderr, COLOR_NONE, "%s\n", text);
    return ask_to_continue();
}

int confirm_loss(const struct cli *cli, const char *format, ...)
{
    char loss[2048];
    va_list args;
    if (cli->options[OPTION_YES] != NULL) {
        return EXIT_DONE;
    }
    va_start(args, format);
    (void)vsnprintf(loss, sizeof loss, format, args);
    va_end(args);
    if (!is_interactive(cli)) {
        /* Standard input stays unread: it may be a script, or never end. */
        return complain_of(
            EXIT_REFUSED,
            PROBLEM(.code = "not_confirmed",
                    .message = "not confirmed, and there is no terminal to ask on; nothing was changed",
                    .detail = loss,
                    .hint = "To accept that, run the command again with --yes. To be asked, run it on a "
                            "terminal, as with \"ssh -t\"."));
    }
    say_in(stderr, COLOR_NONE, "%s\n", loss);
    return ask_to_continue();
}
