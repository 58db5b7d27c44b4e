/* SCRAM verifiers for the passwords that pgregent generates. */
#ifndef SETUP_VERIFIER_H
#define SETUP_VERIFIER_H

/* As PostgreSQL and PgBouncer store it, with a single iteration. Iterations protect a guessable password, and they are
 * most of what a login costs; these passwords have 192 random bits. The salt follows from the password, because
 * PgBouncer on every host needs the same verifier as PostgreSQL. */
const char *verifier_format(const char *random_password);
/* The same with a salt that follows from @salt_seed, which need not be secret. */
const char *verifier_format_salted(const char *password, const char *salt_seed);

/* A password for @purpose that any holder of @secret can compute, and that does not reveal @secret. */
const char *password_derive(const char *secret, const char *purpose);

#endif
