#include "setup/files/login.h"

#include <openssl/evp.h>
#include <string.h>

#include "base/scram.h"
#include "cluster/hba.h"
#include "setup/host/text.h"

enum { MD5_TEXT_LENGTH = 35 };

/* Reads the next "field", in which two quotes stand for one. NULL: there is none. */
static const char *read_field(const char **rest)
{
    const char *at = strchr(*rest, '"');
    if (at == NULL) {
        return NULL;
    }
    char *field = text_printf("%s", at), *end = field;
    for (at++; *at != '\0' && (*at != '"' || at[1] == '"'); at += *at == '"' ? 2 : 1) {
        *end++ = *at;
    }
    *end = '\0';
    *rest = at + (*at == '"');
    return *at == '"' ? field : NULL;
}

json_t *login_read_users(const char *text)
{
    json_t *users = keep_json(json_object());
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        const char *rest = text_trim(*line);
        const char *name = *rest == '"' ? read_field(&rest) : NULL;
        const char *secret = name != NULL ? read_field(&rest) : NULL;
        if (secret != NULL) {
            put_text(users, name, secret);
        }
    }
    return users;
}

static const char *md5_format(const char *role, const char *password)
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    const char *salted = text_printf("%s%s", password, role), *text = "md5";
    (void)EVP_Digest(salted, strlen(salted), digest, &size, EVP_md5(), NULL);
    for (unsigned i = 0; i < size; i++) {
        text = text_printf("%s%02x", text, digest[i]);
    }
    return text;
}

enum secret login_classify(const char *role, const char *held, const char *stored)
{
    bool is_md5 = starts_with(stored, "md5") && strlen(stored) == MD5_TEXT_LENGTH;
    if (*held == '\0' || *stored == '\0') {
        return SECRET_NONE;
    }
    if (strcmp(held, stored) == 0) {
        return is_md5 ? SECRET_MD5 : SECRET_SCRAM;
    }
    bool is_right = is_md5 ? strcmp(md5_format(role, held), stored) == 0 : scram_accepts(stored, held);
    return is_right ? SECRET_PLAIN : SECRET_NONE;
}

bool login_asks_password(const json_t *rule)
{
    return text_lists("scram-sha-256,md5,password", hba_method(rule));
}

/* With auth_type hba, pam or ldap, PgBouncer may get what it needs from its client. @hopes: assume that it does. */
static bool can_answer(const struct login *login, const char *method, bool hopes)
{
    if (login->stored == SECRET_NONE ||
        (login->stored == SECRET_MD5 && strcmp(method, "scram-sha-256") == 0)) {
        return false;
    }
    if (login->held == SECRET_PLAIN || (hopes && text_lists("pam,ldap", login->auth_type))) {
        return true;
    }
    /* A verifier alone logs nobody in. PgBouncer takes the missing key from its client's SCRAM exchange. */
    bool has_key = text_lists(hopes ? "scram-sha-256,md5,hba" : "scram-sha-256,md5", login->auth_type);
    return strcmp(method, "password") != 0 &&
           (login->held == SECRET_MD5 || (login->held == SECRET_SCRAM && has_key));
}

bool login_may_work(const struct login *login, const json_t *rule)
{
    const char *method = hba_method(rule);
    return login_asks_password(rule)     ? can_answer(login, method, true)
           : strcmp(method, "peer") == 0 ? login->is_system_user || hba_has_option(rule, "map=")
                                         : strcmp(method, "reject") != 0;
}

bool login_survives(const struct login *login, const json_t *before, const json_t *after)
{
    const json_t *old_options = json_object_get(before, "options"),
                 *options = json_object_get(after, "options");
    const char *method = hba_method(after);
    if (hba_has_option(after, "clientcert=") && !hba_has_option(before, "clientcert=")) {
        return false;
    }
    return login_asks_password(after) ? can_answer(login, method, login_asks_password(before))
                                      : strcmp(method, "trust") == 0 ||
                                            (strcmp(method, hba_method(before)) == 0 &&
                                             (options == old_options || json_equal(options, old_options)));
}
