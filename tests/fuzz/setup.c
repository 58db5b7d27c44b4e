/* What `pgregent join` reads: a token, a bundle, PgBouncer's configuration and a systemd unit. And what
 * `rotate certificates` gets from a host. */
#include <assert.h>
#include <string.h>

#include "base/scram.h"
#include "cluster/admission.h"
#include "setup/container/container.h"
#include "setup/credentials/company.h"
#include "setup/credentials/pem.h"
#include "setup/credentials/renewal.h"
#include "setup/credentials/verifier.h"
#include "setup/files/hba.h"
#include "setup/files/login.h"
#include "setup/files/pooler_ini.h"
#include "setup/files/undo.h"
#include "setup/host/text.h"
#include "setup/invitation/bundle.h"
#include "setup/invitation/token.h"
#include "setup/pooler/console.h"
#include "setup/postgres/rpm_servers.h"
#include "setup/services/units.h"
#include "tests/fuzz/fuzz.h"

static void check_token(const char *text)
{
    struct token token, again;
    if (token_parse(text, &token)) {
        assert(token_parse(token_format(&token), &again));
        assert(strcmp(token_format(&token), token_format(&again)) == 0);
    }
}

/* These members go into configuration files without quotes. */
static void check_bundle(const char *text)
{
    struct bundle bundle, again;
    if (bundle_parse(text, &bundle, NULL) != ERR_OK) {
        return;
    }
    const char *const plain[] = {bundle.name,           bundle.address,
                                 bundle.cluster,        bundle.networks,
                                 bundle.client_method,  bundle.controller_password,
                                 bundle.origin_address, bundle.replication_password,
                                 bundle.pooler_password};
    for (size_t i = 0; i < sizeof plain / sizeof plain[0]; i++) {
        assert(strpbrk(plain[i], " \t\r\n\"\\") == NULL);
    }
    assert(bundle_decode(bundle_encode(&bundle), &again, NULL) == ERR_OK);
    assert(json_equal(bundle_encode(&bundle), bundle_encode(&again)));
}

/* An edit loses no line. */
static void check_ini(const char *text)
{
    json_t *entries = ini_section(text, "databases"), *value;
    const char *edited = ini_edit(text, ini_section(text, "pgbouncer"), entries, "/routes"), *name;
    if (edited != NULL && strstr(text, "pgregent") == NULL) {
        assert(strcmp(ini_restore(edited), ini_restore(text)) == 0);
    }
    json_object_foreach(entries, name, value)
    {
        assert(starts_with(entry_reroute(json_string_value(value), "h", 1), "host=h port=1"));
    }
    json_t *missing = pools_missing(entries, (const char *const[]){"app", NULL}, NULL);
    json_object_foreach(missing, name, value)
    {
        assert(json_object_get(entries, name) == NULL);
    }
}

static void check_console(const char *text)
{
    const char *ini = ini_set(text, "auth_type", "hba"), *users = user_list_set(text, "a", "b");
    (void)user_list_find(text, "a");
    if (strstr(text, "pgregent") == NULL) {
        assert(strcmp(ini_restore(ini), ini_restore(text)) == 0);
        assert(strcmp(user_list_find(users, "a"), "b") == 0);
    }
}

/* A file that pgregent has not touched keeps every line. */
static void check_undo(const char *text)
{
    const char *const results[] = {undo_settings(text, NULL, false), undo_auto_settings(text, false, false),
                                   undo_rules(text, ""), undo_users(text, false),
                                   ini_assign(text, "pgbouncer", undo_pooler_settings(text, true))};
    for (size_t i = 0; i < sizeof results / sizeof results[0]; i++) {
        assert(strstr(text, "pgregent") != NULL || strcmp(results[i], block_remove(text, "settings")) == 0);
    }
    (void)rules_admit(text, "127.0.0.1/32");
}

/* Admitting a host twice changes nothing more, and withdrawing it takes back all of it. */
static void check_admission(const char *text)
{
    json_t *host = json_pack("{s:s, s:s, s:b}", "name", "db9", "address", "10.9.0.1", "admitted", 1);
    const json_t *list = keep_json(json_pack("[o]", host));
    const char *admitted = keep_memory(admission_apply(text, list));
    assert(strcmp(keep_memory(admission_apply(admitted, list)), admitted) == 0);
    (void)json_object_set_new(host, "admitted", json_false());
    assert(strstr(text, "db9") != NULL || strcmp(keep_memory(admission_apply(admitted, list)), text) == 0);
}

/* Without a CA, nothing is granted. */
static void check_renewal(const char *text)
{
    json_t *grant;
    const json_t *request = keep_json(json_loads(text, 0, NULL));
    assert(renewal_grant("/nonexistent", "db2", "", request, RENEWAL_FULL, &grant, NULL) != ERR_OK);
    assert(strstr(pem_keep_certificates(text), "KEY-----") == NULL);
    assert(strcmp(pem_update_authority(text, text), text) == 0 || strstr(text, "-----BEGIN") != NULL);
}

/* A path stays on its line, and writing a block loses none of pgregent's own CAs. */
static void check_company(const char *text)
{
    const struct company company = company_read(text), none = {0};
    const char *own = company_write(text, none), *lines;
    assert(strchr(company.cert, '\n') == NULL && strchr(company.key, '\n') == NULL);
    assert(strstr(own, "pgregent company") != NULL ||
           strcmp(company_write(company_write(own, company), none), own) == 0);
    assert(renewal_parse_names(text, &lines, NULL) != ERR_OK || strpbrk(lines, " ,:") == NULL);
}

/* A container's address goes into configuration files, and only its equal can let it found a cluster. */
static void check_container(const char *text)
{
    struct container container = {.cluster = "main"};
    json_t *answer = keep_json(json_loads(text, JSON_DECODE_ANY, NULL)), *members;
    if (container_parse_peers(text, "db1", &container, NULL) == ERR_OK) {
        assert(text_lists(container.peers, container.address) &&
               strpbrk(container.peers, " \t\r\n\"'\\") == NULL);
    }
    (void)container_parse_peers("db1,db2,db3", "db1", &container, NULL);
    json_t *empty = container_describe(&container, "");
    json_t *answers = keep_json(json_pack("{s:O, s:O, s:O?}", "db1", empty, "db2", empty, "db3", answer));
    assert(container_choose(&container, answers, &members, NULL) != ERR_OK || json_array_size(members) > 0 ||
           json_equal(answer, empty));
    assert(container_check_origin(&container, "1", answers, NULL) == ERR_OK);
}

void fuzz_setup(const uint8_t *bytes, size_t length)
{
    const char *text = keep_memory(strndup((const char *)bytes, length));
    check_token(text);
    check_console(text);
    check_bundle(text);
    check_renewal(text);
    check_company(text);
    check_ini(text);
    check_undo(text);
    check_admission(text);
    check_container(text);
    struct rpm_server server;
    assert(!rpm_server_parse(text, &server) ||
           (*server.directory == '/' && !ends_with(server.directory, "/")));
    assert(json_object_size(login_read_users(text)) <= length / 4);
    assert(hba_find_missing(text, text) == NULL);
    assert(!scram_accepts(text_printf("SCRAM-SHA-256$1:%s", text), "secret"));
    const char *commands = unit_stop_commands(text), *guarded = controller_file_guard_hook(text);
    assert(*commands == '\0' || starts_with(commands, "ExecStop="));
    assert(strcmp(controller_file_guard_hook(guarded), guarded) == 0);
    keep_nothing();
}
