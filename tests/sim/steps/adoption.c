/* Taking a cluster on, and releasing it. */
#include <stdio.h>
#include <string.h>

#include "tests/sim/steps/steps.h"

/* Standbys keep their primary, and commits wait for them, under plain names. */
int step_release(struct world *world, struct run *run, struct server *server)
{
    struct settings_file *file = &server->disk.file;
    const struct record *record = run->record;
    if (step_is_forgotten(world, run)) {
        return step_give_up("the cluster has been forgotten");
    }
    struct rule rule = run->command.rule;
    const struct stamp stamp = {.epoch = file->stamp_epoch, .rule_number = file->stamp_rule};
    switch (run->step) {
    case 1:
        if (!release_trusts_stamp(record, &stamp)) {
            return command_fail(ERR_REFUSED, "its stamp is from before the primary's timeline");
        }
        rule.epoch = 0;
        step_write_list(world, file,
                        run->server == run->command.upstream ? step_add_list(world, record, &rule)
                                                             : (uint16_t)LIST_NONE);
        file->upstream =
            run->server == run->command.upstream ? (uint8_t)NOBODY : (uint8_t)run->command.upstream;
        file->name = (struct label){.server = run->server};
        (void)snprintf(file->name.text, sizeof file->name.text, "pg%u", run->server + 1U);
        file->has_slot = file->closed = file->read_only = file->impatient = false;
        server->fenced = 0;
        server->cascade_slots = 0;
        if (record->released) {
            file->stamp_epoch = 0;
            file->stamp_rule = 0;
            (void)snprintf(file->stamp, sizeof file->stamp, "none");
            server->release_term = run->term;
        }
        return GO_ON;
    case 2: return step_reload(world, run, server);
    default: return ERR_OK;
    }
}

int step_survey(struct world *world, const struct run *run)
{
    static struct survey_node nodes[NODES_MAX];
    (void)memset(nodes, 0, SERVERS_MAX * sizeof nodes[0]);
    command_result.survey = (struct survey){.node = NO_NODE, .system_identifier = SYSTEM_IDENTIFIER};
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        if (!server->up || server->paused) {
            return command_fail(ERR_UNREACHABLE, "not all nodes answer");
        }
        if (step_identify(server) != GO_ON) {
            return ERR_REFUSED;
        }
        const struct settings_file *file = &server->disk.file;
        struct survey *survey = &command_result.survey;
        nodes[i].stamp = (struct stamp){.epoch = file->stamp_epoch, .rule_number = file->stamp_rule};
        (void)snprintf(nodes[i].application_name, sizeof nodes[i].application_name, "%s",
                       file->upstream < SERVERS_MAX ? file->name.text : "");
        if (!server->in_recovery && survey->node != NO_NODE) {
            return command_fail(ERR_REFUSED, "there are two primaries");
        }
        command_result.survey.node = server->in_recovery ? command_result.survey.node : i;
    }
    if (command_result.survey.node == NO_NODE) {
        return command_fail(ERR_REFUSED, "there is no primary");
    }
    world->distrusted = survey_judge(run->record, nodes, &command_result.survey);
    return world->distrusted != 0 ? command_fail(ERR_REFUSED, "a standby has a stamp from before") : ERR_OK;
}
