/* `config edit`: replaces the declaration by a file, or by what an editor makes of it. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "cli/config.h"
#include "cluster/archive_settings.h"
#include "cluster/declaration.h"
#include "cluster/reasons.h"
#include "yaml/tree.h"

static const char guide[] = "# The settings of cluster %s. Comments are not kept. An example:\n"
                            "#\n"
                            "#   parameters:\n"
                            "#     work_mem: 64MB\n"
                            "#   hba:\n"
                            "#     - host all former all reject\n"
                            "#   primary:\n"
                            "#     hba:\n"
                            "#       - host all report all reject\n"
                            "#   nodes:\n"
                            "#     db2:\n"
                            "#       parameters:\n"
                            "#         work_mem: 8MB\n"
                            "\n%s";

struct edit {
    json_t *base; /* What the editor was given; NULL: the file replaces whatever is declared. */
    json_t *ours;
};

static int read_file(const char *path, json_t **ret_declaration, struct error *err)
{
    char *text;
    size_t length;
    json_t *json = NULL;
    int rv = file_read(path, &text, &length, err);
    rv = rv == ERR_OK ? tree_read(text, length, path, NULL, &json, err) : rv;
    if (rv == ERR_OK && json == NULL) { /* An empty file is more often a mistake than a wish. */
        rv = error_report(
            err, ERR_INVALID,
            PROBLEM(.message = PHRASE("%s has no settings", path), .hint = "To declare nothing, write {}."));
    }
    rv = rv == ERR_OK ? declaration_read(json, ret_declaration, err) : rv;
    json_decref(json);
    free(text);
    return rv;
}

static int replace(const struct cli *cli, json_t *declaration, void *data)
{
    const struct edit *edit = data;
    (void)cli;
    if (edit->base == NULL) {
        json_t *whole = json_deep_copy(edit->ours);
        archive_settings_keep(declaration, whole);
        (void)json_object_clear(declaration);
        (void)json_object_update_new(declaration, whole);
        return EXIT_DONE;
    }
    return config_merge(edit->base, edit->ours, declaration)
               ? EXIT_DONE
               : complain_of(EXIT_REFUSED,
                             PROBLEM(.code = REASON_SETTINGS_CHANGED,
                                     .message = "the same settings were changed while you edited them",
                                     .hint = "Run \"pgregent config history\", and repeat your change."));
}

enum { SHELL_NOT_FOUND = 127 };

/* As in Git, the variable may have arguments. */
static int run_editor(const char *path)
{
    const char *editor = getenv("VISUAL");
    int status = 0;
    editor = editor != NULL && *editor != '\0' ? editor : getenv("EDITOR");
    editor = editor != NULL && *editor != '\0' ? editor : NULL;
    if (editor == NULL && !isatty(STDIN_FILENO)) {
        return complain(EXIT_USAGE, "there is no terminal for an editor: pass -f FILE");
    }
    editor = editor != NULL ? editor : access("/usr/bin/editor", X_OK) == 0 ? "/usr/bin/editor" : "vi";
    pid_t pid = fork();
    if (pid == 0) {
        (void)execl("/bin/sh", "sh", "-c", TEXT("%s \"$1\"", editor), "sh", path, (char *)NULL);
        _exit(EXIT_FAILED);
    }
    bool has_ended = pid > 0 && waitpid(pid, &status, 0) == pid;
    if (has_ended && WIFEXITED(status) && WEXITSTATUS(status) == SHELL_NOT_FOUND) {
        return complain(EXIT_FAILED, "there is no editor %s: set EDITOR, or pass -f FILE", editor);
    }
    return has_ended && status == 0
               ? EXIT_DONE
               : complain(EXIT_FAILED, "the editor %s failed; nothing was changed", editor);
}

static int write_draft(const struct cli *cli, const json_t *declaration, char *path)
{
    char *text = tree_write(declaration);
    int fd = text == NULL ? -1 : mkstemps(path, (int)strlen(".yaml"));
    bool is_written = fd >= 0 && dprintf(fd, guide, cli->arguments[0], text) > 0;
    free(text);
    return (fd < 0 || close(fd) == 0) && is_written
               ? EXIT_DONE
               : complain(EXIT_FAILED, "could not write %s: %s", path, strerror(errno));
}

static int edit_draft(struct cli *cli, struct edit *edit, const char *path)
{
    struct error err = {0};
    int exit_code = run_editor(path);
    if (exit_code != EXIT_DONE) {
        (void)unlink(path);
        return exit_code;
    }
    exit_code = read_file(path, &edit->ours, &err) == ERR_OK ? config_change(cli, replace, edit)
                                                             : config_refuse(&err);
    if (exit_code == EXIT_DONE && cli->options[OPTION_DRY_RUN] == NULL) {
        (void)unlink(path);
    } else {
        say_in(stderr, COLOR_NONE, "your edit is kept in %s\n", path);
    }
    return exit_code;
}

int run_config_edit(struct cli *cli)
{
    const char *file = cli->options[OPTION_FILE], *directory = getenv("TMPDIR");
    char *path = TEXT("%s/pgregent-XXXXXX.yaml", directory != NULL && *directory == '/' ? directory : "/tmp");
    struct edit edit = {0};
    struct error err = {0};
    json_t *answer = NULL;
    int exit_code;
    if (file != NULL) {
        exit_code = read_file(file, &edit.ours, &err) == ERR_OK ? config_change(cli, replace, &edit)
                                                                : config_refuse(&err);
    } else {
        exit_code = config_read(cli, &answer);
        edit.base = json_object_get(answer, DECLARATION_KEY);
        exit_code = exit_code == EXIT_DONE ? write_draft(cli, edit.base, path) : exit_code;
        exit_code = exit_code == EXIT_DONE ? edit_draft(cli, &edit, path) : exit_code;
    }
    json_decref(edit.ours);
    json_decref(answer);
    return exit_code;
}
