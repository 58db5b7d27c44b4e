#include "agent/lock.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "agent/files.h"

static int held_fd = -1;

int lock_take(const char *state_dir, const char *name)
{
    int fd = open(TEXT("%s/%s", state_dir, name), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0 && fcntl(fd, F_SETLK, &(struct flock){.l_type = F_WRLCK}) != 0) {
        int error = errno == EACCES ? EAGAIN : errno;
        (void)close(fd);
        errno = error;
        return -1;
    }
    return fd;
}

pid_t lock_find_holder(const char *state_dir, const char *name)
{
    struct flock lock = {.l_type = F_WRLCK};
    int fd = open(TEXT("%s/%s", state_dir, name), O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    bool is_held = fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    (void)close(fd);
    return !is_held ? 0 : lock.l_pid > 0 ? lock.l_pid : -1;
}

bool lock_as_agent(const char *state_dir)
{
    return lock_take(state_dir, "agent.lock") >= 0;
}

pid_t lock_find_agent(const char *state_dir)
{
    return lock_find_holder(state_dir, "agent.lock");
}

/* The file has the length 1 while it is in use, which needs no space on a full disk. */
bool lock_try(const char *state_dir, bool *ret_was_broken)
{
    int fd = lock_take(state_dir, "operation.lock");
    if (fd < 0) {
        return false;
    }
    held_fd = fd;
    *ret_was_broken = lseek(fd, 0, SEEK_END) != 0;
    return ftruncate(fd, 1) == 0;
}

void lock_release(void)
{
    if (held_fd >= 0) {
        int failed = ftruncate(held_fd, 0);
        (void)failed; /* The next holder then looks for leftovers in vain. */
        (void)close(held_fd);
        held_fd = -1;
    }
}

pid_t lock_holder(const char *state_dir)
{
    pid_t pid = lock_find_holder(state_dir, "operation.lock");
    return pid > 0 ? pid : 0;
}

json_t *lock_read_progress(const char *state_dir)
{
    char text[512];
    json_t *progress =
        json_loads(file_head(TEXT("%s/" PROGRESS_FILE, state_dir), text, sizeof text), 0, NULL);
    if (progress != NULL && json_integer_value(json_object_get(progress, "pid")) != lock_holder(state_dir)) {
        json_decref(progress);
        return NULL;
    }
    (void)json_object_del(progress, "pid");
    return progress;
}
