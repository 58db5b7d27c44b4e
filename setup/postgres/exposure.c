#include "setup/postgres/exposure.h"

#include "base/container.h"
#include "cluster/privileged_roles.h"
#include "setup/host/network.h"
#include "setup/postgres/server.h"

#define EXPOSED_ROLES_SQL                                                                                    \
    "SELECT string_agg(quote_ident(rolname), ', ' ORDER BY rolname) FROM pg_authid"                          \
    " WHERE rolcanlogin AND rolpassword IS NOT NULL AND oid IN (" PRIVILEGED_ROLES_SQL ")"                   \
    " AND rolname NOT IN ('" CONTROLLER_ROLE "', '" REPLICATION_ROLE "')"

#define REMOTE_RULES_SQL                                                                                     \
    "SELECT string_agg(format('%%s %%s %%s %%s %%s', type, array_to_string(database, ','),"                  \
    " array_to_string(user_name, ','), address, auth_method), '; ' ORDER BY line_number)"                    \
    " FROM pg_hba_file_rules WHERE type <> 'local' AND auth_method <> 'reject'"                              \
    " AND address !~ '^(127[.][0-9.]+|::1|localhost|samehost)$'"

/* A role's name can hold what would move the terminal's cursor. */
static const char *printable(const char *text)
{
    char *copy = text_printf("%s", text);
    for (char *at = copy; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || *at == '\x7f') {
            *at = '?';
        }
    }
    return copy;
}

static const char *list_subnets(const struct bundle *bundle)
{
    return bundle->clients == NULL          ? bundle->networks
           : *bundle->client_method == '\0' ? bundle->clients
                                            : text_printf("%s,%s", bundle->networks, bundle->clients);
}

static void warn_of_roles(struct setup *setup, struct session *session)
{
    const char *roles = session_run(session, EXPOSED_ROLES_SQL);
    if (*roles != '\0') {
        plan_warn(setup,
                  PROBLEM(.code = "access_widened",
                          .message = text_printf("These privileged roles will be able to log in "
                                                 "to PostgreSQL from %s with their password: %s.",
                                                 list_subnets(&setup->bundle), printable(roles)),
                          .detail = "They are superusers, replication roles, or members of such roles.",
                          .hint = text_printf(
                              "To prevent that, first add a line with the method \"reject\" for them to %s.",
                              setup->host.hba_file)));
    }
}

static void warn_of_dormant_rules(struct setup *setup, struct session *session)
{
    const char *rules = session_run(session, REMOTE_RULES_SQL);
    if (*rules != '\0') {
        plan_warn(setup,
                  PROBLEM(.code = "access_widened",
                          .message = text_printf("PostgreSQL will listen on more addresses, so these rules "
                                                 "of %s may admit more clients, superusers included: %s.",
                                                 setup->host.hba_file, printable(rules))));
    }
}

void exposure_warn(struct setup *setup)
{
    bool admits_all = *setup->bundle.client_method != '\0';
    for (char **network = text_split(setup->bundle.networks, ','); *network != NULL; network++) {
        if (!network_is_private(*network) && !container_is_here()) { /* That has no choice. */
            plan_warn(setup, PROBLEM(.code = "access_widened",
                                     .message = text_printf("%s is a public subnet, and any host in it "
                                                            "will be able to try the password of %s.",
                                                            *network,
                                                            admits_all ? "every role" : "pgregent's roles"),
                                     .hint = "If others share it, list only your hosts in "
                                             "\"pgregent init --network\", or use a firewall."));
        }
    }
    if (setup->host.fate != DATA_KEPT) {
        return; /* It gets the rules of the inviting host. */
    }
    struct session session = session_open(setup, "postgres", NULL);
    if (admits_all || setup->bundle.clients != NULL) {
        warn_of_roles(setup, &session);
    }
    if (json_object_get(setup->host.settings, "listen_addresses") != NULL) {
        warn_of_dormant_rules(setup, &session);
    }
    (void)session_close(&session);
}
