/* What pgregent-agent reads. The first byte chooses the parser. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "agent/activity.h"
#include "agent/barrier/sockets.h"
#include "agent/declared.h"
#include "agent/discarded/waldump.h"
#include "agent/health/http.h"
#include "agent/health/patroni.h"
#include "agent/local_pooler.h"
#include "agent/pooler/pool_lists.h"
#include "agent/pooler/routes.h"
#include "agent/postmaster.h"
#include "agent/repair/copy.h"
#include "agent/repair/source.h"
#include "agent/server/unit.h"
#include "agent/settings.h"
#include "agent/upgrade/bundle.h"
#include "agent/wal/archiver.h"
#include "agent/wal/fork.h"
#include "agent/wal/wal.h"
#include "agent/worker/program.h"
#include "base/json_stream.h"
#include "base/revoked.h"
#include "cluster/hba.h"
#include "cluster/permission.h"
#include "tests/fuzz/fuzz.h"
#include "vip/neighbors.h"
#include "tests/unit/agent/hearing.h"

static const struct agent_config config = {
    .cluster = "main", .node = "pg1", .n_tags = 1, .tags = {"site=east"}};

/* However the bytes are split, the request is the same. A standby is never a primary. */
static void read_http(const char *bytes, size_t length)
{
    struct http_request whole = {0}, split = {0};
    const struct routing standby = {.config = &config, .local = {.is_running = true, .is_standby = true}};
    bool is_complete = false;
    for (size_t i = 0; i < length && !is_complete; i++) {
        is_complete = http_request_feed(&split, bytes + i, 1);
    }
    assert(http_request_feed(&whole, bytes, length) == is_complete && whole.error == split.error);
    if (is_complete && whole.error == 0) {
        assert(strcmp(whole.target, split.target) == 0);
        assert(answer_check(&standby, whole.target, 1) != 200 || !starts_with(whole.target, "/primary"));
    }
}

/* No message makes a fenced server a primary, and what is saved reads back. */
static bool on_message(void *data, json_t *message)
{
    struct routing *routing = data, loaded = {.config = &config};
    json_t *revoked = json_object_get(message, "revoked");
    if (revoked_is_list(revoked)) {
        (void)revoked_replace(revoked);
        assert(!revoked_replace(revoked) && revoked_until_s("pg2") >= 0);
    }
    if (json_object_get(message, "settled") != NULL) {
        hear_message(routing, NULL, message, 1);
    } else {
        hear_message(routing, "pg2", message, 1);
    }
    struct agent_status status;
    fields_read(&agent_status_schema, message, &status);
    json_t *encoded = fields_encode(&agent_status_schema, &status);
    assert(fields_decode(&agent_status_schema, encoded, &status, &(struct error){0}) == ERR_OK);
    json_decref(encoded);
    assert(!routing_is_primary(routing, 1));
    json_t *cluster = patroni_show(routing, "/cluster", 1, 1), *node = patroni_show(routing, "/", 1, 1);
    assert(json_array_size(json_object_get(cluster, "members")) > 0 && node != NULL);
    json_decref(cluster);
    json_decref(node);
    json_t *saved = save_memory(routing);
    load_memory(&loaded, saved);
    json_t *again = save_memory(&loaded);
    assert(json_equal(saved, again));
    json_decref(saved);
    json_decref(again);
    return true;
}

static void read_messages(const char *bytes, size_t length)
{
    struct routing routing = {.config = &config,
                              .local = {.is_running = true, .is_fenced = true, .epoch = 5}};
    struct json_reader reader = {0};
    if (json_reader_feed(&reader, bytes, length / 2, on_message, &routing)) {
        (void)json_reader_feed(&reader, bytes + length / 2, length - length / 2, on_message, &routing);
    }
    json_reader_release(&reader);
}

static void read_postgres_files(const char *text)
{
    struct setting_line setting;
    struct postmaster postmaster;
    struct backup_label label;
    struct names options = {0};
    char path[PATH_MAX];
    uint64_t bytes, total_bytes;
    assert(!setting_parse(text, &setting) ||
           (*setting.name != '\0' && strlen(setting.value) < sizeof setting.value));
    assert(settings_count_acks(text) > 0 || text[strspn(text, " \t\r")] == '\0');
    assert(sockets_parse_client(text, "") == 0 || strchr(text, ')') != NULL);
    postmaster_parse(text, &postmaster);
    assert(postmaster.pid == 0 || postmaster.pid > 1); /* It is signalled. */
    assert(!backup_label_parse(text, &label) || label.start.timeline != 0);
    options_parse(text, &options);
    assert(!names_have(&options, "-D"));
    (void)options_config_file(&options);
    names_release(&options);
    (void)history_find_end(text, 1);
    (void)database_directory_parse(text, 18, &(struct database_directory){0});
    char archiving[ARCHIVER_FILE_SIZE];
    assert(archiver_parse_title(text, archiving) ? strchr(archiving, '/') == NULL : *archiving == '\0');
    struct activity activity = {0};
    activity_note(&activity, text, text, text, 1);
    assert(activity.moved_ms == 0); /* One look shows no progress. */
    const struct lineage lineage = {3, text}, other = {2, "1\t0/100\t\n"};
    assert(!fork_find(other, lineage, false).has_own_timeline ||
           fork_find(other, lineage, false).at.timeline == 1);
    (void)fork_find(lineage, other, true);
    (void)lineage_timeline_before(lineage, 0x100);
    (void)progress_parse(text, &bytes, &total_bytes);
    (void)copy_expand(text, "/new", path);
    assert(ends_with(text, last_lines(text, 2)));
    assert(strstr(path_normalize(TEXT("/%s", text)), "/../") == NULL);
}

static void read_pooler_files(const char *text)
{
    struct route route;
    char error[400];
    assert(routes_find(text, "", &route) == (strchr(route.server, ' ') != NULL));
    (void)routes_lead_to(text, route.server);
    /* The first line also serves as the list of standbys. A second rerouting must find nothing to change. */
    struct route_plan plan, again;
    json_t *variables = json_pack("{s:s, s:s, s:s, s:o*}", "PGREGENT_PRIMARY_HOST", "a",
                                  "PGREGENT_PRIMARY_PORT", "1", "PGBOUNCER_READONLY_SUFFIX", "_ro",
                                  "PGREGENT_REPLICAS", json_stringn(text, strcspn(text, "\n")));
    if (route_plan_make(text, variables, &plan)) {
        assert(!route_plan_make(plan.text, variables, &again) || strcmp(plan.text, again.text) == 0);
        route_plan_release(&again);
    }
    route_plan_release(&plan);
    json_decref(variables);
    assert(strchr(pooler_log_find_error(text, error, sizeof error), '\n') == NULL);
}

/* No line makes more than one commit, and no relation has more than all. */
static void read_waldump(char *text)
{
    struct waldump dump;
    json_t *report = json_object();
    uint64_t n_lines = 0;
    waldump_init(&dump, 0x100);
    for (char *rest, *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        waldump_feed(&dump, line);
        n_lines++;
    }
    waldump_flush(&dump);
    waldump_describe(&dump, report);
    const json_t *relations = json_object_get(report, "relations");
    assert(dump.commits <= n_lines && dump.first_ms <= dump.last_ms);
    assert(json_is_array(relations) && json_array_size(relations) <= WALDUMP_RELATIONS_MAX);
    assert(json_count_at(json_array_get(relations, 0), "commits") <= dump.commits);
    json_decref(report);
    waldump_release(&dump);
}

static void read_access_rule(const char *text)
{
    char shown[PATH_MAX];
    json_t *rule = hba_parse(text);
    assert(strchr(hba_format(rule, shown), '\n') == NULL);
    (void)hba_has_client(rule, &(struct hba_client){.address = "10.0.0.1", .host_name = text});
    json_decref(rule);
    json_decref(database_list_read(text, text));
    assert(strchr(pooler_setting(text, "auth_type", shown), '\n') == NULL);
    char *merged = rule_list_merge(text, "x\n"), *again = rule_list_merge(merged, "x\n");
    assert(strcmp(merged, again) == 0);
    free(merged);
    free(again);
}

/* The first line also serves as a name. Lists that changed in every round would have PgBouncer reload for ever. */
static void merge_lists(const char *text)
{
    char *name = strndup(text, strcspn(text, "\n"));
    json_t *names = json_pack("{s:s}", "postgres", "md5x");
    (void)json_object_set_new_nocheck(names, name, json_string_nocheck(name));
    char *users = user_list_merge(text, names, 1), *users_again = user_list_merge(users, names, 1);
    assert(strcmp(users, users_again) == 0);
    json_t *listed = user_list_read(users);
    const char *role;
    json_t *verifier;
    json_object_foreach(listed, role, verifier)
    {
        assert(json_equal(verifier, json_object_get(names, role))); /* Else each start would evict it. */
    }
    json_decref(listed);
    json_decref(user_list_read(text));
    free(users);
    free(users_again);
    char *pools[3] = {database_list_merge(text, names, "")};
    for (int i = 1; i < 3 && pools[i - 1] != NULL; i++) {
        pools[i] = database_list_merge(pools[i - 1], names, "");
    }
    assert(pools[2] == NULL || strcmp(pools[1], pools[2]) == 0);
    for (int i = 0; i < 3; i++) {
        free(pools[i]);
    }
    json_decref(names);
    free(name);
}

/* Whatever a file holds, it takes a block and gives it back. */
static void read_declared(const char *text)
{
    struct names words = {0};
    const char *word;
    char *with = declared_block_put(text, "rule\n", *text % 2 == 0), *block = declared_block_get(with);
    assert(strcmp(block, "rule\n") == 0);
    free(with);
    free(block);
    setting_split_list(text, &words);
    assert(permits_hba_rule(&config.allowed, text, &word) == (word == NULL));
    assert(permits_ident_rule(&config.allowed, text, &words, &word) == (word == NULL));
    names_release(&words);
}

/* No line leads out of the data directory. */
static void read_bundle(const char *line)
{
    struct bundle_entry entry;
    if (bundle_parse_entry(line, &entry)) {
        assert(starts_with(path_normalize(TEXT("/data/%s", entry.path)), "/data") &&
               starts_with(path_normalize(TEXT("/data/%s", entry.old)), "/data") &&
               entry.length <= entry.size);
    }
}

/* As vip.yaml, as a message to and from pgregent-vip, and as a neighbor's packet. */
static void read_vip(const char *bytes, size_t length)
{
    static const char *const addresses[] = {"10.0.0.100", "fd00::100"};
    const uint8_t *packet = (const uint8_t *)bytes;
    char again[VIP_MESSAGE_SIZE];
    struct vip_config vip;
    struct vip_request request;
    struct vip_answer answer;
    struct error err;
    char *text = strndup(bytes, length);
    assert((vip_config_parse(text, strlen(text), "/vip.yaml", &vip, &err) == ERR_OK) ==
           (*vip.socket != '\0'));
    free(text);
    assert(!vip_request_decode(bytes, length, &request) ||
           vip_request_decode(again, vip_request_encode(&request, again), &request));
    assert(!vip_answer_decode(bytes, length, &answer) || strlen(answer.obstacle) < sizeof answer.obstacle);
    for (size_t i = 0; i < sizeof addresses / sizeof addresses[0]; i++) {
        assert(vip_address_parse(addresses[i], &vip.address));
        const uint8_t *sender = neighbors_parse(&vip.address, packet, length);
        assert(sender == NULL || (sender >= packet && sender + ETH_ALEN <= packet + length));
    }
}

void fuzz_agent(const uint8_t *bytes, size_t length)
{
    static struct agent_config parsed;
    struct error err;
    char directory[PATH_MAX];
    if (length == 0) {
        return;
    }
    const char *rest = (const char *)bytes + 1;
    char *text = strndup(rest, length - 1);
    assert(text != NULL);
    switch (bytes[0]) {
    case 'a': read_access_rule(text); break;
    case 'b': read_bundle(text); break;
    case 'd': read_declared(text); break;
    case 'h': read_http(rest, length - 1); break;
    case 'l': merge_lists(text); break;
    case 'm': read_messages(rest, length - 1); break;
    case 'r': read_pooler_files(text); break;
    case 'u': assert(!unit_find_directory(text, directory) || *directory == '/'); break;
    case 'v': read_vip(rest, length - 1); break;
    case 'w': read_waldump(text); break;
    case 'y':
        (void)keys_read(agent_config_keys, text, strlen(text), "/agent.yaml",
                        memset(&parsed, 0, sizeof parsed), &err);
        break;
    default: read_postgres_files(text); break;
    }
    free(text);
}
