#include "controller/diagnosis/check/hba.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/json_stream.h"
#include "cluster/hba.h"

static bool may_have_client(const json_t *rule, const struct hba_client *client)
{
    const char *type = json_text_at(rule, "type");
    const bool is_range =
        *json_text_at(rule, "netmask") != '\0' || strcmp(json_text_at(rule, "address"), "all") == 0;
    if (strcmp(type, "local") == 0 || strcmp(type, client->has_tls ? "hostnossl" : "hostssl") == 0 ||
        (hba_rejects(rule) && (!is_range || ends_with(type, "gssenc")))) {
        return false;
    }
    return !is_range || hba_has_address(rule, client);
}

static bool may_have_names(const json_t *rule, const struct hba_login *login)
{
    const bool admits = !hba_rejects(rule);
    const bool has_database = login->database == NULL
                                  ? hba_lists(rule, "database", "replication")
                                  : hba_has_database(rule, login->database, login->role, login->groups) ||
                                        (admits && hba_has_foreign_pattern(rule, "database"));
    return has_database && (hba_has_role(rule, login->role, login->groups) ||
                            (admits && hba_has_foreign_pattern(rule, "user_name")));
}

/* As in PostgreSQL, the first matching rule decides. */
static bool may_admit(const struct access_rules *rules, const struct hba_login *login, bool uses_tls)
{
    const struct hba_client client = {.address = login->address, .has_tls = uses_tls};
    for (size_t i = 0; i < rules->n; i++) {
        json_t *rule = hba_parse(rules->list[i].text);
        const bool applies = may_have_client(rule, &client) && may_have_names(rule, login);
        const bool rejects = hba_rejects(rule);
        json_decref(rule);
        if (applies) {
            return !rejects;
        }
    }
    return false;
}

bool hba_refuses(const struct access_rules *rules, struct hba_login login)
{
    struct in6_addr bytes;
    return inet_pton(strchr(login.address, ':') == NULL ? AF_INET : AF_INET6, login.address, &bytes) == 1 &&
           !may_admit(rules, &login, false) && !(login.has_tls && may_admit(rules, &login, true));
}

bool hba_bans(const struct access_rules *rules, const char *role, const json_t *groups)
{
    bool bans = false, may_admit_some = false;
    for (size_t i = 0; !bans && !may_admit_some && i < rules->n; i++) {
        json_t *rule = hba_parse(rules->list[i].text);
        const bool has_role = hba_has_role(rule, role, groups);
        if (hba_rejects(rule)) {
            bans = has_role && json_text_is(rule, "type", "host") && hba_lists(rule, "database", "all") &&
                   (json_text_is(rule, "address", "all") || json_text_is(rule, "netmask", "0.0.0.0"));
        } else {
            may_admit_some = !json_text_is(rule, "type", "local") &&
                             (has_role || hba_has_foreign_pattern(rule, "user_name"));
        }
        json_decref(rule);
    }
    return bans;
}
