#include "agent/worker/root.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/filesystem.h"

json_t *root_ask(struct job *job, const char *unit, const json_t *message)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const struct timeval limit = {.tv_sec = (time_t)(job_remaining_ms(job) / 1000), .tv_usec = 1};
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char *text = json_dumps(message, JSON_COMPACT);
    json_t *answer = NULL;
    (void)text_format(address.sun_path, sizeof address.sun_path, "/run/%s.socket", unit);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0 &&
        connect(fd, (const struct sockaddr *)&address, sizeof address) == 0) {
        answer = write_all(fd, text != NULL ? text : "{}") && shutdown(fd, SHUT_WR) == 0
                     ? json_loadfd(fd, JSON_DISABLE_EOF_CHECK, NULL)
                     : NULL;
        errno = ENOMSG;
    }
    (void)close_keeping_errno(fd, true);
    free(text);
    return answer;
}

void verb_certificates(struct job *job)
{
    job->result = root_ask(job, "pgregent-certificates", job->arguments);
    if (job->result == NULL && errno != ENOMSG) {
        job_refuse(job,
                   PROBLEM(.code = "renewal_unavailable",
                           .message = PHRASE("could not connect to /run/pgregent-certificates.socket: %s",
                                             strerror(errno)),
                           .hint = "Run \"systemctl start pgregent-certificates.socket\" on that host. If it "
                                   "was set up by hand, renew its certificates by hand."));
    }
    if (job->result == NULL) {
        job_try_later(job, PROBLEM(.code = "renewal_unavailable",
                                   .message = "the unit that renews the certificates did not answer",
                                   .hint = "See \"journalctl -u 'pgregent-certificates@*'\" on that host."));
    }
}
