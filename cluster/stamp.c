#include "cluster/stamp.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

bool stamp_parse(const char *text, struct stamp *ret_stamp)
{
    (void)memset(ret_stamp, 0, sizeof *ret_stamp);
    return strcmp(text, "none") == 0 ||
           /* NOLINTNEXTLINE(cert-err34-c): the controllers wrote these numbers, so they are in range. */
           sscanf(text, "%40[^/]/%40[^/]/%40[^/]/e%" SCNu32 "/r%" SCNu64, ret_stamp->group,
                  ret_stamp->cluster, ret_stamp->node, &ret_stamp->epoch, &ret_stamp->rule_number) == 5;
}

bool group_succeeds(const char *group, const char *former)
{
    const size_t length = 2 * (size_t)GROUP_ID_HALF;
    return strlen(group) == length && strlen(former) == length && strcmp(group, former) != 0 &&
           strncmp(group, former + GROUP_ID_HALF, GROUP_ID_HALF) == 0;
}
