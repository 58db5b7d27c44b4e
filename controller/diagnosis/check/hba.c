#include "controller/diagnosis/check/hba.h"

#include <arpa/inet.h>
#include <string.h>

bool hba_address_parse(const char *text, struct hba_address *ret_address)
{
    *ret_address = (struct hba_address){0};
    if (inet_pton(AF_INET, text, ret_address->bytes) == 1) {
        ret_address->length = 4;
    } else if (inet_pton(AF_INET6, text, ret_address->bytes) == 1) {
        ret_address->length = 16;
    }
    return ret_address->length != 0;
}

void hba_add(struct hba *hba, enum hba_login login, const char *type, const char *address, const char *mask,
             bool rejects)
{
    struct hba_rule rule = {.login = login,
                            .with_tls = strcmp(type, "hostnossl") != 0,
                            .without_tls = strcmp(type, "hostssl") != 0,
                            .rejects = rejects};
    bool is_range = hba_address_parse(address, &rule.address) && hba_address_parse(mask, &rule.mask);
    bool is_certain = (is_range || strcmp(address, "all") == 0) && strstr(type, "gssenc") == NULL;
    if (!is_range) {
        rule.address.length = 0;
    }
    if (rejects && !is_certain) {
        return;
    }
    if (hba->n_rules == HBA_RULES_MAX) {
        hba->is_known = false;
    } else {
        hba->rules[hba->n_rules++] = rule;
    }
}

static bool covers(const struct hba_rule *rule, const struct hba_address *client)
{
    bool matches = rule->address.length == 0 || rule->address.length == client->length;
    for (unsigned i = 0; matches && i < rule->address.length; i++) {
        matches = ((rule->address.bytes[i] ^ client->bytes[i]) & rule->mask.bytes[i]) == 0;
    }
    return matches;
}

/* As in PostgreSQL, the first matching rule decides. */
static bool admits(const struct hba *hba, enum hba_login login, const struct hba_address *client,
                   bool uses_tls)
{
    for (unsigned i = 0; i < hba->n_rules; i++) {
        const struct hba_rule *rule = &hba->rules[i];
        if (rule->login == login && (uses_tls ? rule->with_tls : rule->without_tls) && covers(rule, client)) {
            return !rule->rejects;
        }
    }
    return false;
}

bool hba_refuses(const struct hba *hba, enum hba_login login, const char *address, bool has_tls)
{
    struct hba_address client;
    return hba->is_known && hba_address_parse(address, &client) && !admits(hba, login, &client, false) &&
           !(has_tls && admits(hba, login, &client, true));
}
