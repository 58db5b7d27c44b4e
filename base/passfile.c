#include "base/passfile.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/filesystem.h"
#include "base/memory.h"
#include "base/scram.h"
#include "base/text.h"

#define GENERATION_MARK "# pgregent generation "
#define SPARE_MARK      "# pgregent spare "

enum {
    USER_FIELD = 3,
    ITERATIONS_MOST = 1 << 16, /* A verifier may come from another host, and must not stall this one. */
};

/* --- Spares */

const struct spare *passfile_find(const struct passfile *passfile, int64_t generation)
{
    for (unsigned i = 0; i < passfile->n_spares; i++) {
        if (passfile->spares[i].generation == generation) {
            return &passfile->spares[i];
        }
    }
    return NULL;
}

int64_t passfile_newest(const struct passfile *passfile)
{
    return passfile->n_spares > 0 ? passfile->spares[0].generation : 0;
}

static bool is_storable(const char *text, const char *forbidden)
{
    return strlen(text) < PASSWORD_SIZE && strpbrk(text, forbidden) == NULL;
}

/* A companion shows that the generation is the password's own, and not where some host has found it. */
static bool supersedes(const struct spare *spare, const struct spare *other)
{
    bool has_companion = *spare->companion != '\0';
    return has_companion != (*other->companion != '\0') ? has_companion
                                                        : spare->generation > other->generation;
}

static bool precedes(const struct spare *spare, const struct spare *other)
{
    return spare->generation != other->generation ? spare->generation > other->generation
                                                  : strcmp(spare->password, other->password) < 0;
}

static void insert(struct passfile *passfile, int64_t generation, const char *password, const char *companion)
{
    struct spare spare = {.generation = generation}, *spares = passfile->spares;
    if (generation < 0 || generation > INT64_MAX / 2 || *password == '\0' || !is_storable(password, "\r\n") ||
        !is_storable(companion, "\r\n ")) {
        return;
    }
    (void)text_format(spare.password, sizeof spare.password, "%s", password);
    (void)text_format(spare.companion, sizeof spare.companion, "%s",
                      strcmp(companion, "-") == 0 ? "" : companion);
    unsigned at = 0;
    while (at < passfile->n_spares && strcmp(spares[at].password, password) != 0) {
        at++;
    }
    if (at < passfile->n_spares && !supersedes(&spare, &spares[at])) {
        return;
    }
    if (at < passfile->n_spares) {
        passfile->n_spares--;
        memmove(&spares[at], &spares[at + 1], (passfile->n_spares - at) * sizeof spare);
    }
    at = 0;
    while (at < passfile->n_spares && precedes(&spares[at], &spare)) {
        at++;
    }
    if (at < SPARES_MAX) {
        passfile->n_spares += passfile->n_spares < SPARES_MAX;
        memmove(&spares[at + 1], &spares[at], (passfile->n_spares - 1 - at) * sizeof spare);
        spares[at] = spare;
    }
}

/* One that an operator has written goes just behind the generation that it has replaced. */
static void keep_password(struct passfile *passfile)
{
    for (unsigned i = 0; i < passfile->n_spares; i++) {
        if (strcmp(passfile->spares[i].password, passfile->password) == 0) {
            return;
        }
    }
    insert(passfile, passfile->generation > 0 ? passfile->generation - 1 : 0, passfile->password, "");
}

void passfile_add(struct passfile *passfile, int64_t generation, const char *password, const char *companion)
{
    keep_password(passfile);
    insert(passfile, generation, password, companion);
}

void passfile_activate(struct passfile *passfile, int64_t generation)
{
    const struct spare *found = passfile_find(passfile, generation);
    if (found != NULL && generation > passfile->generation) {
        const struct spare spare = *found;
        keep_password(passfile);
        memcpy(passfile->password, spare.password, sizeof passfile->password);
        passfile->generation = generation;
    }
}

void passfile_merge(struct passfile *passfile, const struct passfile *other)
{
    for (const struct spare *spare = other->spares; spare < other->spares + other->n_spares; spare++) {
        passfile_add(passfile, spare->generation, spare->password, spare->companion);
    }
    passfile_activate(passfile, other->generation);
}

enum fit passfile_fit(const struct passfile *passfile, const char *verifier)
{
    if (*passfile->password == '\0' || !starts_with(verifier, SCRAM_PREFIX) ||
        strtol(verifier + strlen(SCRAM_PREFIX), NULL, 10) > ITERATIONS_MOST) {
        return FIT_UNKNOWN;
    }
    if (scram_accepts(verifier, passfile->password)) {
        return FIT_YES;
    }
    /* libpq normalizes other passwords first, and may take another line. */
    bool is_plain = !passfile->has_more_lines;
    for (const char *at = passfile->password; *at != '\0'; at++) {
        is_plain &= *at >= ' ' && *at < 0x7f;
    }
    return is_plain ? FIT_NO : FIT_UNKNOWN;
}

/* --- Text */

/* Returns the end of the field: a colon, or the end of the line. @ret_value is empty if it is too long. */
static const char *read_field(const char *at, char ret_value[PASSWORD_SIZE])
{
    size_t length = 0;
    for (; *at != '\0' && *at != ':' && *at != '\r'; at++, length++) {
        at += *at == '\\' && at[1] != '\0' && at[1] != '\r';
        if (length < PASSWORD_SIZE) {
            ret_value[length] = *at;
        }
    }
    ret_value[length < PASSWORD_SIZE ? length : 0] = '\0';
    return at;
}

static void write_field(FILE *out, const char *value, const char *end)
{
    for (; *value != '\0'; value++) {
        (void)fprintf(out, "%s%c", *value == ':' || *value == '\\' ? "\\" : "", *value);
    }
    (void)fputs(end, out);
}

/* Where the password begins, or NULL unless @line is one of @user. */
static const char *find_password(const char *line, const char *user)
{
    char value[PASSWORD_SIZE];
    if (*line == '#') {
        return NULL;
    }
    for (int field = 0; field <= USER_FIELD; field++) {
        line = read_field(line, value);
        if (*line++ != ':') {
            return NULL;
        }
    }
    return strcmp(value, user) == 0 ? line : NULL;
}

static bool is_exception(const char *password)
{
    char value[PASSWORD_SIZE];
    return strcmp(read_field(password, value), PASSFILE_EXCEPTION) == 0;
}

static void read_spare(char *rest, struct passfile *passfile)
{
    const char *generation = strsep(&rest, " "), *companion = strsep(&rest, " ");
    if (rest != NULL) {
        insert(passfile, strtoll(generation, NULL, 10), rest, companion);
    }
}

void passfile_parse(const char *text, const char *user, struct passfile *ret_passfile)
{
    char *copy = allocate_copy(text, strlen(text) + 1), *rest = copy, *line;
    unsigned n_lines = 0;
    *ret_passfile = (struct passfile){0};
    (void)text_format(ret_passfile->user, sizeof ret_passfile->user, "%s", user);
    while ((line = strsep(&rest, "\n")) != NULL) {
        const char *password = find_password(line, user);
        if (starts_with(line, GENERATION_MARK)) {
            int64_t generation = strtoll(line + strlen(GENERATION_MARK), NULL, 10);
            ret_passfile->generation = generation > 0 ? generation : 0;
        } else if (starts_with(line, SPARE_MARK)) {
            read_spare(line + strlen(SPARE_MARK), ret_passfile);
        } else if (password != NULL && !is_exception(password) && n_lines++ == 0) {
            (void)read_field(password, ret_passfile->password);
        }
    }
    ret_passfile->has_more_lines = n_lines > 1;
    free(copy);
}

static void write_lines(FILE *out, const char *text, const struct passfile *passfile)
{
    char *copy = allocate_copy(text, strlen(text) + 1), *rest = copy, *line;
    struct passfile old;
    passfile_parse(text, passfile->user, &old);
    bool is_new = passfile->generation > old.generation, has_line = false;
    while ((line = strsep(&rest, "\n")) != NULL) {
        const char *password = find_password(line, passfile->user);
        if (*line == '\0' || starts_with(line, GENERATION_MARK) || starts_with(line, SPARE_MARK) ||
            (password != NULL && is_exception(password))) {
            continue;
        }
        has_line |= password != NULL;
        if (password != NULL && is_new) {
            (void)fprintf(out, "%.*s", (int)(password - line), line);
            write_field(out, passfile->password, "\n");
        } else {
            (void)fprintf(out, "%s\n", line);
        }
    }
    if (!has_line && is_new) {
        (void)fprintf(out, "*:*:*:%s:", passfile->user);
        write_field(out, passfile->password, "\n");
    }
    free(copy);
}

char *passfile_format(const char *text, const struct passfile *passfile,
                      const struct passfile_exception *exceptions, unsigned n_exceptions)
{
    char *formatted = NULL;
    size_t length;
    FILE *out = string_open(&formatted, &length);
    for (unsigned i = 0; i < n_exceptions; i++) {
        write_field(out, exceptions[i].host, ":");
        write_field(out, exceptions[i].port, ":*:");
        write_field(out, passfile->user, ":");
        write_field(out, exceptions[i].password, PASSFILE_EXCEPTION "\n");
    }
    write_lines(out, text, passfile);
    if (passfile->generation > 0) {
        (void)fprintf(out, GENERATION_MARK "%" PRId64 "\n", passfile->generation);
    }
    for (const struct spare *it = passfile->spares; it < passfile->spares + passfile->n_spares; it++) {
        (void)fprintf(out, SPARE_MARK "%" PRId64 " %s %s\n", it->generation,
                      *it->companion != '\0' ? it->companion : "-", it->password);
    }
    if (fclose(out) != 0) {
        abort();
    }
    return formatted;
}

/* --- The file */

static int fail(struct error *err, const char *verb, const char *path)
{
    return error_set(err, errno == ENOENT ? ERR_NOT_FOUND : ERR_IO, "could not %s %s: %s", verb, path,
                     strerror(errno));
}

static int read_text(const char *path, char ret_text[PASSFILE_SIZE], struct error *err)
{
    path_keep_private(path);
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    ssize_t length = fd < 0 ? -1 : read(fd, ret_text, PASSFILE_SIZE);
    if (length == PASSFILE_SIZE) {
        errno = EFBIG;
        length = -1;
    }
    ret_text[length < 0 ? 0 : length] = '\0';
    return close_keeping_errno(fd, length >= 0) ? ERR_OK : fail(err, "read", path);
}

int passfile_load(const char *path, const char *user, struct passfile *ret_passfile, struct error *err)
{
    char text[PASSFILE_SIZE];
    int rv = read_text(path, text, err);
    passfile_parse(text, user, ret_passfile);
    return rv;
}

int passfile_store(const char *path, const struct passfile *passfile,
                   const struct passfile_exception *exceptions, unsigned n_exceptions, struct error *err)
{
    char old[PASSFILE_SIZE];
    int rv = read_text(path, old, err);
    if (rv != ERR_OK) {
        return rv;
    }
    char *text = passfile_format(old, passfile, exceptions, n_exceptions);
    rv = strcmp(text, old) == 0 || file_overwrite(path, strlen(old), text, true) ? ERR_OK
                                                                                 : fail(err, "write", path);
    free(text);
    return rv;
}
