/* Files with the expected output of a test, named relative to this directory. */
#ifndef TESTS_GOLDEN_H
#define TESTS_GOLDEN_H

/* Fail unless file @name contains exactly @text. */
void golden_expect(const char *name, const char *text);

/* The same, but with PGREGENT_UPDATE_GOLDEN=1 in the environment the file is rewritten first. */
void golden_expect_or_update(const char *name, const char *text);

#endif
