/* Which errors mean that a server is broken. The simulator links this with the detector. */
#include <string.h>

#include "base/pg_limits.h"
#include "health/storage.h"

/* File names are not translated. */
static bool names_data_file(const char *message)
{
    static const char *const directories[] = {"base/", "global/", "pg_tblspc/", "pg_snapshots/"};
    for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++) {
        if (strstr(message, directories[i]) != NULL) {
            return true;
        }
    }
    return false;
}

bool error_means_broken(const struct error *err)
{
    if (err == NULL || err->code != ERR_REJECTED) {
        return false;
    }
    /* EACCES and EROFS share their code with a missing privilege, and a lost PG_VERSION with a wrong setting. */
    if (strcmp(err->sqlstate, "42501") == 0 || strcmp(err->sqlstate, "22023") == 0) {
        return names_data_file(err->message);
    }
    /* System errors; internal errors and corruption. */
    return strncmp(err->sqlstate, "58", 2) == 0 || strncmp(err->sqlstate, "XX", 2) == 0;
}

bool error_is_excused(const struct error *err)
{
    /* Credentials; no such database; a privilege or setting; a lock or timeout; a connection limit; a full disk. */
    static const char *const classes[] = {"28", "3D", "42", "22", "55", "57", "40", "53300", "53100"};
    if (err->code != ERR_REJECTED) { /* Half a login waits for a lock or a processor. */
        return err->code != ERR_CLOSED && err->code != ERR_NOT_LISTENING;
    }
    /* Without a code the refusal is libpq's own, as for a certificate, unless the backend has ended halfway. */
    bool is_listed = *err->sqlstate == '\0' && strstr(err->message, "SSL SYSCALL") == NULL &&
                     strstr(err->message, "unexpected") == NULL &&
                     strstr(err->message, "internal error") == NULL;
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        is_listed |= strncmp(err->sqlstate, classes[i], strlen(classes[i])) == 0;
    }
    return (is_listed || pg_lacks_locks(err)) && !error_means_broken(err);
}
