#include "agent/worker/certificates.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/filesystem.h"

#define SOCKET_PATH "/run/pgregent-certificates.socket"

/* Each call on it ends with the job's time. */
static int connect_to_root(struct job *job)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = SOCKET_PATH};
    const struct timeval limit = {.tv_sec = (time_t)(job_remaining_ms(job) / 1000), .tv_usec = 1};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) != 0 ||
        connect(fd, (const struct sockaddr *)&address, sizeof address) != 0) {
        job_refuse(job,
                   PROBLEM(.code = "renewal_unavailable",
                           .message = PHRASE("could not connect to " SOCKET_PATH ": %s", strerror(errno)),
                           .hint = "Run \"systemctl start pgregent-certificates.socket\" on that host. If it "
                                   "was set up by hand, renew its certificates by hand."));
    }
    return fd;
}

void verb_certificates(struct job *job)
{
    int fd = connect_to_root(job);
    char *text = json_dumps(job->arguments, JSON_COMPACT);
    if (write_all(fd, text != NULL ? text : "{}") && shutdown(fd, SHUT_WR) == 0) {
        job->result = json_loadfd(fd, JSON_DISABLE_EOF_CHECK, NULL);
    }
    free(text);
    (void)close(fd);
    if (job->result == NULL) {
        job_try_later(job, PROBLEM(.code = "renewal_unavailable",
                                   .message = "the unit that renews the certificates did not answer",
                                   .hint = "See \"journalctl -u 'pgregent-certificates@*'\" on that host."));
    }
}
