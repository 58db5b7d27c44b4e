#include "setup/postgres/permission.h"

#include <string.h>

#include "setup/postgres/rpm_servers.h"

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@._-"

bool permission_needs_sudo(void)
{
    const char *version = "";
    (void)account_run(&root_account, ARGUMENTS("pkcheck", "--version"), &version, NULL);
    return ends_with(version, " 0.105");
}

/* The user postgres chooses the names of Debian's clusters, and sudoers has wildcards and lists. */
static int check_for_sudo(const char *service, struct error *err)
{
    return service[strspn(service, PLAIN_CHARACTERS)] == '\0'
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "host_unsupported", .subject = service,
                                      .message = "a rule for sudo cannot name PostgreSQL's unit",
                                      .hint = "Give the cluster a name of letters, digits, _ and -."));
}

static int check_polkit(struct error *err)
{
    return strcmp(unit_property("polkit", "LoadState"), "masked") != 0
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "unit_not_permitted",
                             .message =
                                 "polkit is masked, and the agent needs it to start and stop PostgreSQL",
                             .hint = "Run \"systemctl unmask polkit\"."));
}

int permission_survey(const struct setup *setup, struct error *err)
{
    const char *service = setup->host.service;
    if (*service == '\0') {
        return ERR_OK;
    }
    bool needs_sudo = permission_needs_sudo();
    if (program_find(needs_sudo ? "sudo" : "pkcheck") == NULL) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "program_missing",
                    .message = text_printf("%s is not installed, and the agent needs it to start and stop %s",
                                           needs_sudo ? "sudo" : "polkit", service),
                    .hint = needs_sudo       ? "Run \"apt install sudo\"."
                            : host_has_dnf() ? "Run \"dnf install polkit\"."
                                             : "Run \"apt install polkitd\"."));
    }
    return needs_sudo ? check_for_sudo(service, err) : check_polkit(err);
}

static const char *polkit_rule(const char *service)
{
    return text_printf(
        "// Lets pgregent-agent start and stop its PostgreSQL server.\n"
        "polkit.addRule(function (action, subject) {\n"
        "    if (action.id == \"org.freedesktop.systemd1.manage-units\" && subject.user == \"postgres\" &&\n"
        "        action.lookup(\"unit\") == %s &&\n"
        "        [\"start\", \"stop\", \"reset-failed\"].indexOf(action.lookup(\"verb\")) >= 0) {\n"
        "        return polkit.Result.YES;\n"
        "    }\n"
        "});\n",
        quote_yaml(text_printf("%s.service", service)));
}

/* The very commands of agent/server/unit.c. */
static const char *sudo_rule(const char *service)
{
    struct text text;
    text_begin(&text);
    text_add(&text, "# Lets pgregent-agent start and stop its PostgreSQL server, also while DNS is down.\n"
                    "Defaults:postgres !fqdn\n");
    for (char **verb = text_split("start,start --no-block,stop,stop --no-block,reset-failed", ',');
         *verb != NULL; verb++) {
        text_add(&text, "postgres ALL=(root) NOPASSWD: /usr/bin/systemctl --no-ask-password %s %s\n", *verb,
                 service);
    }
    return text_end(&text);
}

int permission_grant(const struct setup *setup, const char *other, struct error *err)
{
    const char *service = setup->host.service;
    if (*service == '\0') {
        return ERR_OK;
    }
    const bool uses_sudo = strstr(file_text(AGENT_FILE), "\n" SUDO_KEY) != NULL;
    const char *(*format)(const char *) = uses_sudo ? sudo_rule : polkit_rule;
    const char *rules = text_printf("%s%s", format(service), other != NULL ? format(other) : "");
    if (!uses_sudo) {
        return file_put(POLKIT_RULE, rules, 0, 0, 0644, err);
    }
    int rv = check_for_sudo(service, err);
    return rv == ERR_OK ? file_put(SUDO_RULE, rules, 0, 0, 0440, err) : rv;
}
