#include "base/failpoint.h"

#ifdef PGREGENT_FAILPOINTS
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "base/text.h"

/* The entry for @name in what is left of PGREGENT_FAILPOINT; NULL: none. */
static char *find_entry(const char *name)
{
    static char *points;
    const char *text = getenv("PGREGENT_FAILPOINT");
    if (points == NULL && text != NULL) {
        points = strdup(text);
    }
    char *entry = points;
    size_t length = strlen(name);
    while (entry != NULL && (strncmp(entry, name, length) != 0 || entry[length] != ':')) {
        entry = strchr(entry, ',');
        entry = entry == NULL ? NULL : entry + 1;
    }
    return entry;
}

bool failpoint_reached(const char *name)
{
    char *entry = find_entry(name);
    if (entry == NULL) {
        return false;
    }
    const char *action = entry + strlen(name) + 1;
    *entry = '-'; /* No name begins like this. */
    log_warning("failpoint", "name=%s action=%.*s", name, (int)strcspn(action, ","), action);
    if (starts_with(action, "crash")) {
        (void)raise(SIGKILL);
    } else if (starts_with(action, "stop")) {
        (void)raise(SIGSTOP);
    } else if (starts_with(action, "delay=")) {
        long ms = strtol(action + strlen("delay="), NULL, 10);
        struct timespec pause = {ms / 1000, ms % 1000 * 1000000};
        (void)nanosleep(&pause, NULL);
    }
    return starts_with(action, "error");
}
#endif
