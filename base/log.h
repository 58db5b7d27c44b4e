/* Log lines: a stable event word, then keys. Runbooks and tests search for the word.
 *
 *     log_info("recovery.chosen", "cluster=%s epoch=%u node=%s", name, epoch, node);
 *
 * Keys and the boundaries of values come from the format string alone, never from the arguments. So callers pass
 * text as it is, and it is quoted and escaped here. A value that has literal spaces in the format is enclosed in
 * double quotes there. Every line above the debug level ends with a sentence for people, `msg=\"...\"`
 * (docs/reference/logs.md). Who decides what to do about an error logs it, once. Secrets are never logged. */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include <stdbool.h>

enum log_level { LOG_LEVEL_DEBUG, LOG_LEVEL_INFO, LOG_LEVEL_WARNING, LOG_LEVEL_ERROR };

/* Lines go to standard error; those that it does not take at once are counted, and lost. @json: one object a
 * line, with the same words as members. */
void log_configure(enum log_level least, bool json);
bool log_enabled(enum log_level level);
void log_line(enum log_level level, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#define log_debug(...)   (log_enabled(LOG_LEVEL_DEBUG) ? log_line(LOG_LEVEL_DEBUG, __VA_ARGS__) : (void)0)
#define log_info(...)    log_line(LOG_LEVEL_INFO, __VA_ARGS__)
#define log_warning(...) log_line(LOG_LEVEL_WARNING, __VA_ARGS__)
#define log_error(...)   log_line(LOG_LEVEL_ERROR, __VA_ARGS__)

#endif
