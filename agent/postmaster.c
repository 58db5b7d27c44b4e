#include "agent/postmaster.h"

#include <assert.h>
#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The lines of postmaster.pid, from src/include/utils/pidfile.h. */
enum { LINE_PID = 1, LINE_TIME = 3, LINE_PORT = 4, LINE_SOCKET_DIR = 5, LINE_ADDRESS = 6, LINE_STATUS = 8 };

void postmaster_parse(const char *text, struct postmaster *ret_postmaster)
{
    struct postmaster *postmaster = memset(ret_postmaster, 0, sizeof *ret_postmaster);
    for (unsigned line = 1; *text != '\0'; line++) {
        int length = (int)strcspn(text, "\n");
        long number = length > 0 ? strtol(text, NULL, 10) : 0;
        if (line == LINE_PID) {
            postmaster->pid =
                number > 1 && number < INT_MAX ? (pid_t)number : 0; /* Single-user mode: negative. */
        } else if (line == LINE_TIME) {
            postmaster->started_s = (uint32_t)number;
        } else if (line == LINE_PORT) {
            postmaster->port = number > 0 && number <= UINT16_MAX ? (uint32_t)number : 0;
        } else if (line == LINE_SOCKET_DIR) {
            (void)text_format(postmaster->socket_dir, sizeof postmaster->socket_dir, "%.*s", length, text);
        } else if (line == LINE_ADDRESS) {
            (void)text_format(postmaster->address, sizeof postmaster->address, "%.*s", length, text);
        } else if (line == LINE_STATUS) {
            (void)text_format(postmaster->status, sizeof postmaster->status, "%.*s",
                              (int)strcspn(text, " \n"), text);
        }
        text += length + (text[length] == '\n');
    }
}

bool postmaster_read(const char *data, struct postmaster *ret_postmaster)
{
    char text[4096];
    postmaster_parse(file_head(TEXT("%s/postmaster.pid", data), text, sizeof text), ret_postmaster);
    return process_runs_in(ret_postmaster->pid, data);
}

/* The PGDG packages up to PostgreSQL 15 start the server as `postmaster`. */
bool process_is_postgres(pid_t pid)
{
    char name[32], program[PATH_MAX] = "";
    (void)file_head(TEXT("/proc/%d/comm", pid), name, sizeof name);
    return strcmp(name, "postgres\n") == 0 || strcmp(name, "postmaster\n") == 0 ||
           (readlink(TEXT("/proc/%d/exe", pid), program, sizeof program - 1) > 0 &&
            (ends_with(program, "/postgres") || ends_with(program, "/postgres (deleted)")));
}

bool process_runs_in(pid_t pid, const char *data)
{
    return pid > 0 && path_is_same(TEXT("/proc/%d/cwd", pid), data) && process_is_postgres(pid);
}

bool process_is_child(pid_t pid, const void *parent)
{
    char stat[512];
    /* "PID (NAME) STATE PARENT …", where NAME can be anything. */
    const char *end = strrchr(file_head(TEXT("/proc/%d/stat", pid), stat, sizeof stat), ')');
    return end != NULL && strlen(end) > strlen(") S ") &&
           strtol(end + strlen(") S "), NULL, 10) == *(const pid_t *)parent;
}

size_t processes_find(bool (*matches)(pid_t pid, const void *data), const void *data, struct processes *ret)
{
    DIR *all = opendir("/proc");
    assert(all != NULL); /* Finding none would pass for a stopped server. */
    ret->n = 0;
    for (const struct dirent *entry; ret->n < PROCESSES_MAX && (entry = readdir(all)) != NULL;) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 1 && matches(pid, data)) {
            ret->pids[ret->n++] = pid;
        }
    }
    (void)closedir(all);
    return ret->n;
}

static bool runs_in(pid_t pid, const void *data)
{
    return process_runs_in(pid, data);
}

size_t processes_of_server(const char *data, struct processes *ret)
{
    return processes_find(runs_in, data, ret);
}

/* --- Options */

/* PostgreSQL writes `program "a" "b"`, and escapes nothing. */
static void split_words(const char *text, struct names *ret_words)
{
    const char *last = strrchr(text, '"');
    for (const char *word = strchr(text, '"'); word != NULL && word < last;) {
        const char *end = strstr(word + 1, "\" \"");
        names_add(ret_words, TEXT("%.*s", (int)((end != NULL ? end : last) - word - 1), word + 1));
        word = end != NULL ? end + 2 : NULL;
    }
}

void options_parse(const char *text, struct names *options)
{
    struct names words = {0};
    split_words(text, &words);
    for (size_t i = 0; i < words.n; i++) {
        if (strcmp(words.list[i], "-c") == 0 && i + 1 < words.n &&
            strcmp(words.list[i + 1], DIAGNOSIS_OPTION) == 0) {
            break;
        }
        if (strcmp(words.list[i], "-D") == 0) {
            i++;
        } else if (!starts_with(words.list[i], "-D")) {
            names_add(options, words.list[i]);
        }
    }
    names_release(&words);
}

const char *options_config_file(const struct names *options)
{
    for (size_t i = options->n; i > 0; i--) {
        const char *option = options->list[i - 1];
        option += starts_with(option, "--") || starts_with(option, "-c") ? 2 : 0;
        if (starts_with(option, "config_file=") || starts_with(option, "config-file=")) {
            return strchr(option, '=') + 1;
        }
    }
    return NULL;
}

void options_add(struct names *options, const char *const *words)
{
    for (; words != NULL && *words != NULL; words++) {
        names_add(options, *words);
    }
}

void options_add_last(const struct agent_config *config, const char *data, struct names *options)
{
    char text[8192];
    options_parse(file_head(TEXT("%s/postmaster.opts", data), text, sizeof text), options);
    const char *file = options_config_file(options);
    if (*config->config_file != '\0' && (file == NULL || strcmp(file, config->config_file) != 0)) {
        names_add(options, "-c");
        names_add(options, TEXT("config_file=%s", config->config_file));
    }
    names_add(options, "-D");
    names_add(options, data);
}

bool postmaster_is_temporary(const struct postmaster *postmaster)
{
    return postmaster->port == strtoul(TEMPORARY_PORT, NULL, 10) && *postmaster->address == '\0';
}

const char *postmaster_host(const struct postmaster *postmaster, const char *data, char ret_host[PATH_MAX])
{
    const char *socket_dir = postmaster->socket_dir, *address = postmaster->address;
    if (postmaster_is_temporary(postmaster)) {
        return "/nonexistent";
    }
    if (*socket_dir == '/' || *socket_dir == '@') {
        return socket_dir;
    }
    if (*socket_dir != '\0') {
        return text_format(ret_host, PATH_MAX, "%s/%s", data, socket_dir);
    }
    return strcmp(address, "*") == 0 || strcmp(address, "0.0.0.0") == 0 ? "127.0.0.1"
           : strcmp(address, "::") == 0                                 ? "::1"
                                                                        : address;
}
