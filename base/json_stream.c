#include "base/json_stream.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

static bool append(struct json_reader *reader, const char *bytes, size_t length)
{
    char *grown =
        length > JSON_LINE_MAX - reader->used ? NULL : realloc(reader->bytes, reader->used + length + 1);
    if (grown == NULL) {
        return false;
    }
    (void)memcpy(grown + reader->used, bytes, length);
    reader->bytes = grown;
    reader->used += length;
    return true;
}

bool json_reader_feed(struct json_reader *reader, const void *bytes, size_t length, json_reader_cb cb,
                      void *data)
{
    const char *rest = bytes, *end = rest + length;
    for (const char *line_end; (line_end = memchr(rest, '\n', (size_t)(end - rest))) != NULL;
         rest = line_end + 1) {
        if (!append(reader, rest, (size_t)(line_end - rest))) {
            return false;
        }
        json_t *message = json_loadb(reader->bytes, reader->used, JSON_REJECT_DUPLICATES, NULL);
        json_reader_release(reader);
        bool is_object = json_is_object(message), goes_on = is_object && cb(data, message);
        json_decref(message);
        if (!goes_on) {
            return is_object;
        }
    }
    return rest == end || append(reader, rest, (size_t)(end - rest));
}

void json_reader_release(struct json_reader *reader)
{
    free(reader->bytes);
    *reader = (struct json_reader){0};
}

void json_stream_write(struct tls_stream *stream, const json_t *message)
{
    char *text = json_dumps(message, JSON_COMPACT);
    if (text == NULL || tls_stream_queued(stream) > JSON_LINE_MAX) {
        tls_stream_close(stream, &(struct error){.code = ERR_IO, .message = "could not send a message"});
    } else {
        size_t length = strlen(text);
        text[length] = '\n';
        tls_stream_write(stream, text, length + 1);
    }
    free(text);
}

const char *json_text_at(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

uint64_t json_count_at(const json_t *object, const char *key)
{
    json_int_t number = json_integer_value(json_object_get(object, key));
    return number > 0 ? (uint64_t)number : 0;
}

bool json_flag_at(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

bool json_text_is(const json_t *object, const char *key, const char *text)
{
    return strcmp(json_text_at(object, key), text) == 0;
}

json_t *json_printable(const char *text)
{
    char *copy = allocate_copy(text, strlen(text) + 1);
    for (char *at = copy; *at != '\0'; at++) {
        *at = *at >= ' ' && *at < 0x7f ? *at : ' ';
    }
    json_t *string = *copy == '\0' ? NULL : json_string(copy);
    free(copy);
    return string;
}
