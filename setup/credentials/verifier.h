/* SCRAM verifiers for the passwords that pgregent generates. */
#ifndef SETUP_CREDENTIALS_VERIFIER_H
#define SETUP_CREDENTIALS_VERIFIER_H

/* scram_format(), with a salt that follows from the password. */
const char *verifier_format(const char *random_password);
/* The same with a salt that follows from @salt_seed, which need not be secret. */
const char *verifier_format_salted(const char *password, const char *salt_seed);

/* scram_derive() */
const char *password_derive(const char *secret, const char *purpose);

#endif
