#include "cluster/promotion.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

static const char *const kinds[] = {"foreign", "found", "failover", "loss", "restore"};

char *promotion_format(const struct promotion *promotion, char ret_name[PROMOTION_NAME_SIZE])
{
    return text_format(ret_name, PROMOTION_NAME_SIZE,
                       PROMOTION_PREFIX "%08" PRIX32 "-%" PRId64 "-%" PRIX32 "-%" PRIX64 "-%" PRIX32
                                        "-%" PRIX64 "-%08" PRIX32 "-%s",
                       promotion->timeline, promotion->from_ms, promotion->previous, promotion->previous_end,
                       promotion->parent, promotion->fork, promotion->fingerprint, kinds[promotion->kind]);
}

bool promotion_parse(const char *name, struct promotion *ret_promotion)
{
    char again[PROMOTION_NAME_SIZE];
    uint64_t numbers[7];
    if (!starts_with(name, PROMOTION_PREFIX)) {
        return false;
    }
    const char *at = name + strlen(PROMOTION_PREFIX);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        char *end;
        numbers[i] = strtoull(at, &end, i == 1 ? 10 : 16);
        at = end + (*end == '-');
    }
    *ret_promotion = (struct promotion){.timeline = (uint32_t)numbers[0],
                                        .from_ms = (int64_t)(numbers[1] & (INT64_MAX >> 10)),
                                        .previous = (uint32_t)numbers[2],
                                        .previous_end = numbers[3],
                                        .parent = (uint32_t)numbers[4],
                                        .fork = numbers[5],
                                        .fingerprint = (uint32_t)numbers[6]};
    while (ret_promotion->kind < PROMOTION_RESTORE && strcmp(at, kinds[ret_promotion->kind]) != 0) {
        ret_promotion->kind++;
    }
    return ret_promotion->parent < ret_promotion->timeline &&
           strcmp(promotion_format(ret_promotion, again), name) == 0;
}
