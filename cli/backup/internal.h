/* `pgregent backup` and `pgregent restore`. Results are exit codes, after a message unless they are EXIT_DONE. */
#ifndef CLI_BACKUP_INTERNAL_H
#define CLI_BACKUP_INTERNAL_H

#include "cli/cli.h"

int run_backup_setup(struct cli *cli);
int run_backup_off(struct cli *cli);
int run_backup_now(struct cli *cli);
int run_backup_prove(struct cli *cli);
int run_backup_list(struct cli *cli);
int run_restore(struct cli *cli);

/* --- offer.c */

/* If the options define or change a repository, gives that to this host's agent. */
int offer_repository(const struct cli *cli);
/* Adds its id to @target. */
void offer_name(char *target, size_t size);
/* Is its retention the default, or that of another repository? */
bool offer_presumes_retention(void);
bool offer_changes_retention(void);
/* Replaces it by one that lets no full backup expire. */
int offer_keep_all(void);
/* Removes it again if it is new, for a command that has come to nothing. */
void offer_withdraw(void);
/* Do the options differ from the repository that this host uses? */
bool offer_is_new(void);
/* Whether it has another location or stanza than the cluster's present repository. */
bool offer_is_elsewhere(void);
/* The options that it does not use, as options_note_left_out() has them. Borrowed. */
json_t *offer_left_out(void);
/* A line for each reason, which begins with @before. Only the first call prints. */
void offer_show_left_out(FILE *out, const char *before);

/* --- setup.c */

/* Declares what @backups, the member of the status, needs, and restarts the servers if they lack archive_mode. */
int declare_archiving(const struct cli *cli, const json_t *backups, bool sets_timeout);

/* --- backup.c */

/* Asks for a "backup" or a "proof", and follows it. @ret_backups is the member of the status afterwards. */
int run_task(struct cli *cli, const char *task, json_t **ret_backups);

/* "db2: copying, 40%" if that is news in @task, which has "node", "phase" and "percent"; otherwise NULL. */
struct news {
    char told[PHRASE_SIZE], phase[PHRASE_SIZE];
    uint64_t told_ms;
};
const char *tell_news(struct news *news, const json_t *task);

#endif
