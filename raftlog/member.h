/* Who is in the group, and how that is written into the log. */
#ifndef RAFTLOG_MEMBER_H
#define RAFTLOG_MEMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "base/fields.h"

#define RAFTLOG_MEMBERS_MAX 9

/* One controller, as the others know it. */
struct raftlog_member {
    uint32_t id;   /* Never 0, never used twice: whoever lost its disk comes back under another one. */
    char name[41]; /* [a-z0-9_-], as in its certificate */
    char peer[80]; /* "host:port" or "[addr]:port": where the others reach it */
    char api[80];  /* The same for its HTTPS interface. */
};

extern const struct schema raftlog_member_schema;

/* What a controller announces about its software. */
struct raftlog_release {
    char version[32]; /* "0.2.0" */
    uint32_t format;  /* The highest format that it can read (docs/reference/upgrading.md); 0: not known. */
};

struct group {
    uint64_t index; /* Of the entry that says so; not in its bytes. */
    unsigned n;
    struct group_member {
        struct raftlog_member member;
        bool voter; /* The others only copy the log. */
    } members[RAFTLOG_MEMBERS_MAX];
};

/* NULL when nobody has this id. */
const struct group_member *group_find(const struct group *group, uint32_t id);

/* The content of an entry that makes the group this one: libraft's encoding of a configuration, with a
 * member's name and addresses as the "address". The caller frees it. */
unsigned char *group_encode(const struct group *group, size_t *ret_length);

/* False for anything group_encode() would not have written. libraft's own decoder trusts its input: nothing
 * may reach it that has not passed here. */
bool group_decode(struct group *ret_group, const void *bytes, size_t length);

#endif
