/* Lists a key of Patroni's with what becomes of it. */
#include <string.h>

#include "setup/host/text.h"
#include "setup/patroni/translate.h"

void patroni_note(struct patroni_account *account, enum patroni_fate fate, const char *key,
                  const char *outcome)
{
    if (json_object_get(account->keys[fate], outcome) == NULL) {
        (void)json_object_set_new(account->keys[fate], outcome, json_object());
    }
    (void)json_object_set_new(json_object_get(account->keys[fate], outcome), key, json_true());
}

const char *patroni_show_key(const char *key)
{
    enum { SHOWN_MAX = 127 };
    size_t length = strspn(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-");
    length = length < SHOWN_MAX ? length : SHOWN_MAX;
    return text_printf("%.*s%s", (int)length, key, key[length] == '\0' && length > 0 ? "" : "?");
}

struct patroni_key patroni_descend(const struct patroni_key *key, const char *name, json_t *value)
{
    struct patroni_key inner = *key;
    inner.name = name;
    inner.path = text_printf("%s%s%s", key->path, *key->path == '\0' ? "" : ".", patroni_show_key(name));
    inner.value = value;
    return inner;
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as patroni_parse() allows. */
void patroni_decide(const struct patroni_key *key, enum patroni_fate fate, const char *outcome)
{
    const char *name;
    json_t *value;
    if (json_object_size(key->value) == 0 || fate == PATRONI_AT_RISK) {
        patroni_note(key->account, fate, key->path, outcome);
        return;
    }
    json_object_foreach(key->value, name, value)
    {
        const struct patroni_key inner = patroni_descend(key, name, value);
        patroni_decide(&inner, fate, outcome);
    }
}
