#include "cluster/repository_file.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/file.h"
#include "base/json_stream.h"
#include "base/names.h"
#include "cluster/repository_options.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789-"
#define WORD  LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ_."

#define NO_BREAK_SPACE   "\u00A0"
#define ZERO_WIDTH_SPACE "\u200B"

enum { SECTION_SIZE = 64, LINE_MAX_BYTES = 4096 };

static const char *const switch_patterns[] = {
    "*-async", "*-check",  "*-copy",  "checksum-page*", "*-auto",          "resume",   "*-fast",
    "*link",   "*-bundle", "*-block", "*-verify-*",     "*-missing-retry", "compress", NULL};
/* pgBackRest still takes these without "repo1-". */
static const char *const former_patterns[] = {"retention-*", "hardlink", NULL};

/* With those that word processors and web pages put in. */
static const char *const blanks[] = {" ", "\t", NO_BREAK_SPACE, ZERO_WIDTH_SPACE, NULL};
static const char *const quotes[][2] = {{"\"", "\""},         {"'", "'"},           {"\u201C", "\u201D"},
                                        {"\u2018", "\u2019"}, {"\u201E", "\u201C"}, {"\u201D", "\u201D"},
                                        {"\u00AB", "\u00BB"}};

/* --- Words */

static bool has_only(const char *text, const char *characters)
{
    return *text != '\0' && text[strspn(text, characters)] == '\0';
}

static char *strip(char *text, const char *const *kinds)
{
    for (size_t i = 0; kinds[i] != NULL;) {
        if (starts_with(text, kinds[i])) {
            text += strlen(kinds[i]);
            i = 0;
        } else if (ends_with(text, kinds[i])) {
            text[strlen(text) - strlen(kinds[i])] = '\0';
            i = 0;
        } else {
            i++;
        }
    }
    return text;
}

static char *trim(char *text)
{
    return strip(text, blanks);
}

static char *fold(char *text)
{
    for (char *at = text; *at != '\0'; at++) {
        *at = (char)(*at == '_' ? '-' : tolower((unsigned char)*at));
    }
    return text;
}

/* Without a comment behind it, and without quotes around it. */
static char *unwrap(char *text)
{
    for (size_t i = 0; i < sizeof quotes / sizeof quotes[0]; i++) {
        char *end =
            starts_with(text, quotes[i][0]) ? strstr(text + strlen(quotes[i][0]), quotes[i][1]) : NULL;
        const char *rest = end != NULL ? end + strlen(quotes[i][1]) : NULL;
        if (rest != NULL && strchr("#;", rest[strspn(rest, " \t")]) != NULL) {
            *end = '\0';
            return trim(text + strlen(quotes[i][0]));
        }
    }
    for (char *at = text; *at != '\0'; at++) {
        if (isblank((unsigned char)*at) && (at[1] == '#' || at[1] == ';')) {
            *at = '\0';
            break;
        }
    }
    return trim(text);
}

static const char *read_value(const char *name, char *value)
{
    if (strstr(name, "-pass") != NULL) { /* As pgBackRest does. Any other reading would lock a repository. */
        return strip(value, ARGUMENTS(" ", "\t"));
    }
    value = unwrap(trim(value));
    if (matches_any(switch_patterns, name)) {
        const char *word = PHRASE(" %s ", fold(value));
        if (strstr(" yes true on 1 ", word) != NULL) {
            return "y";
        }
        return strstr(" no false off 0 ", word) != NULL ? "n" : value;
    }
    return ends_with(name, "-type") || ends_with(name, "-style") ? fold(value) : value;
}

const char *repository_find_odd_passphrase(const json_t *options)
{
    const char *passphrase = json_text_at(options, "repo1-cipher-pass");
    if (strstr(passphrase, FILE_BAD_BYTE) != NULL) {
        return "bytes that are not UTF-8";
    }
    if (contains_any(passphrase, ARGUMENTS(NO_BREAK_SPACE, ZERO_WIDTH_SPACE))) {
        return "a no-break space or an invisible character";
    }
    if (strcmp(unwrap(TEXT("%s", passphrase)), passphrase) != 0) {
        return "quotes around it or a comment behind it";
    }
    return starts_with(passphrase, "${") && ends_with(passphrase, "}") ? "the name of a variable in its place"
                                                                       : NULL;
}

/* --- Lines */

/* As in pgBackRest, a section of a higher rank overrides the others wherever it stands. */
enum rank { RANK_GLOBAL, RANK_GLOBAL_COMMAND, RANK_STANZA, RANK_STANZA_COMMAND, RANK_OTHER };

struct reading {
    const char *stanza;
    json_t *options;
    struct repository_remarks *remarks;
    json_t *stanzas; /* Has the sections that name a data directory, as every stanza does. */
    bool has_own_section;
    /* There is a pass over the file for each rank. The last one also makes the remarks. */
    enum rank wanted;
    json_t *found;
    /* The present line, and its section. */
    unsigned number;
    enum rank rank;
    char section[SECTION_SIZE], command[SECTION_SIZE]; /* The second has its colon. */
};

#define DOUBT(reading, format, ...)                                                                          \
    (void)text_format((reading)->remarks->doubt, PHRASE_SIZE, "line %u: " format, (reading)->number,         \
                      __VA_ARGS__)

static bool read_heading(struct reading *reading, char *line)
{
    if (!ends_with(line, "]")) {
        return false;
    }
    line[strlen(line) - 1] = '\0';
    char *name = trim(line + 1), *colon = strchr(name, ':');
    *reading->command = '\0';
    if (colon != NULL) {
        (void)text_format(reading->command, SECTION_SIZE, "%.60s:", fold(trim(colon + 1)));
    }
    name[strcspn(name, ": ")] = '\0';
    (void)text_format(reading->section, SECTION_SIZE, "%s", has_only(name, WORD) ? name : "?");
    reading->rank = RANK_OTHER;
    if (strcmp(name, reading->stanza) == 0) {
        reading->rank = colon != NULL ? RANK_STANZA_COMMAND : RANK_STANZA;
        reading->has_own_section = true;
    } else if (strcasecmp(name, "global") == 0) {
        reading->rank = colon != NULL ? RANK_GLOBAL_COMMAND : RANK_GLOBAL;
    }
    return true;
}

static int refuse_line(const struct reading *reading, struct error *err)
{
    return error_set(err, ERR_INVALID,
                     "line %u: expected an option of pgBackRest, such as repo1-s3-region=eu-west-1",
                     reading->number);
}

static int take_option(struct reading *reading, const char *name, const char *value, struct error *err)
{
    /* The plan shows one retention, and backup and expire must agree on it. */
    const char *key = PHRASE("%s%s", starts_with(name, "repo1-retention-") ? "" : reading->command, name);
    const char *earlier = json_string_value(json_object_get(reading->found, key)), *other;
    json_t *ignored;
    void *next;
    if (earlier != NULL && !option_is_list(name) && strcmp(earlier, value) != 0) {
        DOUBT(reading, "%s is set a second time, to another value", name);
    }
    if (strstr(value, FILE_BAD_BYTE) != NULL && strcmp(name, "repo1-cipher-pass") != 0) {
        DOUBT(reading, "%s has bytes that are not UTF-8: save the file as UTF-8", name);
    }
    json_object_foreach_safe(reading->options, next, other, ignored)
    {
        if (ends_with(other, PHRASE(":%s", key))) { /* [STANZA] overrides [global:COMMAND]. */
            (void)json_object_del(reading->options, other);
        }
    }
    const bool adds = earlier != NULL && option_is_list(name);
    json_t *whole = adds ? json_sprintf("%s\n%s", earlier, value) : json_string(value);
    return json_object_set_new(reading->found, key, whole) == 0 ? ERR_OK : refuse_line(reading, err);
}

/* Other stanzas are left out. But a section that only seems to be one was written for this cluster. */
static void remark_on_other(struct reading *reading, const char *name)
{
    const char *section = reading->section;
    const bool is_stanza = json_object_get(reading->stanzas, section) != NULL;
    if (!reading->has_own_section && strcasecmp(section, reading->stanza) == 0) {
        DOUBT(reading,
              "the stanza is \"%.63s\", so [%s] is not its section: rename that, or pass --stanza %s",
              reading->stanza, section, section);
    } else if (!is_stanza && (!reading->has_own_section || option_is_secret(name))) {
        DOUBT(reading, "%.60s is under [%s], which is not read: move it to [global] or [%.63s]", name,
              section, reading->stanza);
    } else if (strcmp(name, "repo1-cipher-pass") == 0 && json_object_get(reading->options, name) == NULL) {
        DOUBT(reading, "repo1-cipher-pass is only in the section of another stanza than \"%.63s\"",
              reading->stanza);
    }
    options_note_left_out(
        reading->remarks->left_out, name, reading->number,
        PHRASE("[%s] is not the section of the stanza \"%.63s\"", section, reading->stanza));
}

/* Without the number, the unit would change the meaning of another retention. */
static bool is_lone_unit(const json_t *options, const char *name)
{
    return strcmp(name, "repo1-retention-full-type") == 0 &&
           json_object_get(options, "repo1-retention-full") == NULL;
}

static int read_option(struct reading *reading, const char *name, const char *value, struct error *err)
{
    if (reading->rank == RANK_OTHER) {
        if (matches_any(ARGUMENTS("pg[0-9]*-path", "db*-path"), name)) {
            (void)json_object_set_new(reading->stanzas, reading->section, json_true());
        }
        if (reading->wanted == RANK_OTHER) {
            remark_on_other(reading, name);
        }
        return ERR_OK;
    }
    /* It may be a mistyped passphrase, say. repository_check() has the words for one that is refused. */
    if (!option_is_known(name) && !option_is_refused(name)) {
        return error_set(err, ERR_INVALID,
                         "line %u: pgregent does not know the option %.60s: correct or remove it",
                         reading->number, name);
    }
    const char *objection = option_is_known(name) ? option_find_objection(name, value) : NULL;
    if (reading->wanted == RANK_OTHER && is_lone_unit(reading->options, name)) {
        objection = "the file has no repo1-retention-full";
    }
    if (reading->wanted == RANK_OTHER && objection != NULL) {
        options_note_left_out(reading->remarks->left_out, name, reading->number, objection);
    }
    return reading->rank == reading->wanted && objection == NULL ? take_option(reading, name, value, err)
                                                                 : ERR_OK;
}

/* Ends @line before its "=". NULL: it is no option. */
static char *split_option(char *line, char **ret_value)
{
    char *equals = strchr(line, '=');
    /* A key in base64 that stands alone on its line must not be quoted as a name. */
    if (equals == NULL ||
        (equals[strspn(equals, "= \t")] == '\0' && line + strspn(line, LOWER " \t") != equals)) {
        return NULL;
    }
    *equals = '\0';
    *ret_value = equals + 1;
    char *name = fold(trim(line));
    return has_only(name, LOWER) ? name : NULL;
}

static int read_line(struct reading *reading, char *line, struct error *err)
{
    char *trimmed = trim(TEXT("%s", line)), *value = NULL;
    if (*trimmed == '[') {
        return read_heading(reading, unwrap(trimmed)) ? ERR_OK : refuse_line(reading, err);
    }
    if (*trimmed == '\0' || *trimmed == '#' || *trimmed == ';') {
        return ERR_OK;
    }
    const char *written = split_option(line, &value);
    if (written == NULL) {
        return reading->rank == RANK_OTHER ? read_option(reading, "text", "", err)
                                           : refuse_line(reading, err);
    }
    const char *name = PHRASE("%s%s", matches_any(former_patterns, written) ? "repo1-" : "", written);
    return read_option(reading, name, read_value(name, value), err);
}

static int read_pass(struct reading *reading, const char *text, struct error *err)
{
    int code = ERR_OK;
    reading->number = 0;
    reading->rank = RANK_GLOBAL;
    *reading->command = '\0';
    for (const char *at = text; *at != '\0' && code == ERR_OK;) {
        char line[LINE_MAX_BYTES];
        const size_t length = strcspn(at, "\r\n");
        reading->number++;
        if (length >= sizeof line) {
            return error_set(err, ERR_INVALID, "line %u is too long", reading->number);
        }
        code = read_line(reading, text_format(line, sizeof line, "%.*s", (int)length, at), err);
        at += length;
        at += *at == '\r';
        at += *at == '\n';
    }
    return code;
}

int repository_read_options(const char *text, const char *stanza, json_t *options,
                            struct repository_remarks *remarks, struct error *err)
{
    struct reading reading = {
        .stanza = stanza, .options = options, .remarks = remarks, .stanzas = json_object()};
    int code = ERR_OK;
    *remarks->doubt = '\0';
    for (reading.wanted = RANK_GLOBAL; reading.wanted <= RANK_OTHER && code == ERR_OK; reading.wanted++) {
        reading.found = json_object();
        code = read_pass(&reading, text, err);
        (void)json_object_update_new(options, reading.found);
    }
    json_decref(reading.stanzas);
    if (is_lone_unit(options, "repo1-retention-full-type")) {
        (void)json_object_del(options, "repo1-retention-full-type");
    }
    if (json_text_is(options, "repo1-cipher-type", "none") &&
        json_object_get(options, "repo1-cipher-pass") != NULL) {
        (void)text_format(remarks->doubt, PHRASE_SIZE,
                          "repo1-cipher-pass has no effect with repo1-cipher-type=none");
    }
    return code;
}
