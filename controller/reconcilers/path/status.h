/* "path" in a cluster's status, with its problems, findings and metrics. */
#ifndef PATH_STATUS_H
#define PATH_STATUS_H

#include "controller/core/core.h"
#include "controller/reconcilers/path/verdict.h"
#include "controller/reconcilers/report.h"

/* @verdicts: one for each frontend of the specification. @is_role_refused: the probe role could not be used. */
void path_report(const struct core *core, const struct path_verdict *verdicts, bool is_role_refused,
                 struct reconciler_report *report);

/* "direct_route", from the logins at the primary itself. */
void path_report_direct(const struct core *core, const struct path_outcome *outcome,
                        struct reconciler_report *report);

/* What follows "pooler NAME " in a sentence. */
const char *path_describe(enum path_state state);
const char *path_reason_code(enum path_state state);

#endif
