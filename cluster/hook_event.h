/* The events that hooks are run for. */
#ifndef CLUSTER_HOOK_EVENT_H
#define CLUSTER_HOOK_EVENT_H

/* Events that hooks hear of; the words are those of PGREGENT_EVENT. */
#define HOOK_EVENT_MAP(X)                                                                                    \
    X(NONE, "none")                                                                                          \
    X(CHECK, "check")                                                                                        \
    X(VETO, "veto")                                                                                          \
    X(FENCE, "fence")                                                                                        \
    X(PAUSE, "pause")                                                                                        \
    X(RESUME, "resume")                                                                                      \
    X(SWITCH, "switch")                                                                                      \
    X(REPLICAS, "replicas")                                                                                  \
    X(DEMOTE, "demote")                                                                                      \
    X(START, "start")                                                                                        \
    X(REJOIN, "rejoin")                                                                                      \
    X(RECLONE, "reclone")                                                                                    \
    X(NOTIFY, "notify")
#define X(name, text) HOOK_##name,
enum hook_event { HOOK_EVENT_MAP(X) HOOK_EVENT_NR };
#undef X

extern const char *const hook_event_names[];

#endif
