/* The controller's side of the agents' verb `passwords` (cluster/passwords.h). */
#include <string.h>

#include "base/passfile_json.h"
#include "cluster/passwords.h"
#include "controller/reconcilers/passwords/rotation.h"

static void hang_up(struct agent_contact *contact)
{
    if (contact->link != NULL) {
        agent_link_close(contact->link);
    }
    contact->link = NULL;
    contact->is_asking = contact->roles.is_known = false;
    contact->word.heard_ms = contact->word.misfit_since_ms = 0;
}

void rotation_hang_up(struct rotation *rotation)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        hang_up(&rotation->agents[i]);
    }
}

const struct roles *rotation_find_roles(const struct rotation *rotation, const struct core *core)
{
    if (core->record.primary >= NODES_MAX || record_is_unsettled(&core->record)) {
        return NULL;
    }
    const struct agent_contact *contact = &rotation->agents[core->record.primary];
    return contact->roles.is_known && word_is_fresh(&contact->word, rotation_now_ms(rotation))
               ? &contact->roles
               : NULL;
}

/* --- Answers */

static void copy_printable(char *to, size_t size, const char *text)
{
    json_t *printable = json_printable(text);
    (void)text_format(to, size, "%s", printable != NULL ? json_string_value(printable) : "");
    json_decref(printable);
}

static void copy_verifier(char to[SCRAM_TEXT_SIZE], const json_t *roles, const char *role)
{
    const char *verifier = json_text_at(json_object_get(roles, "verifiers"), role);
    (void)text_format(to, SCRAM_TEXT_SIZE, "%s", scram_is_verifier(verifier) ? verifier : "");
}

static void read_roles(const json_t *json, struct roles *ret_roles)
{
    *ret_roles = (struct roles){.is_known = json_is_object(json),
                                .generation = json_integer_value(json_object_get(json, "generation")),
                                .expires_s = json_integer_value(json_object_get(json, "expires"))};
    copy_printable(ret_roles->expiring, sizeof ret_roles->expiring, json_text_at(json, "expiring"));
    copy_verifier(ret_roles->controller, json, INIT_CONTROLLER_ROLE);
    copy_verifier(ret_roles->replication, json, INIT_REPLICATION_ROLE);
}

static void read_console(const struct agent_contact *contact, const char *state)
{
    struct rotation *rotation = contact->rotation;
    rotation->is_console_kept = strcmp(state, "unmanaged") == 0;
    if (strcmp(state, "loaded") == 0) {
        rotation->files.loaded_console = contact->asked_console;
        rotation->has_news = true;
    }
}

static void on_answer(void *data, json_t *answer, const struct error *err)
{
    struct agent_contact *contact = data;
    struct word *word = &contact->word;
    const json_t *result = json_object_get(answer, "result");
    const char *refusal = json_text_at(json_object_get(answer, "problem"), "message");
    (void)err;            /* The agents' reconciler reports it. */
    if (answer == NULL) { /* A reload closes it too, so the last word stands until it is old. */
        contact->link = NULL;
        contact->is_asking = false;
        return;
    }
    contact->is_asking = false;
    word->heard_ms = rotation_now_ms(contact->rotation);
    word->held = json_is_true(json_object_get(result, "holds")) ? contact->asked_newest : 0;
    word->holder.generation = json_integer_value(json_object_get(result, "generation"));
    copy_printable(word->holder.trouble, sizeof word->holder.trouble,
                   result != NULL     ? json_text_at(result, "trouble")
                   : *refusal != '\0' ? refusal
                                      : "it is of an earlier release. Upgrade it");
    word_note_fit(word, json_is_true(json_object_get(result, "misfit")), word->heard_ms);
    read_roles(json_object_get(result, "roles"), &contact->roles);
    if (contact->asked_console != 0) {
        read_console(contact, json_text_at(result, "console"));
    }
}

/* --- Requests */

/* Only the companions: no agent gets a password of the controllers' role. */
static json_t *encode_replication(const struct passfile *own)
{
    struct passfile passfile = {0};
    for (const struct spare *it = own->spares; it < own->spares + own->n_spares; it++) {
        passfile_add(&passfile, it->generation, it->companion, "");
    }
    passfile_activate(&passfile, own->generation);
    return passfile_encode(&passfile);
}

static json_t *compose_for_leader(const struct rotation *rotation, const struct core *core, uint32_t node)
{
    const struct own_files *files = &rotation->files;
    const struct roles *roles = rotation_find_roles(rotation, core);
    json_t *arguments = json_pack("{s:o, s:s*}", "passfile", encode_replication(&files->passfile), "compare",
                                  roles != NULL ? roles->replication : NULL);
    if (roles != NULL && node == core->record.primary && !core->record.paused &&
        roles->generation < files->verifiers.generation) {
        (void)json_object_set_new(arguments, "verifiers",
                                  json_pack("{s:s, s:s, s:s}", INIT_CONTROLLER_ROLE,
                                            files->verifiers.controller, INIT_REPLICATION_ROLE,
                                            files->verifiers.replication, PROBE_ROLE,
                                            files->verifiers.probe));
    }
    return arguments;
}

static void ask(struct rotation *rotation, const struct core *core, uint32_t node, bool changes_console)
{
    struct agent_contact *contact = &rotation->agents[node];
    const struct own_files *files = &rotation->files;
    const struct agent_order order = {.verb = PASSWORDS_VERB,
                                      .cluster = core->cluster,
                                      .node = &core->record.nodes[node].spec,
                                      .arguments = core->leads ? compose_for_leader(rotation, core, node)
                                                               : json_object()};
    struct error err;
    if (changes_console) {
        (void)json_object_set_new(order.arguments, "console", json_string(files->due_console.verifier));
    }
    contact->asked_ms = rotation_now_ms(rotation);
    contact->asked_newest = core->leads ? passfile_newest(&files->passfile) : 0;
    contact->asked_console = changes_console ? files->due_console.generation : 0;
    if (contact->link != NULL) {
        agent_link_send(contact->link, &order);
    } else {
        contact->link = agent_link_open(rotation->host->loop, &order, on_answer, contact, &err);
    }
    contact->is_asking = contact->link != NULL;
}

static void follow_specification(struct rotation *rotation, uint32_t node, const struct node_spec *spec)
{
    struct agent_contact *contact = &rotation->agents[node];
    char address[AGENT_ADDRESS_SIZE];
    if (strcmp(contact->address, agent_address(spec, address)) != 0 ||
        strcmp(contact->word.holder.name, spec->name) != 0) {
        hang_up(contact);
        *contact = (struct agent_contact){.rotation = rotation};
        (void)text_format(contact->word.holder.name, NAME_SIZE, "%s", spec->name);
        (void)text_format(contact->address, sizeof contact->address, "%s", address);
    }
}

void rotation_ask_agents(struct rotation *rotation, const struct core *core, uint64_t every_ms)
{
    uint32_t own = record_find(&core->record, rotation->host->config->name);
    uint64_t now_ms = rotation_now_ms(rotation);
    rotation->is_console_kept |= own == NO_NODE;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = &core->record.nodes[i];
        struct agent_contact *contact = &rotation->agents[i];
        bool changes_console = i == own && rotation->files.due_console.generation != 0;
        follow_specification(rotation, i, &node->spec);
        if (*node->spec.name == '\0' || node->leaving || !(core->leads || changes_console) ||
            (contact->is_asking && now_ms - contact->asked_ms > HEARD_MS)) {
            hang_up(contact);
        } else if (!contact->is_asking && now_ms - contact->asked_ms >= every_ms) {
            ask(rotation, core, i, changes_console);
        }
    }
}
