/* Root defines a repository by writing it into the state of this host's agent, so its keys pass no controller
 * (cluster/repository.h). */
#include <glob.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json_stream.h"
#include "base/names.h"
#include "base/units.h"
#include "cli/backup/internal.h"
#include "cluster/repository.h"
#include "cluster/repository_file.h"
#include "cluster/repository_options.h"
#include "setup/setup.h"
#include "yaml/tree.h"

enum { SALT_BYTES = 16, DAY_MS = 86400000 };

struct agent {
    const char *node, *state_dir;
    struct account owner;
};

static struct {
    struct agent agent;
    json_t *present, *definition; /* The one that this host uses, and the offered one. Both may be NULL. */
    char id[REPOSITORY_ID_SIZE];
    const char *file;     /* If this command has added it. */
    bool names_retention; /* By --keep, or in the file. */
    json_t *left_out;
    bool has_shown_left_out;
} offer;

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

static void leave_out(const char *name, const char *reason)
{
    options_note_left_out(offer_left_out(), name, 0, reason);
}

/* pgBackRest reads that directory beside its default file. */
static void note_included_files(const char *path)
{
    glob_t found = {0};
    if ((strcmp(path, "/etc/pgbackrest.conf") == 0 || strcmp(path, "/etc/pgbackrest/pgbackrest.conf") == 0) &&
        glob("/etc/pgbackrest/conf.d/*.conf", 0, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++) {
            leave_out(found.gl_pathv[i], "--repo-config reads only the file that it names");
        }
    }
    globfree(&found);
}

static void warn_of_file(const char *message)
{
    say_problem(stderr, "warning", PROBLEM(.message = PHRASE("--repo-config: %s", message)));
}

static int read_file(const struct cli *cli, const char *path, const char *stanza, json_t *options,
                     struct error *err)
{
    struct repository_remarks remarks = {.left_out = offer_left_out()};
    const bool is_restore = cli->options[OPTION_TO] != NULL;
    char *text = NULL;
    size_t length;
    if (file_read(path, &text, &length, err) != ERR_OK ||
        (repository_read_options(keep_memory(text), stanza, options, &remarks, err) != ERR_OK &&
         error_wrap(err, "%s", path) != ERR_OK)) {
        return ERR_INVALID;
    }
    note_included_files(path);
    /* A restore must take the file that made the backups. */
    if (*remarks.doubt != '\0' && !is_restore) {
        return error_set(err, ERR_INVALID, "%s: %s", path, remarks.doubt);
    }
    if (json_object_size(options) == 0 && cli->options[OPTION_REPO] == NULL) {
        return error_set(err, ERR_INVALID, "%s has no option that can be used for the stanza \"%s\"", path,
                         stanza);
    }
    if (*remarks.doubt != '\0') {
        warn_of_file(remarks.doubt);
    }
    const char *oddity = repository_find_odd_passphrase(options);
    if (oddity != NULL) {
        warn_of_file(PHRASE("repo1-cipher-pass has %s, and is not corrected", oddity));
    }
    return ERR_OK;
}

static int read_keep(const char *keep, json_t *options, struct error *err)
{
    uint64_t ms;
    if (!(duration_parse(keep, &ms) || duration_parse(PHRASE("%sd", keep), &ms)) || ms == 0 ||
        ms % DAY_MS != 0 || ms / DAY_MS > KEEP_ALL_DAYS) {
        return error_set(err, ERR_INVALID,
                         "--keep: expected whole days or weeks, such as 14, 30d or 2w, not \"%s\"", keep);
    }
    keep_days(options, (long)(ms / DAY_MS));
    return ERR_OK;
}

/* What the command line has replaced among the options @given in the file, or has made pointless. */
static void note_overridden(json_t *given, const json_t *options)
{
    const char *name;
    json_t *value;
    json_object_foreach(given, name, value)
    {
        if (!json_equal(value, json_object_get(options, name)) &&
            matches_any(ARGUMENTS("repo1-retention-full*", "repo1-path", "repo1-type", "repo1-s3-bucket"),
                        name)) {
            leave_out(name,
                      starts_with(name, "repo1-retention-") ? "--keep overrides it" : "--repo overrides it");
        } else if (starts_with(name, "repo1-s3-") && !json_text_is(options, "repo1-type", "s3")) {
            leave_out(name, "the repository is not of the type s3");
        }
    }
}

static bool names_other_place(const struct cli *cli, const json_t *present, const json_t *options)
{
    char given[PHRASE_SIZE], known[PHRASE_SIZE];
    if (cli->options[OPTION_REPO] == NULL) {
        return json_object_get(options, "repo1-path") != NULL;
    }
    return cli->options[OPTION_REPO_CONFIG] != NULL ||
           strcmp(repository_tidy_location(cli->options[OPTION_REPO], given),
                  repository_tidy_location(text_of(present, "location"), known)) != 0;
}

/* The options change the present repository. If they name a place, only the retention of full backups is carried over. */
static void inherit(const struct cli *cli, const json_t *present, const char *stanza, json_t *options)
{
    const bool is_other = names_other_place(cli, present, options);
    json_t *before = keep_json(repository_list_options(present)), *value;
    const char *name;
    json_object_foreach(before, name, value)
    {
        bool is_kept = !is_other;
        if (starts_with(name, "repo1-retention-full")) {
            /* The number and its unit go together: without a unit, pgBackRest counts backups and not days. */
            is_kept = !offer.names_retention;
        } else if (starts_with(name, "repo1-retention-")) {
            is_kept &= json_text_is(present, "stanza", stanza);
        }
        if (is_kept && json_object_get(options, name) == NULL) {
            (void)json_object_set(options, name, value);
        }
    }
}

static bool differs_in(const char *const *names)
{
    for (; *names != NULL; names++) {
        if (strcmp(text_of(json_object_get(offer.definition, "options"), *names),
                   text_of(json_object_get(offer.present, "options"), *names)) != 0) {
            return true;
        }
    }
    return false;
}

static json_t *define(const struct cli *cli, const json_t *present, struct error *err)
{
    const char *path = cli->options[OPTION_REPO_CONFIG], *keep = cli->options[OPTION_KEEP];
    const char *stanza = cli->arguments[0];
    if (cli->options[OPTION_STANZA] != NULL) {
        stanza = cli->options[OPTION_STANZA];
    } else if (present != NULL && cli->options[OPTION_STAGING] == NULL) {
        stanza = text_of(present, "stanza");
    }
    json_t *given = keep_json(json_object());
    if (path != NULL && read_file(cli, path, stanza, given, err) != ERR_OK) {
        return NULL;
    }
    json_t *options = keep_json(json_copy(given));
    if (keep != NULL && read_keep(keep, options, err) != ERR_OK) {
        return NULL;
    }
    offer.names_retention = json_object_get(options, "repo1-retention-full") != NULL;
    inherit(cli, present, stanza, options);
    json_t *definition =
        keep_json(repository_define(cli->options[OPTION_REPO], stanza, json_incref(options), err));
    if (definition != NULL) {
        note_overridden(given, options);
    }
    return definition;
}

/* An unchanged definition keeps its id. */
static int store(void)
{
    const struct account *owner = &offer.agent.owner;
    struct error err = {0};
    put_text(offer.definition, "salt", text_of(offer.present, "salt"));
    if (!json_equal(offer.definition, offer.present)) {
        put_text(offer.definition, "salt", random_hex(SALT_BYTES));
    }
    const char *path = definition_path(&offer.agent, repository_id(offer.definition, offer.id));
    if (!path_exists(path)) {
        if (directory_make(path_parent(path), owner->uid, owner->gid, 0700, &err) != ERR_OK ||
            file_put(path, keep_memory(json_dumps(offer.definition, JSON_COMPACT)), owner->uid, owner->gid,
                     0600, &err) != ERR_OK) {
            return complain_of(EXIT_REFUSED, error_problem(&err));
        }
        offer.file = path;
    }
    return EXIT_DONE;
}

int offer_repository(const struct cli *cli)
{
    struct error err = {0};
    if (cli->options[OPTION_REPO] == NULL && cli->options[OPTION_REPO_CONFIG] == NULL &&
        cli->options[OPTION_STANZA] == NULL && cli->options[OPTION_KEEP] == NULL) {
        return EXIT_DONE;
    }
    const int exit_code = find_agent(cli, &offer.agent);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    offer.present = read_present(&offer.agent);
    offer.definition = define(cli, offer.present, &err);
    if (offer.definition == NULL) {
        return complain_of(EXIT_USAGE, error_problem(&err));
    }
    /* A repository does not record its retention, and a restore must not shorten it. */
    const bool is_restore = cli->options[OPTION_TO] != NULL;
    return is_restore && offer_is_elsewhere() && !offer.names_retention ? offer_keep_all() : store();
}

void offer_name(char *target, size_t size)
{
    if (offer.definition != NULL) {
        target_add(target, size, "repository", offer.id);
        target_add(target, size, "source", offer.agent.node);
    }
}

int offer_keep_all(void)
{
    offer_withdraw();
    keep_days(json_object_get(offer.definition, "options"), KEEP_ALL_DAYS);
    return store();
}

bool offer_presumes_retention(void)
{
    const json_t *options = json_object_get(offer.definition, "options");
    const bool is_default = json_text_is(options, "repo1-retention-full", DEFAULT_KEEP_DAYS) &&
                            json_text_is(options, "repo1-retention-full-type", "time");
    return offer.definition != NULL && !offer.names_retention && (is_default || offer_is_elsewhere());
}

bool offer_changes_retention(void)
{
    return offer.definition != NULL &&
           (offer_is_elsewhere() ||
            differs_in(ARGUMENTS("repo1-retention-full", "repo1-retention-full-type", "repo1-retention-diff",
                                 "repo1-retention-incr", "repo1-retention-incr-type", "expire-auto")));
}

bool offer_is_new(void)
{
    return offer.file != NULL;
}

bool offer_is_elsewhere(void)
{
    return offer.definition != NULL &&
           (!json_text_is(offer.present, "location", text_of(offer.definition, "location")) ||
            !json_text_is(offer.present, "stanza", text_of(offer.definition, "stanza")) ||
            differs_in(ARGUMENTS("repo1-s3-endpoint", "repo1-azure-account")));
}

void offer_withdraw(void)
{
    if (offer.file != NULL) {
        (void)file_remove(offer.file, NULL);
        (void)file_remove(text_replace(offer.file, ".json", ".conf"), NULL);
        offer.file = NULL;
    }
}

/* --- What is left out */

json_t *offer_left_out(void)
{
    if (offer.left_out == NULL) {
        offer.left_out = keep_json(json_array());
    }
    return offer.left_out;
}

void offer_show_left_out(FILE *out, const char *before)
{
    json_t *by_reason = keep_json(json_object()), *names;
    const char *reason;
    JSON_EACH (it, offer.has_shown_left_out ? NULL : offer.left_out) {
        const long long line = number_of(it, "line");
        const char *earlier = text_of(by_reason, text_of(it, "reason"));
        put_text(by_reason, text_of(it, "reason"),
                 text_printf("%s%s%s%s", earlier, *earlier != '\0' ? ", " : "", text_of(it, "option"),
                             line != 0 ? PHRASE(" (line %lld)", line) : ""));
    }
    json_object_foreach(by_reason, reason, names)
    {
        say_in(out, COLOR_NONE, "%s %s: %s.\n", before, json_string_value(names), reason);
    }
    offer.has_shown_left_out = true;
}
