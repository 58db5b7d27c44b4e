#include "raftlog/store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mutant.h"
#include "raftlog/bytes.h"

#define CHUNK         (1u << 20) /* The log file grows by this: some thousand commands. */
#define NS_PER_MINUTE UINT64_C(60000000000)

struct batch {
    struct buffer records;
    bool replace;
    struct ticket ticket; /* sequence 0: nothing to do */
};

struct store {
    int directory, log, vote; /* -1: not there */
    size_t end, size;         /* Of the log's records, and of the file. The thread's own once it runs. */

    uv_thread_t thread;
    uv_mutex_t mutex; /* For all that follows. */
    uv_cond_t work;
    struct batch queued;
    struct ticket done;
    struct error error;
    uint64_t minute, sync_max_us[2]; /* In the minute before this one, and in this one. */
    bool closing;

    bool started, told_error; /* The loop's. */
    uv_async_t wake;
    struct store_callbacks callbacks;
    void (*closed)(void *data);
};

static int fail(struct error *err, const char *what)
{
    return error_set(err, ERR_IO, "%s: %s", what, strerror(errno));
}

static int write_all(int file, const void *bytes, size_t length, size_t offset)
{
    const char *at = bytes;
    while (length > 0) {
        ssize_t n = pwrite(file, at, length, (off_t)offset);
        if (n <= 0 && errno != EINTR) {
            return -1;
        }
        if (n > 0) {
            at += n;
            offset += (size_t)n;
            length -= (size_t)n;
        }
    }
    return 0;
}

static int write_zeros(int file, size_t offset, size_t end)
{
    static const char zeros[CHUNK / 16];
    while (offset < end) {
        size_t length = end - offset < sizeof zeros ? end - offset : sizeof zeros;
        if (write_all(file, zeros, length, offset) != 0) {
            return -1;
        }
        offset += length;
    }
    return 0;
}

/* The size changes in one step, and is always a whole number of chunks: a file cut short is noticed. */
static int grow(int file, size_t *size, size_t needed)
{
    while (*size < needed) {
        if (ftruncate(file, (off_t)(*size + CHUNK)) != 0 || write_zeros(file, *size, *size + CHUNK) != 0) {
            return -1;
        }
        *size += CHUNK;
    }
    return 0;
}

/* Everything up to here is on disk. The mark itself travels with the next batch. */
static int mark(struct store *store, struct error *err)
{
    struct buffer buffer = {0};
    logfile_add_mark(&buffer, store->end);
    int rv = write_all(store->log, buffer.bytes, buffer.length, store->end);
    store->end += buffer.length;
    buffer_release(&buffer);
    return rv == 0 ? ERR_OK : fail(err, "writing to the log");
}

static int append(struct store *store, const struct buffer *records, struct error *err)
{
    if (grow(store->log, &store->size, store->end + records->length + LOGFILE_HEADER_SIZE) != 0 ||
        write_all(store->log, records->bytes, records->length, store->end) != 0 ||
        (!MUTANT("r1-acknowledged-unsynced") && fdatasync(store->log) != 0)) {
        return fail(err, "writing to the log");
    }
    store->end += records->length;
    return ERR_OK;
}

static int replace(struct store *store, const struct buffer *records, struct error *err)
{
    struct buffer first = {0};
    logfile_add_mark(&first, 0);
    size_t size = 0, end = first.length + records->length;
    int file = openat(store->directory, "log.new", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    bool written = file >= 0 && grow(file, &size, end + LOGFILE_HEADER_SIZE) == 0 &&
                   write_all(file, first.bytes, first.length, 0) == 0 &&
                   write_all(file, records->bytes, records->length, first.length) == 0 && fsync(file) == 0 &&
                   renameat(store->directory, "log.new", store->directory, "log") == 0 &&
                   fsync(store->directory) == 0;
    buffer_release(&first);
    if (!written) {
        (void)fail(err, "writing a new log");
        if (file >= 0) {
            (void)close(file);
        }
        return ERR_IO;
    }
    if (store->log >= 0) {
        (void)close(store->log);
    }
    store->log = file;
    store->size = size;
    store->end = end;
    return ERR_OK;
}

int store_vote(struct store *store, const struct vote *vote, struct error *err)
{
    struct buffer slot = {0};
    vote_add(&slot, vote);
    bool written = true;
    for (size_t i = 0; i < 2; i++) {
        written = written && write_all(store->vote, slot.bytes, slot.length, i * slot.length) == 0 &&
                  fdatasync(store->vote) == 0;
    }
    buffer_release(&slot);
    return written ? ERR_OK : fail(err, "writing the vote");
}

/* The whole file, or NULL with the reason. */
static unsigned char *read_file(int file, size_t *ret_length, struct error *err)
{
    struct stat st;
    if (fstat(file, &st) != 0) {
        (void)fail(err, "reading");
        return NULL;
    }
    size_t length = (size_t)st.st_size, used = 0;
    unsigned char *bytes = allocate(length);
    while (used < length) {
        ssize_t n = pread(file, bytes + used, length - used, (off_t)used);
        if (n <= 0) {
            (void)fail(err, "reading");
            free(bytes);
            return NULL;
        }
        used += (size_t)n;
    }
    *ret_length = length;
    return bytes;
}

static int load_vote(struct store *store, struct vote *ret_vote, struct error *err)
{
    size_t length;
    unsigned char *bytes = read_file(store->vote, &length, err);
    int rv = bytes == NULL ? ERR_IO : vote_load(bytes, length, ret_vote, err);
    free(bytes);
    if (rv == ERR_OK) {
        rv = store_vote(store, ret_vote, err); /* Both copies whole again. */
    }
    return rv == ERR_OK ? rv : error_wrap(err, "vote");
}

static int load_log(struct store *store, struct history *ret_history, struct error *err)
{
    size_t length;
    unsigned char *bytes = read_file(store->log, &length, err);
    int rv = bytes == NULL ? ERR_IO : logfile_load(bytes, length, ret_history, &store->end, err);
    if (rv == ERR_OK && length % CHUNK != 0) {
        rv = error_set(err, ERR_DAMAGED, "the file is truncated");
    }
    store->size = length;
    /* Zeros where a torn batch was, or a hole that a crash left in grow(). What was read may not have been on disk yet; and
     * after an error there Linux takes it for written, and would not write it again by itself. */
    if (rv == ERR_OK &&
        (write_all(store->log, bytes, store->end, 0) != 0 ||
         write_zeros(store->log, store->end, length) != 0 ||
         grow(store->log, &store->size, store->end + LOGFILE_HEADER_SIZE) != 0 || fsync(store->log) != 0)) {
        rv = fail(err, "writing");
    }
    free(bytes);
    rv = rv == ERR_OK ? mark(store, err) : rv;
    return rv == ERR_OK ? rv : error_wrap(err, "log");
}

static int load(struct store *store, const char *directory, struct vote *ret_vote,
                struct history *ret_history, struct error *err)
{
    if ((mkdir(directory, 0700) != 0 && errno != EEXIST) ||
        (store->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0) {
        return fail(err, "opening the directory");
    }
    if (flock(store->directory, LOCK_EX | LOCK_NB) != 0) {
        return error_set(err, ERR_REFUSED, "another pgregentd is using this directory");
    }
    (void)unlinkat(store->directory, "log.new", 0);
    store->vote = openat(store->directory, "vote", O_RDWR | O_CLOEXEC);
    if (store->vote < 0 && errno != ENOENT) {
        return fail(err, "vote");
    }
    store->log = openat(store->directory, "log", O_RDWR | O_CLOEXEC);
    if (store->log < 0 && errno != ENOENT) {
        return fail(err, "log");
    }
    if (store->vote < 0 && store->log < 0) {
        ret_history->first = 1;
        return ERR_OK;
    }
    if (store->vote < 0 || store->log < 0) {
        return error_set(err, ERR_DAMAGED, "the file \"%s\" is missing", store->log < 0 ? "log" : "vote");
    }
    int rv = load_vote(store, ret_vote, err);
    if (rv == ERR_OK && ret_vote->id == 0) {
        rv = error_set(err, ERR_DAMAGED, "it went back in time: entries are missing that had been on disk");
    }
    return rv == ERR_OK ? load_log(store, ret_history, err) : rv;
}

int store_open(const char *directory, struct store **ret, struct vote *ret_vote, struct history *ret_history,
               struct error *err)
{
    struct store *store = allocate(sizeof *store);
    store->directory = store->log = store->vote = -1;
    *ret_vote = (struct vote){0};
    *ret_history = (struct history){0};
    int rv = load(store, directory, ret_vote, ret_history, err);
    if (rv != ERR_OK) {
        history_release(ret_history);
        store_close(store, NULL);
        return error_wrap(err, "%s", directory);
    }
    *ret = store;
    return ERR_OK;
}

int store_create(struct store *store, const struct vote *vote, const struct history *history,
                 struct error *err)
{
    if (store->vote < 0) {
        store->vote = openat(store->directory, "vote", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    }
    if (store->vote < 0) {
        return fail(err, "vote");
    }
    struct buffer records = {0};
    logfile_add_history(&records, history);
    int rv = store_vote(store, vote, err);
    rv = rv == ERR_OK ? replace(store, &records, err) : rv;
    rv = rv == ERR_OK ? mark(store, err) : rv;
    buffer_release(&records);
    return rv;
}

static void note_sync(struct store *store, uint64_t took_us)
{
    uint64_t minute = uv_hrtime() / NS_PER_MINUTE;
    if (minute != store->minute) {
        store->sync_max_us[0] = minute == store->minute + 1 ? store->sync_max_us[1] : 0;
        store->sync_max_us[1] = 0;
        store->minute = minute;
    }
    store->sync_max_us[1] = took_us > store->sync_max_us[1] ? took_us : store->sync_max_us[1];
}

/* Wait for something to do; false: nothing will come any more. */
static bool take_batch(struct store *store, struct batch *ret_batch)
{
    uv_mutex_lock(&store->mutex);
    while (!store->closing && store->queued.ticket.sequence == 0) {
        uv_cond_wait(&store->work, &store->mutex);
    }
    *ret_batch = store->queued;
    store->queued = (struct batch){0};
    uv_mutex_unlock(&store->mutex);
    return ret_batch->ticket.sequence != 0;
}

static void tell_loop(struct store *store, const struct ticket *done, uint64_t took_us,
                      const struct error *err)
{
    uv_mutex_lock(&store->mutex);
    if (err->code == ERR_OK) {
        store->done = *done;
        note_sync(store, took_us);
    }
    store->error = *err;
    uv_mutex_unlock(&store->mutex);
    (void)uv_async_send(&store->wake);
}

static void run(void *data)
{
    struct store *store = data;
    struct error err = {0};
    for (struct batch batch; take_batch(store, &batch); buffer_release(&batch.records)) {
        uint64_t begin_ns = uv_hrtime();
        if (err.code == ERR_OK) {
            (void)(batch.replace ? replace : append)(store, &batch.records, &err);
        }
        tell_loop(store, &batch.ticket, (uv_hrtime() - begin_ns) / 1000, &err);
        /* A commit waits for the lines above, and for nothing else. */
        if (err.code == ERR_OK && mark(store, &err) != ERR_OK) {
            tell_loop(store, NULL, 0, &err);
        }
    }
}

static void on_wake(uv_async_t *wake)
{
    struct store *store = wake->data;
    uv_mutex_lock(&store->mutex);
    struct ticket done = store->done;
    struct error err = store->error;
    store->done.sequence = 0;
    uv_mutex_unlock(&store->mutex);
    if (done.sequence != 0) {
        store->callbacks.stored(store->callbacks.data, &done);
    }
    if (err.code != ERR_OK && !store->told_error) {
        store->told_error = true;
        store->callbacks.failed(store->callbacks.data, &err);
    }
}

void store_start(struct store *store, uv_loop_t *loop, const struct store_callbacks *callbacks)
{
    store->callbacks = *callbacks;
    store->wake.data = store;
    store->started = true;
    if (uv_async_init(loop, &store->wake, on_wake) != 0 || uv_mutex_init(&store->mutex) != 0 ||
        uv_cond_init(&store->work) != 0 || uv_thread_create(&store->thread, run, store) != 0) {
        abort(); /* No memory for a thread when the process begins: nothing to tidy up for. */
    }
}

void store_write(struct store *store, const struct buffer *records, bool replaces,
                 const struct ticket *ticket)
{
    uv_mutex_lock(&store->mutex);
    if (replaces) { /* And with it all that is queued. */
        store->queued.records.length = 0;
        store->queued.replace = true;
    }
    buffer_add(&store->queued.records, records->bytes, records->length);
    store->queued.ticket = *ticket;
    uv_mutex_unlock(&store->mutex);
    uv_cond_signal(&store->work);
}

uint64_t store_sync_max_us(struct store *store)
{
    uv_mutex_lock(&store->mutex);
    note_sync(store, 0);
    const uint64_t *max_us = store->sync_max_us;
    uint64_t longest_us = max_us[0] > max_us[1] ? max_us[0] : max_us[1];
    uv_mutex_unlock(&store->mutex);
    return longest_us;
}

uint64_t store_free_bytes(const struct store *store)
{
    struct statvfs fs;
    return fstatvfs(store->directory, &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize : 0;
}

static void release(struct store *store)
{
    int files[] = {store->log, store->vote, store->directory};
    for (unsigned i = 0; i < sizeof files / sizeof *files; i++) {
        if (files[i] >= 0) {
            (void)close(files[i]);
        }
    }
    free(store);
}

static void on_closed(uv_handle_t *handle)
{
    struct store *store = handle->data;
    void (*closed)(void *) = store->closed;
    void *data = store->callbacks.data;
    release(store);
    closed(data);
}

void store_close(struct store *store, void (*closed)(void *data))
{
    if (!store->started) {
        release(store);
        return;
    }
    uv_mutex_lock(&store->mutex);
    store->closing = true;
    uv_cond_signal(&store->work);
    uv_mutex_unlock(&store->mutex);
    (void)uv_thread_join(&store->thread);
    uv_mutex_destroy(&store->mutex);
    uv_cond_destroy(&store->work);
    buffer_release(&store->queued.records);
    store->closed = closed;
    uv_close((uv_handle_t *)&store->wake, on_closed);
}
