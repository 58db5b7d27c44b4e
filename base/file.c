#include "base/file.h"

#include <errno.h>
#include <iconv.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FILE_SIZE_MAX = 1 << 20 };

static int read_all(FILE *file, const char *path, char *ret_text, size_t *ret_length, struct error *err)
{
    *ret_length = fread(ret_text, 1, FILE_SIZE_MAX + 1, file);
    if (ferror(file) != 0) {
        return error_set(err, ERR_IO, "%s: %s", path, strerror(errno));
    }
    if (*ret_length > FILE_SIZE_MAX) {
        return error_set(err, ERR_INVALID, "%s: the file is larger than the limit of 1MB", path);
    }
    ret_text[*ret_length] = '\0';
    return ERR_OK;
}

/* Windows editors and PowerShell write UTF-16 with a byte-order mark. Returns the length of the mark. */
static size_t find_encoding(const char *bytes, size_t length, const char **ret_encoding)
{
    static const struct {
        const char *mark, *encoding;
    } marks[] = {
        {"\xef\xbb\xbf", "UTF-8"}, {"\xff\xfe", "UTF-16LE"}, {"\xfe\xff", "UTF-16BE"}, {"", "UTF-8"}};
    size_t i = 0;
    while (length < strlen(marks[i].mark) || memcmp(bytes, marks[i].mark, strlen(marks[i].mark)) != 0) {
        i++;
    }
    *ret_encoding = marks[i].encoding;
    return strlen(marks[i].mark);
}

/* Replaces @text by its UTF-8 form. */
static int decode(const char *path, char **text, size_t *length, struct error *err)
{
    const char *encoding;
    size_t mark = find_encoding(*text, *length, &encoding);
    size_t left = *length - mark, room = left * strlen(FILE_BAD_BYTE);
    iconv_t converter = iconv_open("UTF-8", encoding);
    if ((intptr_t)converter == -1) {
        return error_set(err, ERR_INVALID, "%s: cannot convert from %s: save the file as UTF-8", path,
                         encoding);
    }
    char *in = *text + mark, *decoded = malloc(room + 1), *out = decoded;
    while (decoded != NULL && iconv(converter, &in, &left, &out, &room) == (size_t)-1 && errno != E2BIG) {
        out = stpcpy(out, FILE_BAD_BYTE);
        room -= strlen(FILE_BAD_BYTE);
        in++;
        left--;
    }
    (void)iconv_close(converter);
    if (decoded == NULL) {
        return error_set(err, ERR_NOMEM, "%s: %s", path, error_text(ERR_NOMEM));
    }
    *out = '\0';
    free(*text);
    *text = decoded;
    *length = (size_t)(out - decoded);
    return strlen(decoded) == *length
               ? ERR_OK
               : error_set(err, ERR_INVALID, "%s: contains zero bytes: save the file as UTF-8 text", path);
}

int file_read(const char *path, char **ret_text, size_t *ret_length, struct error *err)
{
    *ret_text = NULL;
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (file == NULL) {
        return error_set(err, ERR_IO, "%s: %s", path, strerror(errno));
    }
    char *text = malloc(FILE_SIZE_MAX + 1);
    int rv = text == NULL ? error_set(err, ERR_NOMEM, "%s: %s", path, error_text(ERR_NOMEM))
                          : read_all(file, path, text, ret_length, err);
    if (file != stdin) {
        (void)fclose(file);
    }
    if (rv == ERR_OK && text != NULL) {
        rv = decode(path, &text, ret_length, err);
    }
    if (rv != ERR_OK) {
        free(text);
        return rv;
    }
    *ret_text = text;
    return ERR_OK;
}
