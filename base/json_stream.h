/* JSON objects, one per line, over a TLS stream. */
#ifndef BASE_JSON_STREAM_H
#define BASE_JSON_STREAM_H

#include <jansson.h>

#include "base/tls.h"

enum { JSON_LINE_MAX = 256 * 1024 };

/* Collects bytes until a line is complete. All zeroes is an empty reader. */
struct json_reader {
    char *bytes;
    size_t used;
};

/* @message is borrowed for the call. Return false to drop the rest of the input. */
typedef bool (*json_reader_cb)(void *data, json_t *message);

/* False: a line is too long, or is no JSON object. */
bool json_reader_feed(struct json_reader *reader, const void *bytes, size_t length, json_reader_cb cb,
                      void *data);
void json_reader_release(struct json_reader *reader);

/* Closes the stream if the peer has stopped reading. */
void json_stream_write(struct tls_stream *stream, const json_t *message);

/* A member of @object, or "", 0 or false if it is missing, of another type or negative. @object may be NULL. */
const char *json_text_at(const json_t *object, const char *key);
uint64_t json_count_at(const json_t *object, const char *key);
bool json_flag_at(const json_t *object, const char *key);
bool json_text_is(const json_t *object, const char *key, const char *text);

/* A string of any bytes, as printable ASCII: it may come from another program, in any encoding. NULL for "". */
json_t *json_printable(const char *text);

#endif
