/* Root's part on each host in a move to another CA (company_move.c), for one message:
 *
 *     {"order": TEXT, "signature": HEX}    answers {"certificate": PEM, "ports": {"PostgreSQL": 5432, …}}
 *
 * TEXT is {"host", "challenge", "step", "authorities", "cert", "key"}, signed with the key of the group's CA, because it
 * passes through the user postgres. Each step but the check writes server-ca.crt anew, which changes the challenge, so
 * no order can be used twice. */
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json_stream.h"
#include "base/setting.h"
#include "cli/setup/rotation.h"
#include "setup/credentials/pem.h"
#include "setup/files/pooler_ini.h"
#include "setup/files/undo.h"
#include "setup/pooler/pooler.h"
#include "setup/postgres/server_tls.h"

const char *company_challenge(void)
{
    struct stat status = {0};
    (void)stat(SERVER_CA_FILE, &status);
    return text_printf("%ju-%jd.%ld", (uintmax_t)status.st_ino, (intmax_t)status.st_ctim.tv_sec,
                       status.st_ctim.tv_nsec);
}

static int refuse(struct error *err, const char *message, const char *hint)
{
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = "server_certificate_unusable", .message = message, .hint = hint));
}

/* --- The configuration files */

/* With another value in the line that is in force. */
static const char *replace_setting(const char *text, const char *name, const char *value)
{
    struct setting_line setting;
    const char *last = NULL;
    for (const char *line = text; *line != '\0'; line = next_line(line)) {
        last = setting_parse(line, &setting) && strcmp(setting.name, name) == 0 ? line : last;
    }
    return last == NULL || strcmp(setting_find(text, name), value) == 0
               ? text
               : text_printf("%.*s%s = %s\n%s", (int)(last - text), text, name, quote_setting(value),
                             next_line(last));
}

static int check_setting(const struct setup *setup, const char *name, const char *wanted, struct error *err)
{
    const char *file = setup->host.config_file, *value;
    int rv = server_ask_setting(setup, name, &value, err);
    if (rv != ERR_OK || strcmp(value, wanted) == 0) {
        return rv;
    }
    if (strcmp(value, setting_find(file_text_as(&setup->postgres, file), name)) != 0) {
        return refuse(err, text_printf("%s is not set in %s itself", name, file),
                      "Move that line there from postgresql.auto.conf or the included file.");
    }
    return access(path_parent(file), W_OK) == 0
               ? ERR_OK
               : refuse(
                     err,
                     text_printf("the unit pgregent-certificates@ cannot write to %s", path_parent(file)),
                     "Add that directory to its ReadWritePaths, with \"systemctl edit pgregent-certificates@\".");
}

static int check_server(const struct setup *setup, struct company wanted, struct error *err)
{
    const char *roots =
        *wanted.authorities != '\0' ? wanted.authorities : company_write(file_text(SERVER_CA_FILE), wanted);
    int rv = server_tls_check(setup, wanted, roots, err);
    rv = rv == ERR_OK ? check_setting(setup, "ssl_cert_file", wanted.cert, err) : rv;
    return rv == ERR_OK ? check_setting(setup, "ssl_key_file", wanted.key, err) : rv;
}

/* A PgBouncer that the operator had before keeps its certificate. */
static int present(const struct setup *setup, struct company wanted, struct error *err)
{
    const char *text;
    int rv = file_get_as(&setup->postgres, setup->host.config_file, &text, err);
    text = replace_setting(replace_setting(text, "ssl_cert_file", wanted.cert), "ssl_key_file", wanted.key);
    rv = rv == ERR_OK ? file_edit_as(&setup->postgres, setup->host.config_file, text, err) : rv;
    if (rv == ERR_OK && setup->host.pooler == POOLER_NEW) {
        rv = file_get(POOLER_INI, &text, err);
        text = ini_set(ini_set(text, "client_tls_cert_file", wanted.cert), "client_tls_key_file", wanted.key);
        rv = rv == ERR_OK ? file_edit(POOLER_INI, text, err) : rv;
    }
    return rv;
}

/* libpq reads these files for each login. */
static int trust(struct company company, struct error *err)
{
    static const char *const paths[] = {CONTROLLER_SERVER_CA, SERVER_CA_FILE};
    int rv = ERR_OK;
    for (size_t i = 0; rv == ERR_OK && i < sizeof paths / sizeof paths[0]; i++) {
        const char *roots;
        if (path_exists(paths[i])) {
            rv = file_get(paths[i], &roots, err);
            rv = rv == ERR_OK
                     ? file_put(paths[i], company_write(roots, company), (uid_t)-1, (gid_t)-1, 0644, err)
                     : rv;
        }
    }
    return rv;
}

int reload_server(const struct setup *setup, struct error *err)
{
    const char *data = setup->host.data_dir;
    return PG_CTL(setup, NULL, "status", "-D", data) == ERR_REJECTED
               ? ERR_OK
               : PG_CTL(setup, err, "reload", "-D", data);
}

int reload_pooler(const struct setup *setup, struct error *err)
{
    return setup->host.pooler == POOLER_NEW || strstr(file_text(POOLER_INI), TLS_DIR "/") != NULL
               ? unit_if_active("reload", "pgbouncer", err)
               : ERR_OK;
}

/* --- The order */

static int take_step(const struct setup *setup, const char *step, struct company wanted, struct error *err)
{
    const bool has_server = !setup->host.is_witness, presents = strcmp(step, "present") == 0;
    int rv = has_server ? check_server(setup, wanted, err) : ERR_OK;
    if (rv != ERR_OK || strcmp(step, "check") == 0) {
        return rv;
    }
    const struct company old = company_read(file_text(SERVER_CA_FILE));
    struct company next = strcmp(step, "trust") == 0 ? old : wanted;
    if (strcmp(step, "distrust") != 0) {
        next.authorities = pem_merge_certificates(old.authorities, wanted.authorities);
    }
    rv = presents && has_server ? present(setup, wanted, err) : ERR_OK;
    rv = rv == ERR_OK ? trust(next, err) : rv;
    rv = rv == ERR_OK && presents && has_server ? reload_server(setup, err) : rv;
    return rv == ERR_OK ? reload_pooler(setup, err) : rv;
}

int company_obey(const struct setup *setup, const json_t *message, json_t *answer, struct error *err)
{
    const char *text = json_text_at(message, "order");
    X509 *signer = pem_read_certificate(file_text(TLS_DIR "/ca.crt"));
    bool is_signed = pem_is_signed(signer, text, json_text_at(message, "signature"));
    X509_free(signer);
    const json_t *order = is_signed ? keep_json(json_loads(text, 0, NULL)) : NULL;
    if (strcmp(json_text_at(order, "host"), setup->bundle.name) != 0 ||
        strcmp(json_text_at(order, "challenge"), company_challenge()) != 0) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "renewal_refused",
                                    .message = "the order is outdated, or is not from the CA for this host"));
    }
    const struct company wanted = {json_text_at(order, "authorities"), json_text_at(order, "cert"),
                                   json_text_at(order, "key")};
    int rv = take_step(setup, json_text_at(order, "step"), wanted, err);
    if (rv == ERR_OK && !setup->host.is_witness) {
        put_text(answer, "certificate", pem_keep_certificates(file_text_as(&setup->postgres, wanted.cert)));
        (void)json_object_set_new(
            answer, "ports",
            json_pack("{s:i, s:o*}", "PostgreSQL", setup->host.port, "PgBouncer",
                      setup->host.pooler == POOLER_NEW ? json_integer(pooler_port()) : NULL));
    }
    return rv;
}
