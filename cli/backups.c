/* What `status` and `backup list` both say about the backups. */
#include <string.h>

#include "cli/cli.h"

void show_backups(const json_t *backups)
{
    const char *from = text_of(backups, "restorable_from"), *until = text_of(backups, "restorable_until");
    const char *proven = text_of(json_object_get(backups, "proven"), "time");
    const json_t *running = json_object_get(backups, "running"), *last = json_object_get(backups, "last");
    if (!json_is_object(backups)) {
        return;
    }
    say("restorable: ");
    if (json_is_object(json_object_get(json_object_get(last, "survey"), "problem"))) {
        say_in(stdout, COLOR_RED, "not now");
        say(", the repository cannot be read");
    } else if (*from == '\0') {
        say_in(stdout, COLOR_RED, "no");
        say(", there is no usable backup");
    } else {
        say("from %s to %s, ", SHOWN_TIME(from), SHOWN_TIME(until));
        if (json_is_object(json_object_get(json_object_get(last, "proof"), "problem"))) {
            say_in(stdout, COLOR_RED, "but the last test restore failed");
        } else {
            say("%s%s", *proven == '\0' ? "not proven yet" : "proven at ",
                *proven == '\0' ? "" : SHOWN_TIME(proven));
        }
    }
    if (json_is_object(running) && strcmp(text_of(running, "task"), "survey") != 0) {
        say("; a %s is running on %s",
            strcmp(text_of(running, "task"), "proof") == 0 ? "test restore" : "backup",
            text_of(running, "node"));
    }
    say("\n");
    JSON_EACH (span, json_object_get(backups, "earlier")) {
        say("also restorable: from %s to %s, of PostgreSQL %lld in %s\n", SHOWN_TIME(text_of(span, "from")),
            SHOWN_TIME(text_of(span, "until")), (long long)number_of(span, "version"),
            text_of(span, "location"));
    }
}
