/* Passes the web page's API calls on to the controllers. Each call has a thread, so that it can use the blocking
 * client of all other commands. All functions are for the main thread. */
#ifndef CLI_UI_PROXY_H
#define CLI_UI_PROXY_H

#include "cli/cli.h"

struct proxy;
struct proxy_call;

/* @wake is called from other threads, when a call has something to take. */
struct proxy *proxy_new(const struct cli *cli, void (*wake)(void *data), void *data);
/* Cancels the calls that are left, and waits for their threads. They can still be dropped. */
void proxy_stop(struct proxy *proxy);
/* After proxy_stop(). */
void proxy_free(struct proxy *proxy);

/* @body NULL: GET. Both are copied. Returns NULL if too many calls are under way. */
struct proxy_call *proxy_start(struct proxy *proxy, const char *target, const char *body, bool is_stream);

struct proxy_news {
    int status;  /* HTTP; 0: not known yet. */
    char *bytes; /* More of the body, for the caller to free; or NULL. */
    size_t length;
    bool is_last;
};
void proxy_take(struct proxy_call *call, struct proxy_news *ret_news);

/* The caller is done with @call, whether it has ended or not. */
void proxy_drop(struct proxy_call *call);

/* An error in the API's format, for the caller to free. */
char *proxy_format_error(const char *code, struct problem problem);

#endif
