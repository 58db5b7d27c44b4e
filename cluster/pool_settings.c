#include "cluster/pool_settings.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum {
    DEFAULT_CLIENTS = 5000, /* All clients choose the first host, and try no other if it is full. */
    OWN_CONNECTIONS = 10,   /* For the agents, a rejoin and the controllers' tests. */
    FIRST_POOLS = 5,        /* So many can fill at once before any agent has noticed. */
    SPARE_FILES = 20,
    NUMBER_MAX = 1000000,
};

static long larger(long a, long b)
{
    return a > b ? a : b;
}

static bool set_access(struct pool_settings *settings, const char *value, char ret_fault[PHRASE_SIZE])
{
    static const char *const words[] = {
        [ACCESS_REJECTS] = "rejects", [ACCESS_OPEN] = "open", [ACCESS_RULES] = "rules"};
    for (enum pool_access access = ACCESS_REJECTS; access <= ACCESS_RULES; access++) {
        if (*value == '\0' || strcasecmp(value, words[access]) == 0) {
            settings->access = access;
            return true;
        }
    }
    (void)text_format(ret_fault, PHRASE_SIZE, POOL_ACCESS " must be rules, open or rejects, not \"%.40s\"",
                      value);
    return false;
}

bool pool_settings_set(struct pool_settings *settings, const char *name, const char *value,
                       char ret_fault[PHRASE_SIZE])
{
    long *member = strcmp(name, POOL_CLIENTS) == 0     ? &settings->max_clients
                   : strcmp(name, POOL_SIZE_MOST) == 0 ? &settings->max_pool_size
                   : strcmp(name, POOL_RESERVED) == 0  ? &settings->reserved
                                                       : NULL;
    if (strcmp(name, POOL_ACCESS) == 0) {
        return set_access(settings, value, ret_fault);
    }
    if (member == NULL) {
        (void)text_format(ret_fault, PHRASE_SIZE,
                          "unknown parameter %s; there are " POOL_CLIENTS ", " POOL_SIZE_MOST
                          ", " POOL_RESERVED " and " POOL_ACCESS,
                          name);
        return false;
    }
    const long number = strtol(value, NULL, 10);
    const long least = member == &settings->max_pool_size ? 1 : OWN_CONNECTIONS;
    if (*value != '\0' &&
        (value[strspn(value, "0123456789")] != '\0' || number < least || number > NUMBER_MAX)) {
        (void)text_format(ret_fault, PHRASE_SIZE, "%s must be a whole number from %ld to %d, not \"%.40s\"",
                          name, least, NUMBER_MAX, value);
        return false;
    }
    *member = number;
    return true;
}

static long reserve(const struct pool_settings *settings)
{
    return settings->reserved != 0 ? settings->reserved : OWN_CONNECTIONS + settings->connections / 10;
}

bool pool_settings_fit(const struct pool_settings *settings, char ret_fault[PHRASE_SIZE])
{
    const long left = larger(settings->connections - reserve(settings), 0);
    (void)text_format(ret_fault, PHRASE_SIZE,
                      "max_connections leaves %ld connections for ordinary roles, and " POOL_RESERVED
                      " takes %ld, so PgBouncer's pools would have %ld%s",
                      settings->connections, reserve(settings), left,
                      left == 0 ? ""
                                : PHRASE(", fewer than " POOL_SIZE_MOST " = %ld", settings->max_pool_size));
    return left >= larger(settings->max_pool_size, 1);
}

long pool_headroom(const struct pool_settings *settings)
{
    return 5 + settings->connections / 20;
}

/* Direct clients cannot take the last tenth, or pooled ones would stand still. */
long pool_budget(const struct pool_settings *settings, long n_others)
{
    const long all = settings->connections;
    const long allowed = all - reserve(settings),
               spare = larger(all - n_others - pool_headroom(settings), all / 10);
    return larger(allowed < spare ? allowed : spare, 1);
}

long pool_first_size(const struct pool_settings *settings)
{
    const long size = larger(pool_budget(settings, 0) / FIRST_POOLS, 2);
    return settings->max_pool_size != 0 && settings->max_pool_size < size ? settings->max_pool_size : size;
}

static long max_clients(const struct pool_settings *settings)
{
    return settings->max_clients != 0 ? settings->max_clients : DEFAULT_CLIENTS;
}

/* The read pools have a budget of their own. */
long pool_files_needed(const struct pool_settings *settings)
{
    return max_clients(settings) + 2 * settings->connections + SPARE_FILES;
}

char *pool_limits_format(const struct pool_settings *settings, char ret_text[PHRASE_SIZE])
{
    return text_format(ret_text, PHRASE_SIZE,
                       "# pgregent-agent overwrites this file. Use \"pgregent config\", or pgbouncer.ini.\n"
                       "max_client_conn = %ld\ndefault_pool_size = %ld\nserver_idle_timeout = %d\n",
                       max_clients(settings), pool_first_size(settings), POOL_IDLE_S);
}
