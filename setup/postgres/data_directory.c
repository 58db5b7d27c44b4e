/* The steps that move the old data aside, and a copy in.
 *
 * The copy is made inside the data directory, which may be a mount point, and then moved up. PG_VERSION moves last,
 * so PostgreSQL refuses to start in a directory that is not complete. */
#include "setup/postgres/data_directory.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/failpoint.h"
#include "base/setting.h"
#include "cluster/clone_source.h"
#include "cluster/unverified.h"
#include "setup/postgres/tuning.h"

#define OLD_STAGING "pgregent-join" /* Where release 0.3.0 made the copy. */

static const char *inside(const struct setup *setup, const char *name)
{
    return text_printf("%s/%s", setup->host.data_dir, name);
}

/* --- The old data */

static bool plan_aside(struct setup *setup)
{
    const struct host *host = &setup->host;
    if (host->fate == DATA_UNUSED) {
        plan_add(setup,
                 "Stop the empty cluster in %s, which nothing has used since initdb, and keep it as %s.",
                 host->data_dir, host->aside);
    } else if (host->fate == DATA_REPLACED) {
        plan_add(setup, "STOP the server in %s, and keep its data as %s.", host->data_dir, host->aside);
    }
    return *host->aside != '\0';
}

static int rename_directory(const struct setup *setup, const char *from, const char *to, struct error *err)
{
    act_as(path_is_fixed_by_root(from) ? &root_account
                                       : &setup->postgres); /* The survey has checked the path. */
    int rv = rename(from, to) == 0 ? directory_sync(path_parent(to), err) : path_error(err, "rename", from);
    act_as(&root_account);
    return rv;
}

/* Copies the entries of the data directory to @target, or removes them if that is NULL. */
static int handle_entries(const struct setup *setup, const char *target, struct error *err)
{
    int rv = ERR_OK;
    act_as(&setup->postgres);
    char **name = list_directory(setup->host.data_dir);
    act_as(&root_account);
    for (; rv == ERR_OK && name != NULL && *name != NULL; name++) {
        const char *path = text_printf("%s/%s", setup->host.data_dir, *name);
        if (strcmp(*name, "lost+found") != 0) {
            rv = target == NULL
                     ? data_remove_as(&setup->postgres, setup->host.data_dir, path, err)
                     : account_run(&setup->postgres, ARGUMENTS("cp", "-a", "--", path, target), NULL, err);
        }
    }
    return rv;
}

/* A mount point cannot be renamed. It is emptied only once the copy is on disk under its final name. */
static int copy_aside(const struct setup *setup, struct error *err)
{
    const char *draft = text_printf("%s.pgregent-new", setup->host.aside);
    int rv = ERR_OK;
    if (!path_exists(setup->host.aside)) {
        rv = directory_make_for(&setup->postgres, draft, err);
        rv = rv == ERR_OK ? handle_entries(setup, draft, err) : rv;
        rv = rv == ERR_OK ? account_run(&setup->postgres, ARGUMENTS("sync", "-f", draft), NULL, err) : rv;
        rv = rv == ERR_OK ? rename_directory(setup, draft, setup->host.aside, err) : rv;
    }
    (void)FAILPOINT("setup.aside.copied");
    return rv == ERR_OK ? handle_entries(setup, NULL, err) : rv;
}

static int run_aside(struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    int rv = server_stop(setup, err);
    if (rv != ERR_OK) {
        return rv;
    }
    /* It follows a link, too, whose target is where the operator wants the data. */
    bool stays =
        account_run(&setup->postgres, ARGUMENTS("mountpoint", "-q", host->data_dir), NULL, NULL) == ERR_OK ||
        readlink(host->data_dir, (char[1]){0}, 1) > 0;
    return stays                      ? copy_aside(setup, err)
           : path_exists(host->aside) ? ERR_OK
                                      : rename_directory(setup, host->data_dir, host->aside, err);
}

const struct step aside_step = {"aside", plan_aside, run_aside, false};

/* --- The copy */

int data_directory_prepare(const struct setup *setup, struct error *err)
{
    int rv = directory_make_for(&setup->postgres, setup->host.data_dir, err);
    rv = rv == ERR_OK ? data_remove_as(&setup->postgres, "", inside(setup, OLD_STAGING), err) : rv;
    act_as(&setup->postgres);
    char **name = list_directory(setup->host.data_dir);
    act_as(&root_account);
    for (; rv == ERR_OK && name != NULL && *name != NULL; name++) {
        if (!text_lists("lost+found," WORK_DIRECTORY, *name)) {
            rv = error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "data_directory_in_use",
                                      .message = text_printf("%s has received files since the plan was made",
                                                             setup->host.data_dir),
                                      .hint = "Move them away."));
        }
    }
    return rv;
}

int data_directory_make_standby(const struct setup *setup, const char *conninfo, const char *stamp,
                                struct error *err)
{
    const char *old;
    struct text text;
    int rv = file_get_as(&setup->postgres, inside(setup, WORK_DIRECTORY "/" SOURCE_CONF), &old, err);
    if (rv != ERR_OK && rv != ERR_NOT_FOUND) {
        return rv;
    }
    text_begin(&text);
    for (char **line = text_split(old, '\n'); *line != NULL; line++) {
        struct setting_line setting;
        const char *name = setting_parse(*line, &setting) ? setting.name : "";
        if (stamp != NULL && strcmp(name, "pgregent.stamp") == 0) {
            text_add(&text, "pgregent.stamp = %s\n", quote_setting(stamp));
        } else if (!setting_is_local(name) && strcmp(name, UNVERIFIED_SETTING) != 0) {
            text_add(&text, "%s\n", *line);
        }
    }
    text_add(&text, UNVERIFIED_SETTING " = '" UNVERIFIED_PENDING "'\n");
    text_add(&text, "primary_conninfo = %s\nprimary_slot_name = ''\n",
             quote_setting(text_printf("%s" STANDBY_OPTIONS, conninfo)));
    rv = file_put(inside(setup, WORK_DIRECTORY "/new/postgresql.auto.conf"), text_end(&text),
                  setup->postgres.uid, setup->postgres.gid, 0600, err);
    return rv == ERR_OK ? file_put(inside(setup, WORK_DIRECTORY "/new/standby.signal"), "",
                                   setup->postgres.uid, setup->postgres.gid, 0600, err)
                        : rv;
}

static bool plan_unpack(struct setup *setup)
{
    return setup->host.fate != DATA_KEPT;
}

static int move_up(const struct setup *setup, const char *copy, const char *name, struct error *err)
{
    const char *from = text_printf("%s/%s", copy, name);
    return !path_exists(from) || rename(from, inside(setup, name)) == 0 ? ERR_OK
                                                                        : path_error(err, "rename", from);
}

static int run_unpack(struct setup *setup, struct error *err)
{
    int rv = ERR_OK;
    act_as(&setup->postgres);
    const bool is_old = !path_exists(inside(setup, WORK_DIRECTORY));
    const char *copy = inside(setup, is_old ? OLD_STAGING : WORK_DIRECTORY "/new");
    char **name = list_directory(copy);
    if (name == NULL && !path_exists(inside(setup, "PG_VERSION"))) {
        rv = path_error(err, "read", copy);
    }
    for (; rv == ERR_OK && name != NULL && *name != NULL; name++) {
        if (!text_lists("lost+found,PG_VERSION," WORK_DIRECTORY, *name)) {
            rv = move_up(setup, copy, *name, err);
            (void)FAILPOINT("setup.unpack.moving");
        }
    }
    rv = rv == ERR_OK ? directory_sync(setup->host.data_dir, err) : rv;
    rv = rv == ERR_OK ? move_up(setup, copy, "PG_VERSION", err) : rv;
    rv = rv == ERR_OK ? directory_sync(setup->host.data_dir, err) : rv;
    act_as(&root_account);
    return rv == ERR_OK ? data_remove_as(&setup->postgres, "", is_old ? copy : path_parent(copy), err) : rv;
}

const struct step unpack_step = {"unpack", plan_unpack, run_unpack, false};
