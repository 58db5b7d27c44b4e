/* Rules that can be left out, one at a time, to show that the tests notice. Nothing is left of it in a build
 * without -Dmutants=true.
 *
 *     PGREGENT_MUTANT=r9-any-standby
 *
 *     if (!MUTANT("r9-any-standby") && is_diverged(node)) { …refuse it… }
 *
 * tools/mutants.py has the table of all of them, with who finds each: `./dev verify mutants`. */
#ifndef BASE_MUTANT_H
#define BASE_MUTANT_H

#include <stdbool.h>

#ifdef PGREGENT_MUTANTS
#include <string.h>

extern char mutant[64]; /* As in the environment when the program began; "": none. */
#define MUTANT(name)                                                                                         \
    (memcmp(mutant, name, sizeof(name)) == 0) /* Of a known length: the compiler needs no call. */
#else
#define MUTANT(name) false
#endif

#endif
