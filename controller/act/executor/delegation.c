#include "controller/act/executor/delegation.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mutant.h"
#include "controller/act/executor/executor.h"

enum {
    FORMAT_NEEDED = 3,
    PREPARE_EVERY_MS = 1000,
    OFFER_LASTS_MS = 2500,
    /* The statements of the shortest step. A link to the delegate that takes longer than they would is no gain. */
    STEP_STATEMENTS = 8,
    /* Four of the delegate's ticks, on top of the round trips. A mistake costs only a repeated step. */
    SILENCE_MS = 4 * TICK_MS,
    WATCH_EVERY_MS = 10,
    /* With less time left, the leader's own attempt could only replace the delegate's reason with a timeout. */
    LEAST_RETRY_MS = 1000,
    /* Longer than a recovery, so that a broken delegate delays it only once. */
    AVOID_MS = 30000,
};

/* Which controller stands ready for a node. Times are those of uv_now(). */
struct appointment {
    struct appointment *next;
    char cluster[NAME_SIZE];
    char node[NAME_SIZE];
    struct distances distances;
    uint32_t avoided_id;
    uint64_t avoided_until_ms;
    struct request_for_offer {
        uint32_t delegate_id; /* 0: none. */
        uint64_t term, serial, sent_ms;
        uint64_t claims; /* As in struct server. */
    } asked;
    struct offer {
        uint64_t ticket; /* 0: none. */
        uint64_t at_ms, round_trip_ms;
        char controller[NAME_SIZE];
    } offer;
};

/* A command that a delegate is running. */
struct delegated {
    uint32_t delegate_id;
    struct offer offer;
    uint64_t serial, sent_ms;
    uint64_t silent_ms, counted_ms; /* How long the leader has listened in vain, and up to when. */
    bool is_reported;
    int code;
    struct result result;
};

static uint64_t now_ms(const struct delegation *delegation)
{
    return uv_now(delegation->executor->options.loop);
}

static struct appointment *find_appointment(const struct delegation *delegation, const char *cluster,
                                            const char *node)
{
    struct appointment *it = delegation->appointments;
    while (it != NULL && (strcmp(it->cluster, cluster) != 0 || strcmp(it->node, node) != 0)) {
        it = it->next;
    }
    return it;
}

void delegation_start(struct delegation *delegation, struct executor *executor, struct grant_link link)
{
    *delegation = (struct delegation){.executor = executor, .link = link};
    executor->delegation = delegation;
}

void delegation_forget(struct delegation *delegation, const char *cluster)
{
    for (struct appointment **at = &delegation->appointments; *at != NULL;) {
        struct appointment *it = *at;
        if (strcmp(it->cluster, cluster) == 0) {
            *at = it->next;
            free(it);
        } else {
            at = &it->next;
        }
    }
}

void delegation_observe(struct delegation *delegation, const struct core *core, uint32_t controller_id,
                        const struct observation *observation)
{
    if (delegation->executor == NULL || record_find(&core->record, observation->node) == NO_NODE) {
        return;
    }
    struct appointment *it = find_appointment(delegation, core->cluster, observation->node);
    if (it == NULL) {
        it = allocate(sizeof *it);
        (void)text_format(it->cluster, sizeof it->cluster, "%s", core->cluster);
        (void)text_format(it->node, sizeof it->node, "%s", observation->node);
        it->next = delegation->appointments;
        delegation->appointments = it;
    }
    distances_note(&it->distances, controller_id, &core->record.settings, observation, clock_now_ms());
}

/* --- Offers */

static int send_to(const struct delegation *delegation, uint32_t delegate_id, const char *cluster,
                   const char *node, struct grant_message *message)
{
    (void)text_format(message->header.cluster, NAME_SIZE, "%s", cluster);
    (void)text_format(message->header.node, NAME_SIZE, "%s", node);
    return grant_send(&delegation->link, delegate_id, message);
}

static uint32_t choose_delegate(const struct delegation *delegation, const struct appointment *it)
{
    const uint32_t avoided_id = now_ms(delegation) < it->avoided_until_ms ? it->avoided_id : 0;
    return distances_choose(&it->distances, it->asked.delegate_id, avoided_id, clock_now_ms());
}

/* The primary gets none: no step of a recovery is likely to run there, and it has the fewest WAL senders to spare. */
static void appoint(struct delegation *delegation, const struct core *core, uint32_t node,
                    struct appointment *it)
{
    const struct server *server = executor_find_server(delegation->executor, it->cluster, it->node);
    /* A claim waits until it finds no other session, so none must be opened meanwhile. */
    const bool is_claiming =
        server != NULL && server->session != NULL && !server->is_claimed && !server->is_spare;
    const uint64_t claims = server == NULL ? 0 : server->claims;
    const uint32_t id = node == core->record.primary || is_claiming ? 0 : choose_delegate(delegation, it);
    if (id != it->asked.delegate_id || core->term != it->asked.term || claims != it->asked.claims) {
        it->offer.ticket = 0;
    } else if (now_ms(delegation) - it->asked.sent_ms < PREPARE_EVERY_MS) {
        return;
    }
    it->asked = (struct request_for_offer){.delegate_id = id,
                                           .term = core->term,
                                           .serial = ++delegation->serial,
                                           .sent_ms = now_ms(delegation),
                                           .claims = claims};
    if (id != 0) {
        (void)send_to(delegation, id, it->cluster, it->node,
                      &(struct grant_message){
                          .header = {.type = GRANT_PREPARE, .term = core->term, .serial = it->asked.serial}});
    }
}

void delegation_tick(struct delegation *delegation, const struct core *core)
{
    if (!core->leads || core->format < FORMAT_NEEDED || !core->record.adopted || core->record.released) {
        return;
    }
    for (struct appointment *it = delegation->appointments; it != NULL; it = it->next) {
        const uint32_t node =
            strcmp(it->cluster, core->cluster) == 0 ? record_find(&core->record, it->node) : NO_NODE;
        if (node != NO_NODE) {
            appoint(delegation, core, node, it);
        }
    }
}

static void take_offer(const struct delegation *delegation, uint32_t from_id,
                       const struct grant_header *header)
{
    struct appointment *it = find_appointment(delegation, header->cluster, header->node);
    if (it != NULL && it->asked.delegate_id == from_id && it->asked.term == header->term &&
        it->asked.serial == header->serial) {
        it->offer = (struct offer){.ticket = header->ticket,
                                   .at_ms = now_ms(delegation),
                                   .round_trip_ms = now_ms(delegation) - it->asked.sent_ms};
        (void)memcpy(it->offer.controller, header->controller, sizeof it->offer.controller);
    }
}

void delegation_take(struct delegation *delegation, uint32_t from_id, const struct grant_message *message)
{
    const struct grant_header *header = &message->header;
    if (header->type == GRANT_OFFER) {
        take_offer(delegation, from_id, header);
        return;
    }
    for (struct action *action = delegation->executor->actions; action != NULL; action = action->next) {
        struct delegated *it = action->delegated;
        if (it == NULL || it->delegate_id != from_id || it->serial != header->serial ||
            header->term != delegation->executor->term || it->is_reported) {
            continue;
        }
        it->silent_ms = 0;
        it->counted_ms = now_ms(delegation);
        if (header->type == GRANT_REPORT) {
            it->is_reported = true;
            it->code = (int)header->code;
            it->result = *message->result;
            action_wake(action);
        }
    }
}

/* --- A delegated command */

static struct appointment *appointment_of(const struct action *action)
{
    return find_appointment(action->executor->delegation, action->record.settings.cluster,
                            action->spec->name);
}

/* FOLLOW tells a rewind of its node what it has done, which works only within one process (slots.c). */
static bool is_being_repaired(const struct action *action)
{
    const struct action *it = action->executor->actions;
    while (it != NULL && (it->command.kind != COMMAND_REJOIN || it->command.node != action->command.node ||
                          strcmp(it->record.settings.cluster, action->record.settings.cluster) != 0)) {
        it = it->next;
    }
    return it != NULL;
}

static bool has_useful_offer(const struct action *action, const struct appointment *it)
{
    const struct executor *executor = action->executor;
    const struct server *server = executor_find_server(executor, it->cluster, it->node);
    const uint64_t gain_ms = distances_gain_ms(&it->distances, it->asked.delegate_id, clock_now_ms());
    return it->offer.ticket != 0 && it->asked.term == executor->term &&
           (server == NULL || server->claims == it->asked.claims) &&
           now_ms(executor->delegation) - it->offer.at_ms < OFFER_LASTS_MS &&
           it->offer.round_trip_ms < STEP_STATEMENTS * gain_ms;
}

static uint64_t patience_ms(const struct offer *offer)
{
    return SILENCE_MS + offer->round_trip_ms;
}

static bool grant(struct action *action)
{
    struct delegation *delegation = action->executor->delegation;
    const struct appointment *it = appointment_of(action);
    if (it == NULL || !has_useful_offer(action, it) || is_being_repaired(action) ||
        action_remaining_ms(action) < LEAST_RETRY_MS + patience_ms(&it->offer)) {
        return false;
    }
    struct command command = action->command;
    command.deadline_ms =
        action_remaining_ms(action) - patience_ms(&it->offer); /* Its reason arrives in time. */
    struct grant_message message = {.header = {.type = GRANT_RUN,
                                               .term = action->executor->term,
                                               .serial = ++delegation->serial,
                                               .ticket = it->offer.ticket},
                                    .command = &command,
                                    .record = &action->record};
    if (send_to(delegation, it->asked.delegate_id, it->cluster, it->node, &message) != ERR_OK) {
        return false;
    }
    if (action->server != NULL && !MUTANT("r8-delegate-goes-on")) {
        server_yield(action->server);
    }
    struct delegated *delegated = action->delegated = allocate(sizeof *delegated);
    delegated->delegate_id = it->asked.delegate_id;
    delegated->offer = it->offer;
    delegated->serial = message.header.serial;
    delegated->sent_ms = delegated->counted_ms = now_ms(delegation);
    return true;
}

void delegation_cancel(struct action *action)
{
    const struct delegated *it = action->delegated;
    if (it != NULL && !it->is_reported) {
        (void)send_to(
            action->executor->delegation, it->delegate_id, action->record.settings.cluster,
            action->spec->name,
            &(struct grant_message){
                .header = {.type = GRANT_CANCEL, .term = action->executor->term, .serial = it->serial}});
    }
    free(action->delegated);
    action->delegated = NULL;
}

/* For the action's node, or for all nodes if the controller itself is at fault. */
static void avoid_delegate(const struct action *action, bool is_for_all)
{
    const struct delegation *delegation = action->executor->delegation;
    const struct appointment *own = appointment_of(action);
    for (struct appointment *it = delegation->appointments; it != NULL; it = it->next) {
        if ((is_for_all || it == own) && it->asked.delegate_id == action->delegated->delegate_id) {
            it->avoided_id = it->asked.delegate_id;
            it->avoided_until_ms = now_ms(delegation) + AVOID_MS;
            it->asked.delegate_id = 0;
            it->offer.ticket = 0;
        }
    }
}

static void take_back(struct action *action, const char *why)
{
    const char *controller = action->delegated->offer.controller, *kind = command_names[action->command.kind];
    log_warning("command.taken_back",
                "cluster=%s node=%s kind=%s controller=%s message=\"%s\""
                " msg=\"controller %s did not finish the step %s on %s, so the leader runs it\"",
                action->record.settings.cluster, action->spec->name, kind, controller, why, controller, kind,
                action->spec->name);
    avoid_delegate(action, !action->delegated->is_reported);
    delegation_cancel(action);
    action_become(action, executor_routine(action->command.kind));
}

static void take_report(struct action *action)
{
    const struct delegated *it = action->delegated;
    const char *kind = command_names[action->command.kind];
    if (it->code != ERR_OK && action_remaining_ms(action) >= LEAST_RETRY_MS) {
        take_back(action, it->result.text); /* The cause may lie with the delegate. */
        return;
    }
    log_info("command.delegated",
             "cluster=%s node=%s kind=%s controller=%s took_ms=%" PRIu64
             " msg=\"controller %s ran the step %s on %s%s\"",
             action->record.settings.cluster, action->spec->name, kind, it->offer.controller,
             now_ms(action->executor->delegation) - it->sent_ms, it->offer.controller, kind,
             action->spec->name, it->code == ERR_OK ? "" : ", which failed");
    action->result = it->result;
    if (it->code == ERR_OK) {
        action_return(action);
    } else {
        avoid_delegate(action, false);
        action_cancel(action, it->code, it->result.text);
    }
}

/* After a stall of the leader, its timers run before it reads what the delegate has sent meanwhile. So a stall counts
 * as one tick, however long it was. */
static void count_silence(struct delegated *it, uint64_t until_ms)
{
    const uint64_t passed_ms = until_ms - it->counted_ms;
    it->silent_ms += passed_ms < TICK_MS ? passed_ms : TICK_MS;
    it->counted_ms = until_ms;
}

void run_delegated(struct action *action, int step)
{
    enum { START, WATCH };
    if (step == START && !grant(action)) {
        action_become(action, executor_routine(action->command.kind));
        return;
    }
    count_silence(action->delegated, now_ms(action->executor->delegation));
    const struct delegated *it = action->delegated;
    const struct appointment *appointment = appointment_of(action);
    if (it->is_reported) {
        take_report(action);
    } else if (it->silent_ms > patience_ms(&it->offer)) {
        take_back(action, "it does not answer");
    } else if (appointment != NULL && distances_is_cut_off(&appointment->distances, it->delegate_id)) {
        take_back(action, "it no longer reaches the node");
    } else {
        action_wait(action, WATCH_EVERY_MS, WATCH,
                    PHRASE("controller %s has not finished it", it->offer.controller));
    }
}
