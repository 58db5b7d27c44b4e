/* The words of the shared enums. */
#include <stddef.h>

#include "cluster/hook_event.h"
#include "cluster/observation.h"
#include "cluster/spec.h"

#define X(name, text) text,
const char *const verdict_names[] = {VERDICT_MAP(X) NULL};
const char *const obstacle_names[] = {OBSTACLE_MAP(X) NULL};
const char *const hook_event_names[] = {HOOK_EVENT_MAP(X) NULL};
#undef X
const char *const promote_names[] = {"neutral", "prefer", "prefer-not", "never", NULL};
const char *const method_names[] = {"any", "first", NULL};
const char *const on_shortage_names[] = {"degrade", "block", NULL};
const char *const commit_site_names[] = {"any", "other", NULL};
const char *const failover_mode_names[] = {"automatic", "manual", NULL};
const char *const slots_mode_names[] = {"auto", "off", NULL};
const char *const write_probe_names[] = {"always", "on_demand", NULL};
const char *const on_loss_names[] = {"repair", "hold", NULL};
