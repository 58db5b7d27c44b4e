#include "agent/pooler/pool_sizes.h"

#include <limits.h>

static long smaller(long a, long b)
{
    return a < b ? a : b;
}

static long larger(long a, long b)
{
    return a > b ? a : b;
}

/* The connections of a pool of @size. */
typedef long (*forecast)(const struct pool_use *use, long size);

static long if_all_are_busy(const struct pool_use *use, long size)
{
    return larger(use->held, smaller(use->clients, size));
}

static long if_all_have_one(const struct pool_use *use, long size)
{
    return smaller(use->clients + use->held, size);
}

static long once_drained(const struct pool_use *use, long size)
{
    return smaller(use->held + use->waiting, size);
}

static long until_drained(const struct pool_use *use, long size)
{
    return larger(use->held, once_drained(use, size));
}

struct server {
    const struct pool_use *uses;
    size_t n;
    bool is_primary;
};

static long sum(const struct server *server, forecast count, long size)
{
    long total = 0;
    for (const struct pool_use *use = server->uses; use < server->uses + server->n; use++) {
        total += use->is_on_primary == server->is_primary ? count(use, size) : 0;
    }
    return total;
}

static long largest_within(const struct server *server, forecast count, long limit)
{
    long low = 1, high = limit;
    while (low < high) {
        const long middle = (low + high + 1) / 2;
        if (sum(server, count, middle) <= limit) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    return low;
}

/* A size beyond what this host's clients could fill is a risk until the next look, so it is granted only on demand. */
struct pool_plan pool_sizes_plan(const struct pool_use *uses, size_t n, const struct pool_settings *settings,
                                 long n_others)
{
    struct pool_plan plan = {.drains_above = settings->max_pool_size};
    long safe = pool_first_size(settings), demanded = 0;
    long most = settings->max_pool_size != 0 ? settings->max_pool_size : LONG_MAX;
    for (size_t i = 0; i < n; i++) {
        if (!uses[i].is_remote) {
            safe = larger(safe, uses[i].clients);
            demanded = larger(demanded, uses[i].held + uses[i].waiting);
        }
    }
    for (int i = 0; i < 2; i++) {
        const struct server server = {uses, n, .is_primary = i == 0};
        const long budget = pool_budget(settings, server.is_primary ? n_others : 0);
        /* A small pool may borrow, or each of the controllers' tests would drain a large one. */
        const long ceiling = budget + pool_headroom(settings) / 2;
        const long fair = largest_within(&server, once_drained, budget);
        if (sum(&server, until_drained, fair) > ceiling) {
            plan.drains_above = plan.drains_above != 0 ? smaller(plan.drains_above, fair) : fair;
        }
        most = smaller(most, smaller(fair, largest_within(&server, until_drained, ceiling)));
        safe = smaller(safe, largest_within(&server, if_all_are_busy, budget));
        plan.has_too_many_pools |= sum(&server, if_all_have_one, 1) > budget;
        plan.is_overfull |= 3 * sum(&server, once_drained, 1) > (plan.has_too_many_pools ? 1 : 2) * budget;
        plan.is_crowded |= 2 * sum(&server, once_drained, LONG_MAX) > budget;
    }
    plan.size = smaller(most, larger(safe, demanded));
    return plan;
}
