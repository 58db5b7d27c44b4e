/* `pgregent ui`: serves the web page, and makes its API calls with the command line's certificate. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "cli/ui_server.h"

enum { TOKEN_BYTES = 24, ORIGIN_MAX = 200 };

extern char **environ;

static struct ui_server *server;
static volatile sig_atomic_t is_stopping;

static void on_signal(int number)
{
    (void)number;
    is_stopping = 1;
    ui_server_wake(server);
}

static void handle_signals(void (*handler)(int number))
{
    const struct sigaction action = {.sa_handler = handler};
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
}

static bool make_token(char *ret_token)
{
    unsigned char bytes[TOKEN_BYTES];
    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes) {
        return false;
    }
    for (size_t i = 0; i < sizeof bytes; i++) {
        (void)snprintf(ret_token + 2 * i, 3, "%02x", bytes[i]);
    }
    return true;
}

static bool has_variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && *value != '\0';
}

static bool is_desktop_terminal(void)
{
    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && !has_variable("SSH_CONNECTION") &&
           (has_variable("DISPLAY") || has_variable("WAYLAND_DISPLAY"));
}

/* Other users can read a browser's arguments, so it gets a private file that leads to @url. @ret_path is that file,
 * or empty. A failure is not reported: the address has been printed. */
static void open_browser(const char *url, char *ret_path, size_t size)
{
    (void)snprintf(ret_path, size, "%s/pgregent-ui-XXXXXX.html",
                   has_variable("XDG_RUNTIME_DIR") ? getenv("XDG_RUNTIME_DIR") : "/tmp");
    int fd = mkstemps(ret_path, (int)strlen(".html"));
    if (fd < 0) {
        *ret_path = '\0';
        return;
    }
    (void)dprintf(fd, "<!doctype html><meta http-equiv=\"refresh\" content=\"0;url=%s\">\n", url);
    (void)close(fd);
    char program[] = "xdg-open";
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    pid_t pid;
    (void)posix_spawn_file_actions_init(&files);
    for (int i = STDIN_FILENO; i <= STDERR_FILENO; i++) {
        (void)posix_spawn_file_actions_addopen(&files, i, "/dev/null", O_RDWR, 0);
    }
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP); /* Ctrl-C must not end the browser. */
    (void)posix_spawnp(&pid, program, &files, &attributes, (char *[]){program, ret_path, NULL}, environ);
    (void)posix_spawnattr_destroy(&attributes);
    (void)posix_spawn_file_actions_destroy(&files);
}

static int read_port(const char *text, int *ret_port)
{
    unsigned long port = text == NULL ? 0 : strtoul(text, NULL, 10);
    if (text != NULL && (*text == '\0' || text[strspn(text, "0123456789")] != '\0' || port > UINT16_MAX)) {
        return complain(EXIT_USAGE, "--port: expected a number up to 65535, not \"%s\"", text);
    }
    *ret_port = (int)port;
    return EXIT_DONE;
}

/* @ret_origin has ORIGIN_MAX bytes and one more. It stays as it is without @text. */
static int read_url(const char *text, char *ret_origin)
{
    if (text == NULL) {
        return EXIT_DONE;
    }
    (void)snprintf(ret_origin, ORIGIN_MAX + 1, "%.*s", (int)strlen(text) - ends_with(text, "/"), text);
    return strlen(text) <= ORIGIN_MAX && ui_is_safe_origin(ret_origin)
               ? EXIT_DONE
               : complain(
                     EXIT_USAGE,
                     "--url: expected http://127.0.0.1:PORT, or https://HOST[:PORT] in lower case and without :443, not \"%s\"",
                     text);
}

/* libwebsockets does not say why it cannot listen. */
static int try_port(const char *host, int port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    if (inet_pton(AF_INET, host, &address.sin_addr) != 1) {
        return complain(EXIT_USAGE, "--listen: expected an IPv4 address, not \"%s\"", host);
    }
    int one = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_free = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) == 0 &&
                   bind(fd, (const struct sockaddr *)&address, sizeof address) == 0;
    const int why = errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    if (!is_free && why == EADDRNOTAVAIL) {
        return complain(EXIT_USAGE, "--listen: %s is not an address of this host", host);
    }
    return is_free ? EXIT_DONE
                   : complain_of(EXIT_FAILED,
                                 PROBLEM(.code = "port_in_use",
                                         .message = PHRASE("could not listen on %s:%d: %s", host, port,
                                                           strerror(why)),
                                         .hint = "Choose another --port, or omit it to get a free one."));
}

/* The page is of use in an outage too, so only missing settings are an error. */
static int try_controllers(struct cli *cli)
{
    struct reply reply;
    client_call(cli, "/v1/controllers", NULL, &reply);
    int exit_code = reply.exit_code == EXIT_USAGE ? tell_error(cli, &reply) : EXIT_DONE;
    if (reply.exit_code != EXIT_DONE && exit_code == EXIT_DONE) {
        say_problem(stderr, "warning", reply_problem(&reply));
    }
    reply_release(&reply);
    client_close(cli);
    return exit_code;
}

static void announce(const struct cli *cli, const char *host, const char *url)
{
    if (cli->output == OUTPUT_JSON) {
        json_t *answer = json_pack("{s:s}", "url", url);
        print_json_as(answer, JSON_COMPACT);
        json_decref(answer);
    } else {
        say("the page is at %s\n", url);
        say_hint(stdout, "Keep this address secret: it acts with your certificate. Press Ctrl-C to stop.");
    }
    (void)fflush(stdout);
    if (!starts_with(host, "127.")) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = PHRASE("the page listens on %s without TLS", host),
                            .hint = "Publish its port only on 127.0.0.1, or to a proxy that adds TLS."));
    }
}

int run_ui(struct cli *cli)
{
    char token[2 * TOKEN_BYTES + 1], origin[ORIGIN_MAX + 1] = "", launcher[PATH_MAX] = "";
    const char *host = cli->options[OPTION_LISTEN] != NULL ? cli->options[OPTION_LISTEN] : "127.0.0.1";
    int port = 0, exit_code = read_port(cli->options[OPTION_PORT], &port);
    (void)signal(SIGPIPE, SIG_IGN);
    exit_code = exit_code == EXIT_DONE ? read_url(cli->options[OPTION_URL], origin) : exit_code;
    exit_code = exit_code == EXIT_DONE ? try_port(host, port) : exit_code;
    exit_code = exit_code == EXIT_DONE ? try_controllers(cli) : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (!make_token(token)) {
        return complain(EXIT_FAILED, "could not get random bytes for the token");
    }
    server = ui_server_new(cli, host, port, (struct ui_access){token, *origin != '\0' ? origin : NULL});
    if (server == NULL) {
        return complain(EXIT_FAILED, "could not start the web server on %s:%d", host, port);
    }
    handle_signals(on_signal);
    const char *url = *origin != '\0'
                          ? PHRASE("%s/#token=%s", origin, token)
                          : PHRASE("http://127.0.0.1:%d/#token=%s", ui_server_port(server), token);
    announce(cli, host, url);
    if (cli->options[OPTION_NO_BROWSER] == NULL && is_desktop_terminal()) {
        open_browser(url, launcher, sizeof launcher);
    }
    while (!is_stopping && ui_server_serve(server)) {
    }
    handle_signals(SIG_DFL);
    if (*launcher != '\0') {
        (void)unlink(launcher);
    }
    ui_server_free(server);
    return is_stopping ? EXIT_DONE : complain(EXIT_FAILED, "the web server failed");
}
