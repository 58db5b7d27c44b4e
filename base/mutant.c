#include "base/mutant.h"

#ifdef PGREGENT_MUTANTS
#include <stdio.h>

char mutant[64];

/* Before main(), for every program alike. The decision core uses nothing but its own functions and memory, so
 * this reads what the C library hands to constructors. */
static void __attribute__((constructor)) choose(int argc, char **argv, char **environment)
{
    static const char key[] = "PGREGENT_MUTANT=";
    (void)argc;
    (void)argv;
    for (; *environment != NULL; environment++) {
        if (strncmp(*environment, key, sizeof key - 1) == 0) {
            (void)snprintf(mutant, sizeof mutant, "%s", *environment + sizeof key - 1);
        }
    }
}
#endif
