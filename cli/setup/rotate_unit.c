/* rotate certificates --serve: when the unit pgregent-rotation makes a pass over the hosts. Each pass is a process,
 * which gives back its lock and its memory. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cli/setup/rotation.h"
#include "setup/credentials/renewal.h"

/* This host's agent shows it to the leader (agent/process/expiry.c). */
#define FAILURE_FILE "/run/pgregent-rotation/failure.json"

enum { FIRST_CHECK_S = 60, BACKOFF_MOST_S = 600 };

static int run_pass(struct cli *cli, rotation_pass pass, bool checks)
{
    json_t *failure = NULL;
    int exit_code = settings_load(cli);
    exit_code = exit_code == EXIT_DONE ? pass(cli, checks, &failure) : exit_code;
    if (failure != NULL) {
        (void)file_put(FAILURE_FILE, keep_memory(json_dumps(failure, 0)), (uid_t)-1, (gid_t)-1, 0644, NULL);
    }
    return exit_code;
}

/* The checks go by the wall clock, as certificates do: one follows whenever that is set far ahead or back. */
int serve_rotation(struct cli *cli, rotation_pass pass)
{
    time_t checked_s = time(NULL), backoff_s = ROTATION_RETRY_S;
    time_t pause_s = renewal_is_due_here(CA_DIR, TLS_DIR) ? 0 : FIRST_CHECK_S;
    for (; path_exists(CA_DIR "/ca.key"); (void)sleep(ROTATION_RETRY_S)) {
        bool checks = llabs(time(NULL) - checked_s) >= pause_s;
        int status = 0;
        if (checks || path_exists(ROTATION_FILE)) {
            pid_t child = fork();
            if (child == 0) {
                return run_pass(cli, pass, checks);
            }
            if (child < 0 || waitpid(child, &status, 0) != child) {
                return complain(EXIT_FAILED, "could not start a process: %s", strerror(errno));
            }
        }
        if (checks) {
            checked_s = time(NULL);
            pause_s = status == 0                  ? ROTATION_CHECK_S
                      : backoff_s < BACKOFF_MOST_S ? backoff_s
                                                   : BACKOFF_MOST_S;
            backoff_s = status == 0 ? ROTATION_RETRY_S : 2 * pause_s;
        }
        if (!path_exists(ROTATION_FILE)) {
            (void)unlink(FAILURE_FILE);
        }
    }
    return EXIT_DONE;
}
