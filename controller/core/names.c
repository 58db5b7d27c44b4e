/* The words of the core's enums, from the same maps as the enums themselves. */
#include "controller/core/core.h"

#define X(name, text) text,
const char *const command_names[] = {COMMAND_KIND_MAP(X) NULL};
const char *const request_names[] = {REQUEST_KIND_MAP(X) NULL};
const char *const event_names[] = {EVENT_KIND_MAP(X) NULL};
const char *const step_names[] = {STEP_MAP(X) NULL};
const char *const recovery_kind_names[] = {RECOVERY_KIND_MAP(X) NULL};
const char *const doubt_names[] = {DOUBT_MAP(X) NULL};
const char *const duty_names[] = {DUTY_MAP(X) NULL};
const char *const entry_names[] = {ENTRY_KIND_MAP(X) NULL};
const char *const restart_phase_names[] = {RESTART_PHASE_MAP(X) NULL};
#undef X
