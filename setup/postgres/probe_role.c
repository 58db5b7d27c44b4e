/* The role as which the controllers test the poolers, and its passfile.
 *
 * Only the primary's host can create the role. Each host derives its password from that of the replication role, which
 * all of them have, so this step can run on them in any order. A rotation derives it in the same way. A controller
 * whose password is missing or refused tests with the frontend's own dsn. */
#include "cluster/probe_role.h"

#include <string.h>

#include "cluster/grants.h"
#include "setup/credentials/verifier.h"
#include "setup/postgres/server.h"

static const char *current_password(const struct setup *setup)
{
    const char *secret = setup->bundle.replication_password;
    credentials_reread(REPLICATION_PASSFILE, REPLICATION_ROLE, &secret);
    return password_derive(secret, PROBE_ROLE);
}

static const char *passfile_path(const struct setup *setup)
{
    return text_printf(ETC_DIR "/" PROBE_PASSFILE_FORMAT, setup->bundle.cluster);
}

static const char *passfile_text(const struct setup *setup)
{
    return text_printf("*:*:*:" PROBE_ROLE ":%s\n", current_password(setup));
}

/* PgBouncer tells anyone the salt. One that followed from the password would confirm guesses at the secret. */
static const char *current_verifier(const struct setup *setup)
{
    return verifier_format_salted(current_password(setup), setup->bundle.cluster);
}

static bool role_is_current(const struct setup *setup, struct session *session)
{
    const char *stored = session_run(
        session, "SELECT rolpassword FROM pg_authid WHERE rolname = '" PROBE_ROLE "' AND rolcanlogin"
                 " AND has_database_privilege(oid, '" PROBE_DATABASE "', 'CONNECT')");
    return strcmp(stored, current_verifier(setup)) == 0;
}

/* On a host that has been set up before. */
static bool must_set_role(struct setup *setup)
{
    struct session session = session_open(setup, "postgres", NULL);
    bool is_current = role_is_current(setup, &session);
    bool is_primary = session_holds(&session, "NOT pg_is_in_recovery()");
    if (session_close(&session) != ERR_OK || is_current) {
        return false;
    }
    if (!is_primary) {
        plan_warn(
            setup,
            PROBLEM(.code = "upgrade_incomplete",
                    .message = "The role " PROBE_ROLE " is missing or out of date.",
                    .hint = "Run \"pgregent init\" or \"pgregent join\" again on the primary's host too."));
    }
    return is_primary;
}

static bool plan_probe(struct setup *setup)
{
    /* A witness has no replication passfile from which to tell the password after a rotation. */
    if (*setup->bundle.client_method == '\0' ||
        (setup->host.is_witness && setup_has_done(setup, probe_step.name))) {
        return false;
    }
    bool sets_role = setup_has_done(setup, roles_step.name) || setup_has_done(setup, STEP_AGENT)
                         ? must_set_role(setup)
                         : setup->host.is_founder;
    bool writes_file =
        setup->host.is_controller && !starts_with(file_text(passfile_path(setup)), passfile_text(setup));
    if (sets_role) {
        plan_add(setup, "Set up the role " PROBE_ROLE ", which has no privileges. The controllers log in as "
                        "that role to test PgBouncer.");
    } else if (writes_file) {
        plan_add(setup, "Write the password of " PROBE_ROLE ", with which the controller tests PgBouncer.");
    }
    return sets_role || writes_file;
}

static int write_passfile(const struct setup *setup, struct error *err)
{
    struct account user;
    return setup_find_controller(&user, err) == ERR_OK
               ? file_put(passfile_path(setup), passfile_text(setup), user.uid, user.gid, 0600, err)
               : ERR_REFUSED;
}

static int run_probe(struct setup *setup, struct error *err)
{
    int rv = ERR_OK;
    if (!setup->host.is_witness && server_is_running(setup)) {
        struct session session = session_open(setup, "postgres", err);
        if (session_holds(&session, "NOT pg_is_in_recovery()") && !role_is_current(setup, &session)) {
            (void)session_run(&session, "BEGIN");
            session_put_role(&session, PROBE_ROLE, "NOSUPERUSER NOREPLICATION", current_verifier(setup));
            (void)session_run(&session,
                              "GRANT CONNECT ON DATABASE " PROBE_DATABASE " TO " PROBE_ROLE "; %s COMMIT",
                              session_run(&session, "%s", MISSING_EXEMPTIONS_SQL));
        }
        rv = session_close(&session);
    }
    return rv == ERR_OK && setup->host.is_controller ? write_passfile(setup, err) : rv;
}

const struct step probe_step = {"probe", plan_probe, run_probe, true};
