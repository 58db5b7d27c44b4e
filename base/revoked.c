#include "base/revoked.h"

#include <string.h>

#include "base/tls.h"

enum { NAME_LENGTH_MAX = 64 };

static json_t *in_force;
static unsigned generation;

bool revoked_is_name(const char *name)
{
    size_t length = strlen(name);
    return length > 0 && length <= NAME_LENGTH_MAX &&
           strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") == length;
}

bool revoked_is_list(json_t *list)
{
    const char *name;
    json_t *until;
    json_object_foreach(list, name, until)
    {
        if (!revoked_is_name(name) || json_integer_value(until) <= 0 ||
            json_integer_value(until) > UINT32_MAX) {
            return false;
        }
    }
    return json_is_object(list);
}

bool revoked_replace(const json_t *list)
{
    if (list == NULL ? json_object_size(in_force) == 0 : json_equal(list, revoked_list())) {
        return false;
    }
    json_decref(in_force);
    in_force = json_deep_copy(list);
    generation++;
    return true;
}

json_t *revoked_list(void)
{
    if (in_force == NULL) {
        in_force = json_object();
    }
    return in_force;
}

unsigned revoked_generation(void)
{
    return generation;
}

int64_t revoked_until_s(const char *name)
{
    return json_integer_value(json_object_get(in_force, name));
}

int revoked_check(const X509 *certificate, struct error *err)
{
    struct tls_identity identity;
    if (certificate == NULL || json_object_size(in_force) == 0) {
        return ERR_OK;
    }
    tls_identity_read(certificate, &identity);
    int64_t until_s = revoked_until_s(identity.name);
    return until_s == 0 || identity.issued_s > until_s
               ? ERR_OK
               : error_set(err, ERR_REJECTED, "the certificate of %s was revoked when that host was removed",
                           identity.name);
}
