#include "cluster/admission.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/block.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/revoked.h"
#include "base/text.h"
#include "cluster/passwords.h"
#include "cluster/probe_role.h"

#define MARK " # pgregent host "

/* --- The memo */

bool admission_is_address(const char *text)
{
    struct in6_addr bytes;
    return inet_pton(AF_INET, text, &bytes) == 1 || inet_pton(AF_INET6, text, &bytes) == 1;
}

static bool is_admitted(const char *name, const json_t *host)
{
    return revoked_until_s(name) < json_integer_value(json_object_get(host, "since"));
}

json_t *admission_list(const json_t *memo)
{
    json_t *list = json_array(), *hosts = json_deep_copy(memo), *host;
    const char *name;
    json_object_foreach(hosts, name, host)
    {
        (void)json_array_append_new(list, json_pack("{s:s, s:s, s:b, s:b}", "name", name, "address",
                                                    json_text_at(host, "address"), "witness",
                                                    json_is_true(json_object_get(host, "witness")),
                                                    "admitted", is_admitted(name, host)));
    }
    json_decref(hosts);
    return list;
}

json_t *admission_add(const json_t *memo, const char *name, const char *address, bool is_witness,
                      json_int_t now_s)
{
    json_t *hosts = memo != NULL ? json_deep_copy(memo) : json_object(), *host;
    const json_int_t revoked_s = revoked_until_s(name);
    const char *other;
    void *next;
    (void)json_object_del(hosts, name);
    json_object_foreach_safe(hosts, next, other, host)
    {
        if (json_object_size(hosts) >= ADMISSION_HOSTS_MAX && !is_admitted(other, host)) {
            (void)json_object_del(hosts, other);
        }
    }
    if (json_object_size(hosts) >= ADMISSION_HOSTS_MAX) {
        json_decref(hosts);
        return NULL;
    }
    (void)json_object_set_new(hosts, name,
                              json_pack("{s:s, s:b, s:I}", "address", address, "witness", is_witness, "since",
                                        now_s > revoked_s ? now_s : revoked_s + 1));
    return hosts;
}

/* --- Lines. Each ends at a line break or at the end of the text. */

enum field { FIELD_TYPE, FIELD_DATABASE, FIELD_USER, FIELD_ADDRESS, FIELD_METHOD, FIELD_OPTIONS };

static size_t line_length(const char *line)
{
    return strcspn(line, "\n");
}

static size_t field_length(const char *field)
{
    return strcspn(field, " \t\n");
}

/* The end of the line if it has fewer. */
static const char *find_field(const char *line, enum field index)
{
    line += strspn(line, " \t");
    for (enum field i = FIELD_TYPE; i < index; i++) {
        line += field_length(line);
        line += strspn(line, " \t");
    }
    return line;
}

/* @word may be a field of another line. */
static bool has_field(const char *line, enum field index, const char *word)
{
    const char *field = find_field(line, index);
    return field_length(field) == field_length(word) && strncmp(field, word, field_length(word)) == 0;
}

/* The name of the host in its mark, or NULL. */
static const char *find_mark(const char *line)
{
    const char *comment = line + strcspn(line, "#\n");
    return comment > line && starts_with(comment - 1, MARK) ? comment - 1 + strlen(MARK) : NULL;
}

static bool is_for(const char *line, const char *name)
{
    const char *marked = find_mark(line);
    return marked != NULL && has_field(marked, FIELD_TYPE, name);
}

bool admission_is_rule(const char *line)
{
    return find_mark(line) != NULL;
}

/* A controller must not get an address past a rule that asks for no secret. */
static bool may_be_copied(const char *line)
{
    const char *options = find_field(line, FIELD_OPTIONS);
    return starts_with(find_field(line, FIELD_TYPE), "host") && find_mark(line) == NULL &&
           (*options == '#' || line_length(options) == 0) &&
           strcspn(line, "\"#\\\n") >= (size_t)(options - line) &&
           (has_field(line, FIELD_METHOD, "scram-sha-256") || has_field(line, FIELD_METHOD, "md5") ||
            has_field(line, FIELD_METHOD, "reject"));
}

/* --- Blocks */

/* The first that the standbys may stream from, as a field. NULL: there is none. */
static const char *find_network(struct block roles)
{
    for (const char *line = roles.first; line != roles.end; line = next_line(line)) {
        if (may_be_copied(line) && has_field(line, FIELD_DATABASE, "replication") &&
            !has_field(line, FIELD_METHOD, "reject")) {
            return find_field(line, FIELD_ADDRESS);
        }
    }
    return NULL;
}

struct host {
    const char *name;
    char subnet[INET6_ADDRSTRLEN + sizeof "/128"];
    bool is_witness, is_admitted;
};

/* A name that a witness had may be a node's now, at the same address. */
static bool has_rules(struct block roles, const struct host *host)
{
    bool has = false, is_witness = true;
    for (const char *line = roles.first; line != roles.end; line = next_line(line)) {
        if (is_for(line, host->name) && has_field(line, FIELD_ADDRESS, host->subnet)) {
            has = true;
            is_witness &= has_field(line, FIELD_USER, INIT_CONTROLLER_ROLE);
        }
    }
    return has && is_witness == host->is_witness;
}

static void write_copies(FILE *out, struct block block, const char *network, const struct host *host)
{
    for (const char *line = block.first; line != block.end; line = next_line(line)) {
        if (may_be_copied(line) && has_field(line, FIELD_ADDRESS, network)) {
            const char *method = find_field(line, FIELD_METHOD);
            (void)fprintf(out, "%.*s%s %.*s" MARK "%s\n", (int)(find_field(line, FIELD_ADDRESS) - line), line,
                          host->subnet, (int)field_length(method), method, host->name);
        }
    }
}

/* Takes over @text. @login is the database and the role that this block admits a witness to. */
static char *rewrite_block(char *text, const char *label, const char *login, const struct host *host)
{
    const struct block block = block_find(text, label);
    const char *network = find_network(block_find(text, "roles"));
    char *result;
    size_t length;
    if (block.end == NULL) {
        return text;
    }
    FILE *out = string_open(&result, &length);
    (void)fwrite(text, 1, (size_t)(block.first - text), out);
    for (const char *line = block.first; line != block.end; line = next_line(line)) {
        if (!is_for(line, host->name)) {
            (void)fwrite(line, 1, (size_t)(next_line(line) - line), out);
        }
    }
    if (host->is_admitted && network != NULL && host->is_witness) {
        (void)fprintf(out, "hostssl %s %s scram-sha-256" MARK "%s\n", login, host->subnet, host->name);
    } else if (host->is_admitted && network != NULL) {
        write_copies(out, block, network, host);
    }
    (void)fputs(block.end, out);
    (void)fclose(out);
    free(text);
    return result;
}

char *admission_apply(const char *rules, const json_t *list)
{
    char *text = allocate_copy(rules, strlen(rules) + 1);
    for (size_t i = 0; i < json_array_size(list) && i < ADMISSION_HOSTS_MAX; i++) {
        const json_t *item = json_array_get(list, i);
        const char *address = json_text_at(item, "address");
        struct host host = {.name = json_text_at(item, "name"),
                            .is_witness = json_is_true(json_object_get(item, "witness")),
                            .is_admitted = json_is_true(json_object_get(item, "admitted"))};
        (void)text_format(host.subnet, sizeof host.subnet, "%s/%d", address,
                          strchr(address, ':') == NULL ? 32 : 128);
        if (revoked_is_name(host.name) && admission_is_address(address) &&
            !(host.is_admitted && has_rules(block_find(text, "roles"), &host))) {
            text = rewrite_block(text, "roles", "all " INIT_CONTROLLER_ROLE, &host);
            text = rewrite_block(text, "clients", PROBE_DATABASE " " PROBE_ROLE, &host);
        }
    }
    return text;
}
