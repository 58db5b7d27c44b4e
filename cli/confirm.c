/* Consent to a change:
 *
 *                     on a terminal   in a script
 *   confirm()         asks            goes on, unless its input is a no
 *   confirm_loss()    asks            refuses
 *   ask_to_continue() asks            asks
 *
 * A script's standard input may be the script itself, as with `ssh HOST bash <<EOF`, so only an answer is taken from it. */
#define _GNU_SOURCE /* tee(), pipe2() */
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/cli.h"

#define FILLERS " \t\r\"'.!"

enum {
    PEEK_SIZE = 256,
    ARRIVAL_MS = 300, /* Through ssh, the input can arrive after the command has started. */
    FOREVER = -1,
};

enum word { WORD_OTHER, WORD_YES, WORD_NO };

/* --- Standard input */

static ssize_t peek_at_pipe(char *ret_bytes, size_t size)
{
    int copy[2];
    if (pipe2(copy, O_CLOEXEC) != 0) {
        return -1;
    }
    ssize_t length = tee(STDIN_FILENO, copy[1], size, SPLICE_F_NONBLOCK);
    if (length > 0) {
        length = read(copy[0], ret_bytes, size);
    }
    (void)close(copy[0]);
    (void)close(copy[1]);
    return length;
}

/* The start of standard input, which stays unread. */
static char *peek(int wait_ms, char ret_text[PEEK_SIZE])
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    struct stat status;
    ssize_t length = 0;
    if (fstat(STDIN_FILENO, &status) != 0) {
        length = 0;
    } else if (S_ISREG(status.st_mode)) {
        length = pread(STDIN_FILENO, ret_text, PEEK_SIZE - 1, lseek(STDIN_FILENO, 0, SEEK_CUR));
    } else if (S_ISFIFO(status.st_mode) && poll(&input, 1, wait_ms) > 0) {
        length = peek_at_pipe(ret_text, PEEK_SIZE - 1);
    } else if (S_ISSOCK(status.st_mode) && poll(&input, 1, wait_ms) > 0) {
        length = recv(STDIN_FILENO, ret_text, PEEK_SIZE - 1, MSG_PEEK | MSG_DONTWAIT);
    }
    ret_text[length > 0 ? length : 0] = '\0';
    return ret_text;
}

/* Only a whole line counts: "nohup" and "n=1" begin scripts. A no may have the quotes that Windows' echo keeps. */
static enum word judge_line(const char *line)
{
    const char *word = line + strspn(line, FILLERS);
    const size_t length = strcspn(word, FILLERS "\n");
    const char *end = word + length + strspn(word + length, FILLERS);
    if (length == 0 || (*end != '\0' && *end != '\n')) {
        return WORD_OTHER;
    }
    if (length <= strlen("no") && strncasecmp(word, "no", length) == 0) {
        return WORD_NO;
    }
    const bool is_bare = strcspn(line, "\"'.!") >= (size_t)(end - line);
    const bool is_whole = length == 1 || length == strlen("yes");
    return is_bare && is_whole && strncasecmp(word, "yes", length) == 0 ? WORD_YES : WORD_OTHER;
}

bool input_says_no(void)
{
    char text[PEEK_SIZE];
    (void)peek(ARRIVAL_MS, text);
    return judge_line(text + strspn(text, FILLERS "\n")) == WORD_NO;
}

/* --- Questions */

bool is_interactive(const struct cli *cli)
{
    /* A background job would be stopped as soon as it reads. */
    pid_t foreground = tcgetpgrp(STDIN_FILENO);
    return cli->options[OPTION_YES] == NULL && isatty(STDIN_FILENO) &&
           (foreground <= 0 || foreground == getpgrp());
}

bool agrees_to_continue(void)
{
    char ahead[PEEK_SIZE], *line = NULL;
    size_t size = 0;
    enum word answer = WORD_OTHER;
    const bool is_typed = isatty(STDIN_FILENO);
    say_in(stderr, COLOR_BOLD, "Continue? [y/N] ");
    if (is_typed && !isatty(STDERR_FILENO)) { /* Otherwise the command would seem to hang. */
        (void)dprintf(STDIN_FILENO, "pgregent asks for confirmation on its standard error. Continue? [y/N] ");
    }
    if ((is_typed || judge_line(peek(FOREVER, ahead)) != WORD_OTHER) && getline(&line, &size, stdin) > 0) {
        answer = judge_line(line);
    } else {
        (void)fputc('\n', stderr);
    }
    free(line);
    return answer == WORD_YES;
}

int ask_to_continue(void)
{
    return agrees_to_continue()
               ? EXIT_DONE
               : complain_of(EXIT_REFUSED,
                             PROBLEM(.code = "not_confirmed", .message = "not confirmed; nothing was changed",
                                     .detail = "Only the answer y or yes confirms.",
                                     .hint = "Pass --yes to skip the question."));
}

int confirm(const struct cli *cli, const char *format, ...)
{
    char text[1024];
    va_list args;
    if (!is_interactive(cli) && !cli->is_declined) {
        return EXIT_DONE;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    say_in(stderr, COLOR_NONE, "%s\n", text);
    return cli->is_declined ? complain_of(EXIT_REFUSED, DECLINED) : ask_to_continue();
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
