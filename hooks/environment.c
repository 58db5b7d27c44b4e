#include "hooks/environment.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

static void put_text(FILE *out, const char *name, const char *value)
{
    if (value != NULL && value[0] != '\0') {
        (void)fprintf(out, "PGREGENT_%s=%s%c", name, value, '\0');
    }
}

/* For text that users wrote. Control characters (C0, DEL, and C1 in UTF-8) become \xNN, so that a hook can print
 * the text or put it on one line. */
static void put_escaped(FILE *out, const char *name, const char *value)
{
    if (value == NULL || value[0] == '\0') {
        return;
    }
    (void)fprintf(out, "PGREGENT_%s=", name);
    for (const unsigned char *at = (const unsigned char *)value; *at != '\0'; at++) {
        bool is_c1 = at[0] == 0xC2 && at[1] >= 0x80 && at[1] <= 0x9F;
        at += is_c1;
        if (is_c1 || *at < ' ' || *at == 0x7F) {
            (void)fprintf(out, "\\x%02x", *at);
        } else {
            (void)fputc(*at, out);
        }
    }
    (void)fputc('\0', out);
}

static void put_number(FILE *out, const char *name, uint64_t value)
{
    (void)fprintf(out, "PGREGENT_%s=%llu%c", name, (unsigned long long)value, '\0');
}

static void put_node(FILE *out, const char *role, const struct node_spec *node)
{
    if (node != NULL) {
        (void)fprintf(out, "PGREGENT_%s_NAME=%s%c", role, node->name, '\0');
        (void)fprintf(out, "PGREGENT_%s_HOST=%s%c", role, node->host, '\0');
        (void)fprintf(out, "PGREGENT_%s_PORT=%u%c", role, node->port, '\0');
        if (node->replication_host[0] != '\0' || node->replication_port != 0) {
            (void)fprintf(out, "PGREGENT_%s_REPLICATION_HOST=%s%c", role, node_replication_host(node), '\0');
            (void)fprintf(out, "PGREGENT_%s_REPLICATION_PORT=%u%c", role, node_replication_port(node), '\0');
        }
    }
}

static void put_host_ops(FILE *out, const char *role, const struct node_spec *node)
{
    const char *const keys[][2] = {{"DATA_DIR", node->data_dir},
                                   {"BIN_DIR", node->bin_dir},
                                   {"SERVICE", node->service},
                                   {"SSH", node->ssh}};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "%s_%s", role, keys[i][0]);
        put_text(out, name, keys[i][1]);
    }
}

/* PGREGENT_NODES=2, PGREGENT_NODE_1_NAME=pg1, and so on. */
static void put_nodes(FILE *out, const struct node_spec *const *nodes, unsigned n)
{
    put_number(out, "NODES", n);
    for (unsigned i = 0; i < n; i++) {
        char role[16];
        (void)snprintf(role, sizeof role, "NODE_%u", i + 1);
        put_node(out, role, nodes[i]);
        put_host_ops(out, role, nodes[i]);
    }
}

/* "pg2=10.0.1.2:5432 pg3=[fd00::3]:5432" */
static void put_replicas(FILE *out, const struct node_spec *const *replicas, unsigned n)
{
    (void)fputs("PGREGENT_REPLICAS=", out);
    for (unsigned i = 0; i < n; i++) {
        bool is_ipv6 = strchr(replicas[i]->host, ':') != NULL;
        (void)fprintf(out, "%s%s=%s%s%s:%u", i > 0 ? " " : "", replicas[i]->name, is_ipv6 ? "[" : "",
                      replicas[i]->host, is_ipv6 ? "]" : "", replicas[i]->port);
    }
    (void)fputc('\0', out);
}

/* "pg2=east pg3=west": those that have a site. */
static void put_replica_sites(FILE *out, const struct node_spec *const *replicas, unsigned n)
{
    const char *separator = "";
    (void)fputs("PGREGENT_REPLICA_SITES=", out);
    for (unsigned i = 0; i < n; i++) {
        if (replicas[i]->site[0] != '\0') {
            (void)fprintf(out, "%s%s=%s", separator, replicas[i]->name, replicas[i]->site);
            separator = " ";
        }
    }
    (void)fputc('\0', out);
}

/* "2=7 3=9": on timeline 2 a stamp needs rule 7 or a later one. */
static void put_timelines(FILE *out, const struct timeline *timelines, unsigned n)
{
    (void)fputs("PGREGENT_TIMELINE_RULES=", out);
    for (unsigned i = 0; i < n; i++) {
        (void)fprintf(out, "%s%u=%" PRIu64, i > 0 ? " " : "", timelines[i].number, timelines[i].rule_number);
    }
    (void)fputc('\0', out);
}

static void put_all(FILE *out, const struct hook_context *context)
{
    put_text(out, "EVENT", context->is_preparation ? "prepare" : hook_event_names[context->event]);
    put_text(out, "NEXT_EVENT", context->is_preparation ? hook_event_names[context->event] : NULL);
    put_text(out, "CLUSTER", context->settings->cluster);
    put_escaped(out, "NEWS", context->news);
    put_number(out, "EPOCH", context->epoch);
    put_number(out, "RECOVERY_ID", context->recovery_id);
    put_number(out, "ATTEMPT", context->attempt);
    put_number(out, "DEADLINE_MS", context->deadline_ms);
    put_text(out, "CONTROLLER", context->controller);
    put_node(out, "PRIMARY", context->primary);
    put_node(out, "OLD_PRIMARY", context->old_primary);
    put_node(out, "NODE", context->node);
    put_replicas(out, context->replicas, context->n_replicas);
    put_replica_sites(out, context->replicas, context->n_replicas);
    if (context->node != NULL) {
        put_host_ops(out, "NODE", context->node);
    }
    put_text(out, "PRIMARY_CONNINFO", context->primary_conninfo);
    put_text(out, "PRIMARY_ROUTE", context->primary_route);
    put_text(out, "STAMP", context->stamp);
    if (context->n_timelines > 0) {
        put_timelines(out, context->timelines, context->n_timelines);
    }
    put_text(out, "REWIND_USER", context->settings->rewind_user);
    put_text(out, "REWIND_PASSFILE", context->settings->rewind_passfile);
    put_text(out, "CHECKPOINT", context->checkpoint);
    put_text(out, "CHECK_PERIODIC", context->is_periodic ? "1" : NULL);
    put_text(out, "MAY_REROUTE", context->may_reroute ? "1" : NULL);
    put_text(out, "PRIMARY_STOPPING", context->is_primary_stopping ? "1" : NULL);
    put_text(out, "GUARDED", context->is_guarded ? "1" : NULL);
    put_text(out, "TAKE_OVER", context->settings->take_over);
    if (context->n_nodes > 0) {
        put_nodes(out, context->nodes, context->n_nodes);
    }
    if (context->system_identifier != 0) {
        put_number(out, "SYSTEM_IDENTIFIER", context->system_identifier);
    }
    if (context->switchover_deadline_ms != 0) {
        put_number(out, "SWITCHOVER_DEADLINE_MS", context->switchover_deadline_ms);
        put_text(out, "ASYNCHRONOUS", context->is_asynchronous ? "1" : NULL);
    }
    for (const char *const *own = context->configured; own != NULL && *own != NULL; own++) {
        (void)fprintf(out, "%s%c", *own, '\0');
    }
}

/* The array of pointers and the text they point into, in one block. */
static const char **index_strings(const char *text, size_t size)
{
    size_t n = 0;
    for (size_t i = 0; i < size; i++) {
        n += text[i] == '\0';
    }
    const char **strings = allocate((n + 1) * sizeof *strings + size);
    char *copy = memcpy(strings + n + 1, text, size);
    for (size_t i = 0; i < n; i++) {
        strings[i] = copy;
        copy += strlen(copy) + 1;
    }
    strings[n] = NULL;
    return strings;
}

const char **hook_environment_new(const struct hook_context *context)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    assert(out != NULL);
    put_all(out, context);
    int failed = fclose(out); /* It may have run out of memory. */
    assert(failed == 0);
    const char **strings = index_strings(text, size);
    free(text);
    return strings;
}
