/* Root defines a repository by writing it into the state of this host's agent, so its keys pass no controller
 * (cluster/repository.h). */
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json_stream.h"
#include "base/units.h"
#include "cli/backup/internal.h"
#include "cluster/repository.h"
#include "setup/setup.h"
#include "yaml/tree.h"

enum { SALT_BYTES = 16, KEEP_DAYS_MOST = 36500, DAY_MS = 86400000 };

static bool is_elsewhere;   /* The offered repository is not the cluster's present one. */
static const char *offered; /* The file that this command has added. */

struct agent {
    const char *node, *state_dir;
    struct account owner;
};

static int find_agent(const struct cli *cli, struct agent *ret_agent)
{
    const char *text;
    json_t *file = NULL;
    struct error err;
    if (file_get(AGENT_FILE, &text, &err) == ERR_OK) {
        (void)tree_read(text, strlen(text), AGENT_FILE, NULL, &file, &err);
    }
    *ret_agent = (struct agent){.node = text_of(keep_json(file), "node"),
                                .state_dir = *text_of(file, "state_dir") != '\0' ? text_of(file, "state_dir")
                                                                                 : AGENT_HOME};
    if (strcmp(text_of(file, "cluster"), cli->arguments[0]) != 0 ||
        !account_owning(ret_agent->state_dir, &ret_agent->owner) ||
        (geteuid() != 0 && geteuid() != ret_agent->owner.uid)) {
        return complain_of(
            EXIT_REFUSED,
            PROBLEM(.code = "root_needed",
                    .message = "a repository is defined by root, on a database host of the cluster",
                    .detail =
                        "Its keys go to that host's agent, as " AGENT_FILE " names it, and to no controller.",
                    .hint = "Run the command there, with sudo."));
    }
    return EXIT_DONE;
}

static const char *definition_path(const struct agent *agent, const char *id)
{
    return text_printf("%s/" BACKUP_DIRECTORY "/%s.json", agent->state_dir, id);
}

static json_t *read_present(const struct agent *agent)
{
    const char *id = file_text_as(&agent->owner, text_printf("%s/" BACKUP_ID_IN_USE, agent->state_dir));
    return repository_is_id(id)
               ? keep_json(json_loads(file_text_as(&agent->owner, definition_path(agent, id)), 0, NULL))
               : NULL;
}

static void keep_days(json_t *options, long days)
{
    put_text(options, "repo1-retention-full-type", "time");
    put_text(options, "repo1-retention-full", text_printf("%ld", days));
}

static void warn_if(bool is_so, const char *message, const char *detail)
{
    if (is_so) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = PHRASE("--repo-config: %s", message), .detail = detail));
    }
}

static int read_file(const struct cli *cli, const char *path, const char *stanza, json_t *options,
                     struct error *err)
{
    struct repository_remarks remarks;
    char *text = NULL;
    size_t length;
    if (file_read(path, &text, &length, err) != ERR_OK ||
        (repository_read_options(keep_memory(text), stanza, options, &remarks, err) != ERR_OK &&
         error_wrap(err, "%s", path) != ERR_OK)) {
        return ERR_INVALID;
    }
    /* A restore must take the file that made the backups. */
    if (*remarks.doubt != '\0' && cli->options[OPTION_TO] == NULL) {
        return error_set(err, ERR_INVALID, "%s: %s", path, remarks.doubt);
    }
    warn_if(*remarks.doubt != '\0', remarks.doubt, NULL);
    warn_if(*remarks.left_out != '\0', PHRASE("not used: %s", remarks.left_out),
            PHRASE("The stanza is \"%s\", and each agent sets the options about its own host.", stanza));
    warn_if(repository_has_odd_passphrase(options), "the quotes or the comment are part of repo1-cipher-pass",
            NULL);
    return ERR_OK;
}

static int read_options(const struct cli *cli, const char *stanza, json_t *options, struct error *err)
{
    const char *path = cli->options[OPTION_REPO_CONFIG], *keep = cli->options[OPTION_KEEP];
    uint64_t ms;
    if (path != NULL && read_file(cli, path, stanza, options, err) != ERR_OK) {
        return ERR_INVALID;
    }
    if (keep == NULL) {
        return ERR_OK;
    }
    if (!(duration_parse(keep, &ms) || duration_parse(PHRASE("%sd", keep), &ms)) || ms == 0 ||
        ms % DAY_MS != 0 || ms / DAY_MS > KEEP_DAYS_MOST) {
        return error_set(err, ERR_INVALID,
                         "--keep: expected whole days or weeks, such as 14, 30d or 2w, not \"%s\"", keep);
    }
    keep_days(options, (long)(ms / DAY_MS));
    return ERR_OK;
}

/* The options change the present repository. If they name a place, only the retention is carried over. */
static json_t *define(const struct cli *cli, const json_t *present, struct error *err)
{
    const char *stanza = cli->options[OPTION_STANZA] != NULL ? cli->options[OPTION_STANZA]
                         : present != NULL && cli->options[OPTION_STAGING] == NULL
                             ? text_of(present, "stanza")
                             : cli->arguments[0];
    json_t *options = json_object(), *before = keep_json(repository_list_options(present));
    if (read_options(cli, stanza, options, err) != ERR_OK) {
        json_decref(options);
        return NULL;
    }
    char given[PHRASE_SIZE], known[PHRASE_SIZE];
    const bool is_other = cli->options[OPTION_REPO] != NULL
                              ? cli->options[OPTION_REPO_CONFIG] != NULL ||
                                    strcmp(repository_tidy_location(cli->options[OPTION_REPO], given),
                                           repository_tidy_location(text_of(present, "location"), known)) != 0
                              : json_object_get(options, "repo1-path") != NULL;
    /* The number and its unit go together: without a unit, pgBackRest counts backups and not days. */
    const bool has_retention = json_object_get(options, "repo1-retention-full") != NULL;
    const char *name;
    json_t *value;
    json_object_foreach(before, name, value)
    {
        if (json_object_get(options, name) == NULL &&
            (starts_with(name, "repo1-retention-full") ? !has_retention : !is_other)) {
            (void)json_object_set(options, name, value);
        }
    }
    json_t *definition = keep_json(repository_define(cli->options[OPTION_REPO], stanza, options, err));
    if (definition == NULL) {
        return NULL;
    }
    warn_if(json_object_get(options, "repo1-s3-key") != NULL && !json_text_is(options, "repo1-type", "s3"),
            "not used: the options for S3, since the repository is of another type", NULL);
    is_elsewhere = !json_text_is(present, "location", text_of(definition, "location")) ||
                   !json_text_is(present, "stanza", stanza);
    /* A repository does not record its retention, and a restore must not shorten it. */
    if (cli->options[OPTION_TO] != NULL && is_elsewhere && !has_retention) {
        keep_days(options, KEEP_DAYS_MOST);
    }
    put_text(definition, "salt", text_of(present, "salt"));
    if (!json_equal(definition, present)) {
        put_text(definition, "salt", random_hex(SALT_BYTES));
    }
    return definition;
}

int offer_repository(const struct cli *cli, char *target, size_t size)
{
    struct agent agent;
    struct error err = {0};
    char id[REPOSITORY_ID_SIZE];
    if (cli->options[OPTION_REPO] == NULL && cli->options[OPTION_REPO_CONFIG] == NULL &&
        cli->options[OPTION_STANZA] == NULL && cli->options[OPTION_KEEP] == NULL) {
        return EXIT_DONE;
    }
    const int exit_code = find_agent(cli, &agent);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const json_t *definition = define(cli, read_present(&agent), &err);
    if (definition == NULL) {
        return complain_of(EXIT_USAGE, error_problem(&err));
    }
    const char *path = definition_path(&agent, repository_id(definition, id));
    if (!path_exists(path)) {
        if (directory_make(path_parent(path), agent.owner.uid, agent.owner.gid, 0700, &err) != ERR_OK ||
            file_put(path, keep_memory(json_dumps(definition, JSON_COMPACT)), agent.owner.uid,
                     agent.owner.gid, 0600, &err) != ERR_OK) {
            return complain_of(EXIT_REFUSED, error_problem(&err));
        }
        offered = path;
    }
    target_add(target, size, "repository", id);
    target_add(target, size, "source", agent.node);
    return EXIT_DONE;
}

bool offer_is_new(void)
{
    return offered != NULL;
}

bool offer_is_elsewhere(void)
{
    return is_elsewhere;
}

void offer_withdraw(void)
{
    if (offered != NULL) {
        (void)file_remove(offered, NULL);
        (void)file_remove(text_replace(offered, ".json", ".conf"), NULL);
    }
}
