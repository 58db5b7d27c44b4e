#include "controller/diagnosis/check/survey.h"

#include <stdlib.h>

#include "controller/diagnosis/check/inspection.h"

/* COMMAND_SURVEY: take the cluster over as it is, if nothing is in the way (R15). */
void run_survey(struct action *action, int step)
{
    enum { START, SEEN };
    if (step == START) {
        action_call(action, run_check, SEEN);
        return;
    }
    const struct inspection *it = action->inspection;
    for (unsigned i = 0; i < it->n_findings; i++) {
        const struct finding *finding = &it->findings[i];
        if (finding->level == FINDING_ERROR) {
            struct kept_problem problem;
            finding_to_problem(finding, action->record.settings.cluster, &problem);
            action_report(action, ERR_REFUSED,
                          PROBLEM(problem.code, problem.subject, problem.message, .hint = finding->mend));
            return;
        }
    }
    struct survey *survey = &action->result.survey;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct facts *facts = &it->nodes[i];
        if (facts->is_known && !facts->in_recovery) {
            survey->node = i;
            survey->system_identifier = facts->system_identifier;
        }
    }
    (void)adoption_judge_stamps(action, survey);
    action_return(action);
}

void check_free(struct action *action)
{
    if (action->inspection != NULL) {
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            slot_view_release(&action->inspection->nodes[i].slots);
            snapshot_clear(&action->inspection->nodes[i].snapshot);
            json_decref(action->inspection->nodes[i].groups);
        }
        free(action->inspection->findings);
        free(action->inspection);
    }
}
