#include "tests/sim/raft_disk.h"

#include <stdio.h>
#include <stdlib.h>

enum { SECTOR = 512 };

struct raftlog_member raft_disk_member(uint32_t id)
{
    struct raftlog_member member = {.id = id};
    (void)snprintf(member.name, sizeof member.name, "c%u", id);
    return member;
}

void raft_disk_init(struct raft_disk *disk, uint32_t id, unsigned founders)
{
    *disk = (struct raft_disk){.vote = {.id = id}};
    logfile_add_mark(&disk->file, 0);
    if (id > founders) {
        return;
    }
    struct group group = {.n = founders};
    for (unsigned i = 0; i < founders; i++) {
        group.members[i] = (struct group_member){.member = raft_disk_member(i + 1), .voter = true};
    }
    size_t length;
    unsigned char *bytes = group_encode(&group, &length);
    struct history_entry entry = {
        .term = 1, .type = HISTORY_MEMBERS, .length = (uint32_t)length, .bytes = bytes};
    disk->vote.term = 1;
    logfile_add_entry(&disk->file, 1, &entry);
    free(bytes);
}

void raft_disk_release(struct raft_disk *disk)
{
    raft_disk_cut_power(disk, 0);
    buffer_release(&disk->file);
}

int raft_disk_load(struct raft_disk *disk, struct history *ret_history, bool *ret_was_torn, struct error *err)
{
    size_t end = 0;
    int code = logfile_load(disk->file.bytes, disk->file.length, ret_history, &end, err);
    if (code == ERR_OK) {
        *ret_was_torn = end < disk->file.length;
        disk->file.length = end;
        logfile_add_mark(&disk->file, end);
    }
    return code;
}

struct raft_write *raft_disk_queue(struct raft_disk *disk, const struct buffer *records, bool replace,
                                   const struct ticket *ticket)
{
    struct raft_write **end = &disk->writes;
    while (*end != NULL) {
        end = &(*end)->next;
    }
    *end = allocate(sizeof **end);
    **end = (struct raft_write){.replace = replace, .ticket = *ticket};
    buffer_add(&(*end)->records, records->bytes, records->length);
    return *end;
}

static void write_oldest(struct raft_disk *disk)
{
    if (disk->writes->replace) {
        disk->file.length = 0;
        logfile_add_mark(&disk->file, 0);
    }
    buffer_add(&disk->file, disk->writes->records.bytes, disk->writes->records.length);
}

static void forget_oldest(struct raft_disk *disk)
{
    struct raft_write *write = disk->writes;
    disk->writes = write->next;
    buffer_release(&write->records);
    free(write);
}

struct ticket raft_disk_sync(struct raft_disk *disk)
{
    struct ticket ticket = disk->writes->ticket;
    write_oldest(disk);
    logfile_add_mark(&disk->file, disk->file.length);
    forget_oldest(disk);
    return ticket;
}

void raft_disk_cut_power(struct raft_disk *disk, uint32_t sectors)
{
    if (disk->writes != NULL && !disk->writes->replace) {
        size_t begin = disk->file.length;
        write_oldest(disk);
        for (size_t at = begin; at < disk->file.length; at++) {
            bool has_arrived = (sectors >> (at / SECTOR - begin / SECTOR) % 32 & 1) != 0;
            disk->file.bytes[at] = has_arrived ? disk->file.bytes[at] : 0;
        }
    } else if (disk->writes != NULL && (sectors & 1) != 0) {
        write_oldest(disk);
    }
    while (disk->writes != NULL) {
        forget_oldest(disk);
    }
}
