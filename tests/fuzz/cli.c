#define _GNU_SOURCE /* memmem() */
#include <assert.h>
#include <curl/curl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/config.h"
#include "cli/cli.h"
#include "cli/follow.h"
#include "tests/fuzz/fuzz.h"

/* Each command of `pgregent` asks a controller that answers with the lines of the input, one after the other. A line with
 * "code" in it is a refusal. libcurl's transfer is played here, where the linker leads (--wrap). */

static const char *answers, *answers_end; /* What is left of the input. */
static size_t (*on_bytes)(char *bytes, size_t size, size_t n, void *data);
static void *on_bytes_data;
static long status;

CURLcode __wrap_curl_easy_setopt(CURL *curl, CURLoption option, ...);
CURLcode __wrap_curl_easy_setopt(CURL *curl, CURLoption option, ...)
{
    va_list args;
    (void)curl;
    va_start(args, option);
    if (option == CURLOPT_WRITEFUNCTION) {
        on_bytes = va_arg(args, curl_write_callback);
    } else if (option == CURLOPT_WRITEDATA) {
        on_bytes_data = va_arg(args, void *);
    }
    va_end(args);
    return CURLE_OK;
}

CURLcode __wrap_curl_easy_getinfo(CURL *curl, CURLINFO info, ...);
CURLcode __wrap_curl_easy_getinfo(CURL *curl, CURLINFO info, ...)
{
    va_list args;
    (void)curl;
    va_start(args, info);
    if (info == CURLINFO_RESPONSE_CODE) {
        *va_arg(args, long *) = status;
    }
    va_end(args);
    return CURLE_OK;
}

static size_t line_length(const char *line)
{
    const char *newline = memchr(line, '\n', (size_t)(answers_end - line));
    return (size_t)((newline == NULL ? answers_end : newline + 1) - line);
}

CURLcode __wrap_curl_easy_perform(CURL *curl);
CURLcode __wrap_curl_easy_perform(CURL *curl)
{
    /* A switchover, restart, stop or start is watched until it hears that. */
    static const char last[] = "{\"step\": \"closed\", \"leader\": \"c1\", \"shutdown\": null, "
                               "\"settings\": {\"version\": 9223372036854775807}, "
                               "\"restart\": {\"id\": 9223372036854775807}}";
    (void)curl;
    const char *line = answers == answers_end ? last : answers;
    size_t length = line == last ? strlen(last) : line_length(line);
    answers += line == last ? 0 : length;
    status = memmem(line, length, "\"code\"", strlen("\"code\"")) == NULL ? 200 : 409;
    (void)on_bytes((char *)(uintptr_t)line, 1, length, on_bytes_data);
    return CURLE_OK;
}

int __wrap_usleep(useconds_t microseconds);
int __wrap_usleep(useconds_t microseconds)
{
    (void)microseconds;
    return 0;
}

/* All that read an answer in a way of their own. */
static const struct {
    int (*run)(struct cli *cli);
    const char *argument;
} commands[] = {
    {run_status, "main"},     {run_explain, "main"},     {run_history, "main"},
    {run_events, NULL},       {run_hooks, "main"},       {run_spec, "main"},
    {run_check, NULL},        {run_apply, NULL},         {run_switchover, "main"},
    {run_failover, "main"},   {run_controller, "list"},  {run_forget, "main"},
    {run_restart, "main"},    {run_stop, "main"},        {run_start, "main"},
    {run_config_get, "main"}, {run_config_diff, "main"}, {run_config_history, "main"},
};

/* The whole input as an event stream. Where it is cut into pieces must not matter. */
static void read_events(const uint8_t *bytes, size_t length)
{
    static struct follower whole, pieces;
    const struct cli cli = {.output = length % 8 == 0 ? OUTPUT_JSON : OUTPUT_TEXT};
    whole = pieces = (struct follower){.cli = &cli};
    (void)follower_read(&whole, (const char *)bytes, length);
    for (size_t i = 0; i < length; i += 7) {
        (void)follower_read(&pieces, (const char *)bytes + i, length - i < 7 ? length - i : 7);
    }
    assert(strcmp(whole.last_id, pieces.last_id) == 0 && strchr(whole.last_id, '\n') == NULL);
}

void fuzz_cli(const uint8_t *bytes, size_t length)
{
    static FILE *nowhere;
    static CURL *curl;
    if (curl == NULL) {
        nowhere = fopen("/dev/null", "w");
        curl = curl_easy_init();
    }
    answers_end = (const char *)bytes + length;
    json_t *first = json_loadb((const char *)bytes, line_length((const char *)bytes), 0, NULL);
    FILE *out = stdout, *err = stderr;
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        struct cli cli = {.options = {[OPTION_FILE] = "/dev/null",
                                      [OPTION_TO] = "pg2",
                                      [OPTION_ACCEPT_DATA_LOSS] = "",
                                      [OPTION_YES] = ""},
                          .arguments = {commands[i].argument},
                          .n_arguments = commands[i].argument != NULL,
                          .n_endpoints = 1,
                          .output = length % 8 == 0 ? OUTPUT_JSON : OUTPUT_TEXT,
                          .curl = curl};
        answers = (const char *)bytes;
        stdout = stderr = nowhere;
        int exit_code = commands[i].run(&cli);
        stdout = out;
        stderr = err;
        assert(exit_code >= EXIT_DONE && exit_code <= EXIT_UNKNOWN);
        assert(exit_code != EXIT_DONE || first != NULL || length == 0); /* Scripts believe it. */
    }
    stdout = stderr = nowhere;
    read_events(bytes, length);
    stdout = out;
    stderr = err;
    json_decref(first);
}
