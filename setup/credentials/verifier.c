#include "setup/credentials/verifier.h"

#include "base/scram.h"
#include "setup/host/text.h"

const char *verifier_format_salted(const char *password, const char *salt_seed)
{
    char verifier[SCRAM_TEXT_SIZE];
    return text_printf("%s", scram_format(password, salt_seed, verifier));
}

const char *verifier_format(const char *random_password)
{
    return verifier_format_salted(random_password, random_password);
}

const char *password_derive(const char *secret, const char *purpose)
{
    char password[SCRAM_TEXT_SIZE];
    return text_printf("%s", scram_derive(secret, purpose, password));
}
