/* The options of `backup` and `restore`: a part of OPTION_MAP in cli.h. */
#ifndef CLI_BACKUP_OPTIONS_H
#define CLI_BACKUP_OPTIONS_H

#define BACKUP_OPTION_MAP(X)                                                                                 \
    X(REPO, "repo", "URL", "s3://BUCKET/PATH, or a directory that all database hosts share")                 \
    X(REPO_CONFIG, "repo-config", "FILE", "options of pgBackRest, such as the keys of S3")                   \
    X(STANZA, "stanza", "NAME", "the cluster's name in the repository; default: CLUSTER")                    \
    X(KEEP, "keep", "DAYS", "how far back the cluster can be restored; default: 14 in a new repository")     \
    X(EVERY, "every", "TIME", "between backups, or 0 for none; default: 24h")                                \
    X(FULL_EVERY, "full-every", "TIME", "between full backups; default: 7d")                                 \
    X(PROVE_EVERY, "prove-every", "TIME", "between test restores, or 0 for none; default: 7d")               \
    X(FULL, "full", "", "copy all files, and not only those changed since the last full backup")             \
    X(BESIDE, "beside", "", "only start a read-only copy, and leave the cluster alone")                      \
    X(IN_PLACE, "in-place", "", "stop the cluster and overwrite its data, if there is no room for a copy")   \
    X(STAGING, "staging", "", "fill this cluster from another's repository, and never write to that")        \
    X(BACKUP, "backup", "LABEL", "start from this backup; default: the newest before the target")            \
    X(TIMELINE, "timeline", "NUMBER", "follow this timeline; default: the cluster's at that time")           \
    X(CONFIRM, "confirm", "", "replace the cluster's data by the copy that is waiting")

#endif
