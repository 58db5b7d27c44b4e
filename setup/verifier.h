/* SCRAM verifiers for the passwords that pgregent generates. */
#ifndef SETUP_VERIFIER_H
#define SETUP_VERIFIER_H

/* As PostgreSQL and PgBouncer store it, with a single iteration. Iterations protect a guessable password, and they are
 * most of what a login costs; these passwords have 192 random bits. The salt follows from the password, because
 * PgBouncer on every host needs the same verifier as PostgreSQL. */
const char *verifier_format(const char *random_password);

#endif
