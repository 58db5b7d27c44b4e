/* As much of HTTP/1.x as a health check needs: one request without a body, then the connection closes. */
#ifndef AGENT_HTTP_H
#define AGENT_HTTP_H

#include <stdbool.h>
#include <stddef.h>

enum { HTTP_LINE_SIZE = 1024, HTTP_HEAD_MAX = 16384 };

/* Only the request line is kept. All zeroes is a request of which nothing has arrived. */
struct http_request {
    char line[HTTP_LINE_SIZE];
    size_t line_length, head_length;
    bool has_line, is_in_header;

    /* Once it is complete: */
    int error;          /* The status to answer with, or 0. */
    bool wants_body;    /* GET rather than HEAD or OPTIONS. */
    const char *target; /* In @line. */
};

/* True: the request is complete, and must not be fed again. */
bool http_request_feed(struct http_request *request, const char *bytes, size_t length);

/* @body may be NULL. Returns the length. */
size_t http_format_response(int status, const char *body, char *ret_text, size_t size);

/* Decodes the first pair of "a=1&b=2", cut to fit. Returns the rest, or NULL if @query is empty. */
const char *http_query_next(const char *query, char *ret_name, size_t name_size, char *ret_value,
                            size_t value_size);

/* The first value of @name. */
bool http_query_get(const char *query, const char *name, char *ret_value, size_t size);

#endif
