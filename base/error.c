#include "base/error.h"

#include <stdio.h>
#include <string.h>

#define X(name, text) #name,
static const char *const names[] = {ERROR_MAP(X)};
#undef X
#define X(name, text) text,
static const char *const texts[] = {ERROR_MAP(X)};
#undef X

const char *error_name(int code)
{
    return code >= 0 && code < ERR_NR ? names[code] : "UNRECOGNIZED";
}

const char *error_text(int code)
{
    return code >= 0 && code < ERR_NR ? texts[code] : "unrecognized error";
}

int error_set(struct error *err, int code, const char *format, ...)
{
    if (err == NULL) {
        return code;
    }
    va_list args;
    err->code = code;
    err->sqlstate[0] = err->reason_code[0] = err->subject[0] = err->detail[0] = err->hint[0] = '\0';
    va_start(args, format);
    (void)vsnprintf(err->message, sizeof err->message, format, args);
    va_end(args);
    /* libpq and OpenSSL end their messages with a line feed; ours are one line. */
    for (size_t n = strlen(err->message); n > 0 && err->message[n - 1] == '\n'; n--) {
        err->message[n - 1] = '\0';
    }
    return code;
}

int error_report(struct error *err, int code, struct problem problem)
{
    struct kept_problem copy;
    if (err == NULL) {
        return code;
    }
    problem_keep(&copy, problem);
    (void)error_set(err, code, "%s", copy.message);
    (void)memcpy(err->reason_code, copy.code, sizeof err->reason_code);
    (void)memcpy(err->subject, copy.subject, sizeof err->subject);
    (void)memcpy(err->detail, copy.detail, sizeof err->detail);
    (void)memcpy(err->hint, copy.hint, sizeof err->hint);
    return code;
}

struct problem error_problem(const struct error *err)
{
    return PROBLEM(err->reason_code, err->subject, err->message, err->detail, err->hint);
}

int error_wrap(struct error *err, const char *format, ...)
{
    if (err == NULL) {
        return ERR_UNKNOWN;
    }
    char inner[sizeof err->message];
    (void)memcpy(inner, err->message, sizeof inner);
    va_list args;
    va_start(args, format);
    int used = vsnprintf(err->message, sizeof err->message, format, args);
    va_end(args);
    if (used >= 0 && (size_t)used < sizeof err->message) {
        (void)snprintf(err->message + used, sizeof err->message - (size_t)used, ": %s", inner);
    }
    return err->code;
}
