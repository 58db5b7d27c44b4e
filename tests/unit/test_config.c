#include "controller/service/config/config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "cluster/agent_protocol.h"
#include "controller/service/config/specification.h"

static char directory[] = "/tmp/pgregent-test-config-XXXXXX";
static char path[sizeof directory + 16], ca_path[sizeof path], key_path[sizeof path];

static void write_file(const char *name, const char *text)
{
    FILE *file = fopen(name, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static int load(const char *text, struct config *ret_config, struct error *err)
{
    write_file(path, text);
    return config_load(path, ret_config, err);
}

/* All that must be given. */
#define LEAST                                                                                                \
    "name: c1\n"                                                                                             \
    "data_dir: data\n"                                                                                       \
    "peer: {listen: 10.0.0.11:7431}\n"                                                                       \
    "api: {listen: 10.0.0.11:7432}\n"                                                                        \
    "controllers: [{name: c1, peer: 10.0.0.11:7431, api: 10.0.0.11:7432}]\n"                                 \
    "tls: {ca: ca.crt, cert: /etc/passwd, key: c1.key}\n"

static void test_config_has_defaults_and_paths_from_its_directory(void **state)
{
    (void)state;
    struct config config;
    struct error err = {0};
    char expected[64];
    if (load(LEAST, &config, &err) != ERR_OK) {
        fail_msg("%s", err.message);
    }
    assert_string_equal(config.name, "c1");
    assert_string_equal(config.peer_listen, "10.0.0.11:7431");
    (void)snprintf(expected, sizeof expected, "%s/ca.crt", directory);
    assert_string_equal(config.tls_ca, expected);
    assert_string_equal(config.tls_cert, "/etc/passwd");
    assert_int_equal(config.n_controllers, 1);
    assert_int_equal(config.controllers[0].id, 1);
    assert_string_equal(config.postgres_sslmode, "prefer");
    assert_int_equal(config.election_timeout_ms, 500);
    assert_int_equal(config.heartbeat_ms, 100);
    assert_int_equal(config.log_level, LOG_LEVEL_INFO);
    assert_int_equal(config.n_hooks, 0);
}

static void test_config_reads_hooks(void **state)
{
    (void)state;
    struct config config;
    struct error err = {0};
    int rv =
        load(LEAST "hooks:\n"
                   "  - name: pgbouncer\n"
                   "    command: /bin/true\n"
                   "    events: [hold, pause, switch]\n"
                   "    run_on: every\n"
                   "    clusters: [main, other]\n"
                   "    retry: {initial: 1s}\n"
                   "    env: {PGBOUNCER_ADMIN: \"host=10.0.2.1 port=6432\", EMPTY: \"\"}\n"
                   "  - {name: vip, command: /bin/false, events: [switch], required: true, timeout: 2s}\n",
             &config, &err);
    if (rv != ERR_OK) {
        fail_msg("%s", err.message);
    }
    assert_int_equal(config.n_hooks, 2);
    const struct hook_config *hook = &config.hooks[0];
    assert_string_equal(hook->command, "/bin/true");
    assert_int_equal(hook->events, 1u << HOOK_HOLD | 1u << HOOK_PAUSE | 1u << HOOK_SWITCH);
    assert_int_equal(hook->run_on, RUN_ON_EVERY);
    assert_int_equal(hook->timeout_ms, 5000);
    assert_int_equal(hook->retry_initial_ms, 1000);
    assert_int_equal(hook->retry_max_ms, 10000);
    assert_int_equal(hook->n_clusters, 2);
    assert_string_equal(hook->clusters[1], "other");
    assert_int_equal(hook->n_env, 2);
    assert_string_equal(hook->env[0], "PGBOUNCER_ADMIN=host=10.0.2.1 port=6432");
    assert_string_equal(hook->env[1], "EMPTY=");
    assert_true(config.hooks[1].required);
    assert_int_equal(config.hooks[1].run_on, RUN_ON_LEADER);
    assert_true(hook_runs_here(hook, false) && !hook_runs_here(&config.hooks[1], false));

    assert_int_equal(load(LEAST "witness: true\n"
                                "hooks:\n"
                                "  - {name: pooler, command: /bin/true, events: [switch], run_on: every}\n"
                                "  - {name: vip, command: /bin/true, events: [switch]}\n",
                          &config, &err),
                     ERR_OK);
    assert_true(!hook_runs_here(&config.hooks[0], true) && hook_runs_here(&config.hooks[1], true));
}

/* Text of the file, and what follows its name in the message. */
static void test_config_names_line_key_and_what_was_expected(void **state)
{
    (void)state;
    static const struct {
        const char *text, *message;
    } cases[] = {
        {"", ": is empty"},
        {"name: [", ":2: not YAML: did not find expected node content"},
        {"- name: c1\n", ":1: expected a mapping (key: value), not a list"},
        {"name: c1\ndata_dir: data\npeer: {}\ncontrollers: [{name: c1, peer: a:1, api: a:2}]\n",
         ":3: peer.listen: missing, expected host:port or [address]:port"},
        {"name: c1\ndata_dir: data\npeer: {listen: db1:7431}\ncontrollers: [{name: c1, peer: a:1, api: a:2}]\n",
         ":3: peer: listen: expected an IP address and a port, not \"db1:7431\""},
        {"controllers: [{name: c1, peer: a:1, api: a:2}]\nname: c2\n",
         ":2: name: c2 is not one of the controllers in this file"},
        {LEAST "colour: red\n",
         ":7: unknown key \"colour\", expected one of controllers, name, site, witness, data_dir, peer, api, "
         "raft, log, hooks, agents, postgres, tls"},
        {LEAST "log: {level: info}\nname: c2\n", ":8: \"name\" is given twice, first in line 1"},
        {LEAST "log: {level: info, level: debug}\n", ":7: log: \"level\" is given twice, first in line 7"},
        {LEAST "log: {level: loud}\n",
         ":7: log.level: expected one of debug, info, warning, error, not \"loud\""},
        {LEAST "raft:\n  heartbeat: 50\n",
         ":8: raft.heartbeat: expected a duration from 10ms to 10s, not \"50\"; add a unit (ms, s, min, h or d)"},
        {LEAST "raft: {election_timeout: 100ms}\n",
         ":7: raft: election_timeout must be at least three heartbeats, or the leader will change all the time"},
        {LEAST "postgres: prefer\n", ":7: postgres: expected a mapping (key: value), not \"prefer\""},
        {LEAST "postgres: {sslmode: disable}\n",
         ":7: postgres.sslmode: expected one of prefer, require, verify-ca, verify-full, not \"disable\""},
        {LEAST "postgres: {passfile: [a]}\n",
         ":7: postgres.passfile: expected a path of 1 to 191 bytes, not a list"},
        {LEAST "hooks:\n  - {name: a, command: /nowhere, events: [switch]}\n",
         ":8: hooks: command /nowhere: No such file or directory"},
        {LEAST "hooks:\n  - {name: a, command: /bin/true}\n", ":8: hooks.events: missing, expected a list"},
        {LEAST "hooks:\n  - {name: a, command: /bin/true, events: [none]}\n",
         ":8: hooks.events: expected one of check, veto, fence, pause, resume, switch, replicas, demote, "
         "start, rejoin, reclone, notify, hold, not \"none\""},
        {LEAST "hooks:\n  - {name: a, command: /bin/true, events: [switch], env: {A: {b: c}}}\n",
         ":8: hooks.env: A: expected text, with its name less than 511 bytes"},
        {LEAST "hooks:\n  - {name: a, command: /bin/true, events: [switch]}\n"
               "  - {name: a, command: /bin/true, events: [pause]}\n",
         ":9: hooks: two hooks are called a"},
        {LEAST "--- {}\n", ":7: expected the end, not a second document"},
        {"controllers:\n"
         "  - {name: c1, peer: a:1, api: a:2}\n"
         "  - {name: c2, peer: a:1, api: b:2}\nname: c1\ndata_dir: d\npeer: {listen: a:1}\n"
         "api: {listen: a:2}\n",
         ":3: controllers: c1 and c2 have the same address"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct config config;
        struct error err = {0};
        assert_int_equal(load(cases[i].text, &config, &err), ERR_INVALID);
        assert_memory_equal(err.message, path, strlen(path));
        assert_string_equal(err.message + strlen(path), cases[i].message);
    }
}

static void test_config_looks_at_the_files_it_names(void **state)
{
    (void)state;
    static const struct {
        const char *files;
        mode_t mode; /* Of c1.key. */
        const char *where, *what;
    } cases[] = {
        {"tls:\n  ca: ca.crt\n  cert: c1.crt\n  key: c1.key\n", 0600, ":8: tls.cert: /tmp/",
         "/c1.crt: No such file or directory"},
        {"tls: {ca: ca.crt, cert: ca.crt, key: c1.key}\n", 0644, ":6: tls.key: /tmp/",
         "/c1.key is open to others: run `chmod 640 /tmp/"},
        {"tls: {ca: ca.crt, cert: ca.crt, key: c1.key}\npostgres: {passfile: c1.key}\n", 0640,
         ":7: postgres.passfile: /tmp/", "/c1.key is open to others: run `chmod 600 /tmp/"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct config config;
        struct error err = {0};
        char text[1024];
        (void)snprintf(text, sizeof text, "%.*s%s", (int)(strstr(LEAST, "tls:") - LEAST), LEAST,
                       cases[i].files);
        assert_int_equal(chmod(key_path, cases[i].mode), 0);
        assert_int_equal(load(text, &config, &err), ERR_INVALID);
        assert_memory_equal(err.message + strlen(path), cases[i].where, strlen(cases[i].where));
        assert_non_null(strstr(err.message, cases[i].what));
    }
    assert_int_equal(chmod(key_path, 0600), 0);
}

static void test_config_that_is_not_there(void **state)
{
    (void)state;
    struct config config;
    struct error err = {0};
    assert_int_equal(config_load("/nowhere/pgregent.yaml", &config, &err), ERR_IO);
    assert_string_equal(err.message, "/nowhere/pgregent.yaml: No such file or directory");
}

#define NODES                                                                                                \
    "nodes:\n"                                                                                               \
    "  - {name: pg1, host: 10.0.1.1}\n"                                                                      \
    "  - {name: pg2, host: 10.0.1.2, priority: 50}\n"                                                        \
    "  - {name: pg3, host: \"fd00::3\", port: 5433, promote: prefer-not, sync: false, site: b,\n"            \
    "     host_ops: {ssh: postgres@pg3, data_dir: \"/srv/with space\"}}\n"

static void parse(const char *text, struct spec *ret_spec)
{
    struct error err = {0};
    if (spec_parse(text, strlen(text), "main.yaml", ret_spec, &err) != ERR_OK) {
        fail_msg("%s", err.message);
    }
}

static void test_specification_has_defaults(void **state)
{
    (void)state;
    struct spec spec;
    parse("cluster: main\n" NODES, &spec);
    const struct settings *s = &spec.settings;
    assert_string_equal(s->cluster, "main");
    assert_int_equal(spec.n_nodes, 3);
    assert_int_equal(spec.nodes[0].port, 5432);
    assert_true(spec.nodes[0].sync);
    assert_int_equal(spec.nodes[2].promote, PROMOTE_PREFER_NOT);
    assert_string_equal(spec.nodes[2].ssh, "postgres@pg3");
    assert_string_equal(s->login_user, "pgregent");
    assert_int_equal(s->method, METHOD_ANY);
    assert_int_equal(s->acks, 1);
    assert_int_equal(s->on_shortage, ON_SHORTAGE_DEGRADE);
    assert_int_equal(s->degrade_after_ms, 30000);
    assert_int_equal(s->down_after_ms, 1500);
    assert_int_equal(s->max_lag_bytes, 16 << 20);
    assert_int_equal(s->cooldown_ms, 300000);
    assert_int_equal(s->n_frontends, 0);
}

static void test_specification_reads_what_it_writes(void **state)
{
    (void)state;
    struct spec spec, back;
    parse("cluster: main\n" NODES "durability: {method: first, acks: 2, on_shortage: block}\n"
          "frontends: [{name: pooler, dsn: \"host=10.0.2.1 dbname='a \\\\b \\\"c'\", expect: primary}]\n",
          &spec);
    char *text = spec_write(&spec);
    assert_non_null(text);
    parse(text, &back);
    assert_memory_equal(&spec, &back, sizeof spec);
    free(text);
}

static void collect(void *data, const char *key, const char *before, const char *after, const char *implied)
{
    char *text = data;
    size_t used = strlen(text);
    (void)snprintf(text + used, 1024 - used, "%s: %s -> %s%s%s\n", key, before == NULL ? "-" : before,
                   after == NULL ? "-" : after, implied == NULL ? "" : ", default ",
                   implied == NULL ? "" : implied);
}

/* Gives each key its displayed default, where that is a value and not a description. Returns how many those are. */
static unsigned spell_out_defaults(const struct key *keys, void *object)
{
    unsigned n = 0;
    for (const struct key *key = keys; key->name != NULL; key++) {
        char *member = (char *)object + key->offset;
        if (key->keys != NULL) {
            n += spell_out_defaults(key->keys, key->shape == KEY_LIST ? member : object);
        } else if (key->implied != NULL && strchr(key->implied, ' ') == NULL) {
            assert_true(value_parse(&key->type, key->implied, member));
            n++;
        }
    }
    return n;
}

static void test_displayed_defaults_are_those_that_apply(void **state)
{
    (void)state;
    struct spec plain, spelt;
    parse("cluster: main\nnodes: [{name: a, host: a}]\n", &plain);
    spelt = plain;
    assert_int_equal(spell_out_defaults(spec_keys, &spelt), 11); /* A further one needs a line below. */
    const struct settings *a = &plain.settings, *b = &spelt.settings;
    assert_int_equal(spelt.nodes[0].agent_port, AGENT_PORT);
    assert_int_equal(plain.nodes[0].no_reads, spelt.nodes[0].no_reads);
    assert_int_equal(a->write_probe, b->write_probe);
    assert_int_equal(a->on_loss, b->on_loss);
    assert_int_equal(a->commit_site, b->commit_site);
    assert_int_equal(settings_return_after_ms(a), settings_return_after_ms(b));
    assert_int_equal(settings_max_checkpoint_bytes(a), settings_max_checkpoint_bytes(b));
    assert_int_equal(a->slots_mode, b->slots_mode);
    assert_int_equal(settings_reads_max_lag_ms(a), settings_reads_max_lag_ms(b));
    assert_int_equal(settings_reads_hysteresis_ms(a), settings_reads_hysteresis_ms(b));
    assert_int_equal(settings_slots_idle_timeout_ms(a), settings_slots_idle_timeout_ms(b));
}

static void test_specification_shows_differences(void **state)
{
    (void)state;
    struct spec before, after;
    char text[1024] = "";
    parse("cluster: main\n" NODES, &before);
    spec_compare(&before, &before, collect, text);
    assert_string_equal(text, "");
    parse("cluster: main\nnodes:\n"
          "  - {name: pg2, host: 10.0.1.2}\n"
          "  - {name: pg1, host: 10.0.1.1}\n"
          "  - {name: pg4, host: 10.0.1.4}\n"
          "durability: {acks: 2}\n",
          &after);
    spec_compare(&before, &after, collect, text);
    assert_string_equal(
        text, "nodes.pg2.priority: 50 -> 0\n"
              "nodes.pg3: {name: pg3, host: \"fd00::3\", port: 5433, priority: 0, promote: prefer-not, "
              "sync: false, site: b, host_ops: {data_dir: \"/srv/with space\", ssh: \"postgres@pg3\"}} -> -\n"
              "nodes.pg4: - -> {name: pg4, host: 10.0.1.4, port: 5432, priority: 0, promote: neutral, "
              "sync: true}\n"
              "durability.acks: 1 -> 2\n");
}

static void test_specification_writes_and_compares_keys_without_a_default(void **state)
{
    (void)state;
    struct spec before, after, back;
    char changes[1024] = "";
    parse("cluster: main\nnodes: [{name: a, host: a}, {name: b, host: b, sync: no, promote: never}]\n",
          &before);
    parse("cluster: main\nnodes: [{name: a, host: a, no_reads: yes, host_ops: {agent_port: 7000}},\n"
          "  {name: b, host: b, sync: no, promote: never, replicate_from: a}]\n"
          "reads: {max_lag: 1MB, max_lag_time: 5s, hysteresis: 1ms}\n"
          "slots: {mode: off, max_wal: 16MB, idle_timeout: 1h, ignore: [barman, \"*_tmp\"]}\n",
          &after);
    spec_compare(&before, &after, collect, changes);
    assert_string_equal(changes, "nodes.a.no_reads:  -> true, default false\n"
                                 "nodes.a.host_ops.agent_port:  -> 7000, default 7433\n"
                                 "nodes.b.replicate_from:  -> a, default the primary\n"
                                 "reads.max_lag:  -> 1MB, default same as failover.max_lag\n"
                                 "reads.max_lag_time:  -> 5s, default 30s\n"
                                 "reads.hysteresis:  -> 1ms, default 3s\n"
                                 "slots.mode:  -> off, default auto\n"
                                 "slots.max_wal:  -> 16MB, default by free space\n"
                                 "slots.idle_timeout:  -> 1h, default 30min\n"
                                 "slots.ignore:  -> [barman, \"*_tmp\"]\n");
    char *text = spec_write(&after);
    parse(text, &back);
    assert_memory_equal(&after, &back, sizeof after);
    free(text);
    text = spec_write(&before); /* The previous release can read it. */
    assert_null(strstr(text, "reads"));
    assert_null(strstr(text, "slots"));
    free(text);
}

#define CASCADED "sync: false, promote: never, replicate_from"

static void test_specification_names_line_key_and_what_was_expected(void **state)
{
    (void)state;
    static const struct {
        const char *text, *message;
    } cases[] = {
        {"cluster: main\n", "main.yaml:1: nodes: missing, expected a list"},
        {"cluster: main\nnodes: [{name: a, host: a}, {name: b, host: b, sync: false, replicate_from: a}]\n",
         "main.yaml: b has replicate_from, so it needs \"sync: false\" and \"promote: never\""},
        {"cluster: main\nnodes: [{name: a, host: a, " CASCADED ": c}]\n",
         "main.yaml: replicate_from of a names c, which is not among the nodes"},
        {"cluster: main\nnodes: [{name: a, host: a, " CASCADED ": b}, {name: b, host: b, " CASCADED ": b}]\n",
         "main.yaml: replicate_from leads from b back to itself"},
        {"cluster: main\nnodes: [{name: a, host: a, " CASCADED ": b}, {name: b, host: b, " CASCADED ": a}]\n",
         "main.yaml: replicate_from leads from a back to itself"},
        {"cluster: main\nnodes: [{name: a, host: a}]\nslots: {max_wal: 15MB}\n",
         "main.yaml:3: slots: max_wal must be at least 16MB, the size of one WAL segment"},
        {"cluster: Main\n" NODES,
         "main.yaml:1: cluster: expected a name of 1 to 40 of a-z, 0-9, _ and -, not "
         "beginning with pgregent, not \"Main\""},
        {"cluster: main\nnodes:\n - {name: pgregent1, host: a}\n",
         "main.yaml:3: nodes.name: expected a name of 1 to 40 of a-z, 0-9, _ and -, "
         "not beginning with pgregent, not \"pgregent1\""},
        {"cluster: main\nnodes:\n - {name: \"pg'1\", host: a}\n",
         "main.yaml:3: nodes.name: expected a name of 1 to 40 of a-z, 0-9, _ and -, "
         "not beginning with pgregent, not \"pg'1\""},
        {"cluster: main\nnodes:\n - {name: a, host: \"a b\"}\n",
         "main.yaml:3: nodes.host: expected a host name or address, not \"a b\""},
        {"cluster: main\nnodes:\n - {name: a, host: a, port: 0}\n",
         "main.yaml:3: nodes.port: expected a whole number from 1 to 65535, not \"0\""},
        {"cluster: main\nnodes:\n - {name: a, host: a}\n - {name: b, host: a}\n",
         "main.yaml:4: nodes: a and b have the same address, a port 5432"},
        {"cluster: main\nnodes:\n - {name: a, host: a}\n - {name: a, host: b}\n",
         "main.yaml:4: nodes: two nodes are called a"},
        {"cluster: main\n" NODES "failover: {max_lag: 16MX}\n",
         "main.yaml:7: failover.max_lag: expected a size such as 512kB, 16MB or 1GB, not \"16MX\""},
        {"cluster: main\n" NODES "detection: {interval: 2s}\n",
         "main.yaml:7: detection: down_after must be longer than interval: a single late answer is not a failure"},
        {"cluster: main\n" NODES "frontends: [{name: a, dsn: password=x}]\n",
         "main.yaml:7: frontends: the password belongs in the controllers' passfile, not here"},
        {"cluster: main\n" NODES "frontends: [{name: a, dsn: \"postgresql://a:b@10.0.2.1:6432/x\"}]\n",
         "main.yaml:7: frontends: the password belongs in the controllers' passfile, not here"},
        {"cluster: main\n" NODES "frontends: [{name: a, dsn: host=x, expect: replica}]\n",
         "main.yaml:7: frontends.expect: expected primary, not \"replica\""},
        {"cluster: \"ma\\0in\"\n",
         "main.yaml:1: cluster: expected a name of 1 to 40 of a-z, 0-9, _ and -, not "
         "beginning with pgregent, not \"ma\""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct spec spec;
        struct error err = {0};
        assert_int_equal(spec_parse(cases[i].text, strlen(cases[i].text), "main.yaml", &spec, &err),
                         ERR_INVALID);
        assert_string_equal(err.message, cases[i].message);
    }
}

static void test_specification_that_could_never_fail_over_is_refused(void **state)
{
    (void)state;
    static const struct {
        unsigned nodes, synchronous, never; /* Of the nodes, the first ones. */
        unsigned acks;
        enum on_shortage on_shortage;
        const char *message; /* NULL: fine */
    } cases[] = {
        {3, 3, 0, 1, ON_SHORTAGE_BLOCK, NULL},
        {2, 2, 0, 1, ON_SHORTAGE_DEGRADE, NULL},
        {2, 0, 0, 0, ON_SHORTAGE_BLOCK, NULL},
        {1, 1, 0, 0, ON_SHORTAGE_DEGRADE,
         "c could never fail over: only 1 of its nodes may be promoted, and it takes 2; add a node or remove \"promote: never\""},
        {3, 3, 2, 1, ON_SHORTAGE_DEGRADE,
         "c could never fail over: only 1 of its nodes may be promoted, and it takes 2; add a node or remove \"promote: never\""},
        {3, 3, 0, 3, ON_SHORTAGE_DEGRADE,
         "c could never fail over: acks is 3, but only 2 synchronous standbys would be left; lower durability.acks or add a node with \"sync: true\""},
        {3, 0, 0, 1, ON_SHORTAGE_DEGRADE,
         "c could never fail over: acks is 1, but only 0 synchronous standbys would be left; lower durability.acks or add a node with \"sync: true\""},
        {2, 2, 0, 1, ON_SHORTAGE_BLOCK,
         "c could not commit after a failover: acks is 1 and on_shortage is block, but only 0 synchronous standbys "
         "would be left until the old primary is back; add a node or set \"on_shortage: degrade\""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct spec spec = {
            .settings = {.cluster = "c", .acks = cases[i].acks, .on_shortage = cases[i].on_shortage},
            .n_nodes = cases[i].nodes};
        for (unsigned n = 0; n < spec.n_nodes; n++) {
            spec.nodes[n].sync = n < cases[i].synchronous;
            spec.nodes[n].promote = n < cases[i].never ? PROMOTE_NEVER : PROMOTE_NEUTRAL;
        }
        struct error err = {0};
        assert_int_equal(spec_check(&spec, &err), cases[i].message == NULL ? ERR_OK : ERR_REFUSED);
        assert_string_equal(err.message, cases[i].message == NULL ? "" : cases[i].message);
    }
}

static void test_commits_in_another_site_need_sites_and_standbys(void **state)
{
    (void)state;
#define SITES "cluster: c\ndurability: {site: other}\nnodes:\n- {name: a, host: a, site: east}\n"
    struct spec spec;
    struct error err = {0};
    const char *without_site = SITES "- {name: b, host: b, promote: never}\n";
    assert_int_equal(spec_parse(without_site, strlen(without_site), "c.yaml", &spec, &err), ERR_INVALID);
    assert_string_equal(err.message, "c.yaml: durability.site is other, so b needs a site");

    parse(SITES "- {name: b, host: b, site: west}\n- {name: c, host: c, promote: never, sync: false}\n",
          &spec);
    assert_int_equal(spec_check(&spec, &err), ERR_OK);

    parse(SITES "- {name: b, host: b, site: east}\n- {name: c, host: c, site: west, sync: false}\n", &spec);
    assert_int_equal(spec_check(&spec, &err), ERR_REFUSED);
    assert_non_null(strstr(err.message, "a would have 0 synchronous standbys outside east"));
#undef SITES
}

static int make_directory(void **state)
{
    (void)state;
    if (mkdtemp(directory) == NULL) {
        return -1;
    }
    (void)snprintf(path, sizeof path, "%s/pgregent.yaml", directory);
    (void)snprintf(ca_path, sizeof ca_path, "%s/ca.crt", directory);
    (void)snprintf(key_path, sizeof key_path, "%s/c1.key", directory);
    write_file(ca_path, "");
    write_file(key_path, "");
    return chmod(key_path, 0600);
}

static int remove_directory(void **state)
{
    (void)state;
    return unlink(path) == 0 && unlink(ca_path) == 0 && unlink(key_path) == 0 && rmdir(directory) == 0 ? 0
                                                                                                       : -1;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_config_has_defaults_and_paths_from_its_directory),
        cmocka_unit_test(test_config_reads_hooks),
        cmocka_unit_test(test_config_names_line_key_and_what_was_expected),
        cmocka_unit_test(test_config_looks_at_the_files_it_names),
        cmocka_unit_test(test_config_that_is_not_there),
        cmocka_unit_test(test_specification_has_defaults),
        cmocka_unit_test(test_specification_reads_what_it_writes),
        cmocka_unit_test(test_displayed_defaults_are_those_that_apply),
        cmocka_unit_test(test_commits_in_another_site_need_sites_and_standbys),
        cmocka_unit_test(test_specification_shows_differences),
        cmocka_unit_test(test_specification_writes_and_compares_keys_without_a_default),
        cmocka_unit_test(test_specification_names_line_key_and_what_was_expected),
        cmocka_unit_test(test_specification_that_could_never_fail_over_is_refused),
    };
    return cmocka_run_group_tests(tests, make_directory, remove_directory);
}
