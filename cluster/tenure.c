#include "cluster/tenure.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

static const char *const kinds[] = {"foreign", "found", "failover", "loss", "restore"};

char *tenure_format(const struct tenure *tenure, char ret_name[TENURE_NAME_SIZE])
{
    return text_format(ret_name, TENURE_NAME_SIZE,
                       TENURE_PREFIX "%08" PRIX32 "-%" PRId64 "-%" PRIX32 "-%" PRIX64 "-%" PRIX32 "-%" PRIX64
                                     "-%08" PRIX32 "-%s",
                       tenure->timeline, tenure->from_ms, tenure->previous, tenure->previous_end,
                       tenure->parent, tenure->fork, tenure->fingerprint, kinds[tenure->kind]);
}

bool tenure_parse(const char *name, struct tenure *ret_tenure)
{
    char again[TENURE_NAME_SIZE];
    uint64_t numbers[7];
    if (!starts_with(name, TENURE_PREFIX)) {
        return false;
    }
    const char *at = name + strlen(TENURE_PREFIX);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        char *end;
        numbers[i] = strtoull(at, &end, i == 1 ? 10 : 16);
        at = end + (*end == '-');
    }
    *ret_tenure = (struct tenure){.timeline = (uint32_t)numbers[0],
                                  .from_ms = (int64_t)(numbers[1] & (INT64_MAX >> 10)),
                                  .previous = (uint32_t)numbers[2],
                                  .previous_end = numbers[3],
                                  .parent = (uint32_t)numbers[4],
                                  .fork = numbers[5],
                                  .fingerprint = (uint32_t)numbers[6]};
    while (ret_tenure->kind < TENURE_RESTORE && strcmp(at, kinds[ret_tenure->kind]) != 0) {
        ret_tenure->kind++;
    }
    return ret_tenure->parent < ret_tenure->timeline && strcmp(tenure_format(ret_tenure, again), name) == 0;
}
