#include "controller/service/daemon/descriptors.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    WANTED_LIMIT = 16384,
    SPARES = 4, /* A login needs a socket, and reads files besides. */
    LOOK_EVERY_MS = 1000,
    SHORT_LOOKS_MAX = 3,
};

void descriptors_raise_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < WANTED_LIMIT) {
        limit.rlim_cur = limit.rlim_max < WANTED_LIMIT ? limit.rlim_max : WANTED_LIMIT;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

static bool is_short(void)
{
    int spares[SPARES], n = 0;
    while (n < SPARES && (spares[n] = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0)) >= 0) {
        n++;
    }
    const bool is = n < SPARES && errno == EMFILE;
    while (n > 0) {
        (void)close(spares[--n]);
    }
    return is;
}

bool descriptors_are_exhausted(uint64_t now_ms)
{
    static uint64_t due_ms;
    static unsigned n_short_looks;
    if (now_ms >= due_ms) {
        due_ms = now_ms + LOOK_EVERY_MS;
        n_short_looks = is_short() ? n_short_looks + 1 : 0;
    }
    return n_short_looks >= SHORT_LOOKS_MAX;
}
