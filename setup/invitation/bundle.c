#include "setup/invitation/bundle.h"

#include <ctype.h>
#include <string.h>

#include "base/address.h"
#include "base/container.h"
#include "setup/host/network.h"
#include "setup/host/text.h"
#include "vip/config.h"

enum { FORMAT = 1, VERSION_LEAST = 13, VERSION_MOST = 99, PORT_MOST = 65535 };

/* For json_pack() and, with addresses, for json_unpack(). */
#define LAYOUT                                                                                               \
    "{s:s, s:s, s:I, s:O, s:s, s:s, s:s, s:s, s:b, s:s, s:s, s:s, s:s, s:i, s:i, s:s, s:O, s:s, s:s, s:s}"
#define MEMBERS(b)                                                                                           \
    "name", b name, "address", b address, "expires", b expires_s, "files", b files, "cluster", b cluster,    \
        "endpoints", b endpoints, "networks", b networks, "client_method", b client_method, "verifies",      \
        b verifies, "controller_password", b controller_password, "replication_password",                    \
        b replication_password, "pooler_password", b pooler_password, "origin_address", b origin_address,    \
        "origin_port", b origin_port, "version", b version, "system_identifier", b system_identifier,        \
        "settings", b settings, "hba", b hba, "ident", b ident, "specification", b specification

const char *const bundle_pairs[] = {"controller", "agent", "server", "operator", NULL};

/* One that needs no escape in a passfile or in userlist.txt. */
static bool is_password(const char *text)
{
    const char *at = text;
    while (isgraph((unsigned char)*at) && strchr(":\\\"", *at) == NULL) {
        at++;
    }
    return at != text && *at == '\0';
}

static bool is_address(const char *text)
{
    const char *normal = network_normalize(text);
    return normal != NULL ? strcmp(normal, text) == 0 : container_is_here() && network_is_name(text);
}

static bool are_endpoints(const char *text)
{
    char **item = text_split(text, ','), host[64];
    uint16_t port;
    while (*item != NULL && address_parse(*item, host, sizeof host, &port)) {
        item++;
    }
    return *text != '\0' && *item == NULL;
}

static bool are_named_texts(json_t *object)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        if (!json_is_string(value) || !islower((unsigned char)*name) || starts_with(name, "include") ||
            name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_.-")] != '\0') {
            return false;
        }
    }
    return json_is_object(object);
}

static const char *find_bad_member(const struct bundle *b)
{
    const struct {
        const char *name;
        bool is_good;
    } members[] = {
        {"name", text_is_name(b->name)},
        {"address", is_address(b->address)},
        {"files", are_named_texts(b->files)},
        {"cluster", text_is_name(b->cluster)},
        {"endpoints", are_endpoints(b->endpoints)},
        {"networks", network_is_list(b->networks)},
        {"vip", b->vip == NULL || vip_address_parse(b->vip, &(struct vip_address){0})},
        {"client_method", *b->client_method == '\0' || text_lists("scram-sha-256,md5", b->client_method)},
        {"clients", b->clients == NULL || (network_is_list(b->clients) && b->direct_method != NULL &&
                                           text_lists("scram-sha-256,md5", b->direct_method))},
        {"controller_password", is_password(b->controller_password)},
        {"replication_password", is_password(b->replication_password)},
        {"pooler_password", is_password(b->pooler_password)},
        {"origin_address", is_address(b->origin_address)},
        {"origin_port", b->origin_port > 0 && b->origin_port <= PORT_MOST},
        {"version", b->version >= VERSION_LEAST && b->version <= VERSION_MOST},
        {"settings", are_named_texts(b->settings)},
        {"declared", b->declared == NULL || are_named_texts(b->declared)},
    };
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        if (!members[i].is_good) {
            return members[i].name;
        }
    }
    return NULL;
}

int bundle_decode(json_t *json, struct bundle *ret_bundle, struct error *err)
{
    json_error_t why;
    json_int_t format = json_integer_value(json_object_get(json, "pgregent_bundle"));
    *ret_bundle = (struct bundle){0};
    if (format != FORMAT) {
        return error_set(err, ERR_INVALID, "%s",
                         format > FORMAT ? "it is from a newer release of pgregent" : "it is not a bundle");
    }
    int failed = json_unpack_ex(json, &why, 0, LAYOUT, MEMBERS(&ret_bundle->));
    (void)keep_json(ret_bundle->files);
    (void)keep_json(ret_bundle->settings);
    ret_bundle->declared = keep_json(json_incref(json_object_get(json, "declared")));
    ret_bundle->guards_pooler = json_is_true(json_object_get(json, "guards_pooler"));
    ret_bundle->acks = (int)json_integer_value(json_object_get(json, "acks"));
    ret_bundle->vip = json_string_value(json_object_get(json, "vip"));
    ret_bundle->clients = json_string_value(json_object_get(json, "clients"));
    ret_bundle->direct_method = json_string_value(json_object_get(json, "direct_method"));
    ret_bundle->first_identifier = json_string_value(json_object_get(json, "first_identifier"));
    if (failed != 0) {
        return error_set(err, ERR_INVALID, "it is damaged: %s", why.text);
    }
    const char *bad = find_bad_member(ret_bundle);
    return bad == NULL ? ERR_OK : error_set(err, ERR_INVALID, "it is damaged: %s is not valid", bad);
}

const char *bundle_file(const struct bundle *bundle, const char *name)
{
    return json_string_value(json_object_get(bundle->files, name));
}

const char *bundle_first_identifier(const struct bundle *bundle)
{
    return bundle->first_identifier != NULL ? bundle->first_identifier : bundle->system_identifier;
}

int bundle_parse(const char *text, struct bundle *ret_bundle, struct error *err)
{
    /* jansson's message would quote the text, which is secret. */
    json_t *json = keep_json(json_loads(text, JSON_REJECT_DUPLICATES, NULL));
    int rv = json == NULL ? error_set(err, ERR_INVALID, "it is not a bundle, or it is cut off")
                          : bundle_decode(json, ret_bundle, err);
    for (const char *const *pair = bundle_pairs; rv == ERR_OK && *pair != NULL; pair++) {
        if (bundle_file(ret_bundle, "ca.crt") == NULL || bundle_file(ret_bundle, "server-ca.crt") == NULL ||
            bundle_file(ret_bundle, text_printf("%s.crt", *pair)) == NULL ||
            bundle_file(ret_bundle, text_printf("%s.key", *pair)) == NULL) {
            rv = error_set(err, ERR_INVALID, "it is damaged: a certificate is missing");
        }
    }
    return rv;
}

json_t *bundle_encode(const struct bundle *bundle)
{
    json_t *json = keep_json(json_pack(LAYOUT, MEMBERS(bundle->)));
    if (json_object_size(bundle->declared) > 0) {
        (void)json_object_set(json, "declared", bundle->declared);
    }
    (void)json_object_update_new(json, json_pack("{s:s*, s:s*, s:s*, s:s*}", "vip", bundle->vip, "clients",
                                                 bundle->clients, "direct_method", bundle->direct_method,
                                                 "first_identifier", bundle->first_identifier));
    if (bundle->acks > 1) {
        (void)json_object_set_new(json, "acks", json_integer(bundle->acks));
    }
    if (bundle->guards_pooler) {
        (void)json_object_set_new(json, "guards_pooler", json_true());
    }
    return json_object_set_new(json, "pgregent_bundle", json_integer(FORMAT)) == 0 ? json : NULL;
}
