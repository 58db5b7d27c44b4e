/* The environment variables of a container, and the files that they name. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "setup/container/container.h"
#include "setup/credentials/renewal.h"
#include "setup/host/network.h"

#define SECRET_FILE "/run/secrets/pgregent"
#define NEVER_S     99999999999

/* With fewer peers, one empty volume could be mistaken for a new cluster, or would cost the majority. */
enum { PEERS_LEAST = 3, PEERS_MOST = 7, SECRET_LEAST = 32 };

static const char *read_variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value != NULL && *value != '\0' ? value : otherwise;
}

static int refuse(const char *message, const char *hint, struct error *err)
{
    return error_report(err, ERR_INVALID,
                        PROBLEM(.code = "container_misconfigured", .message = message, .hint = hint));
}

static const char *first_label(const char *address)
{
    return text_printf("%.*s", (int)strcspn(address, "."), address);
}

int container_parse_peers(const char *text, const char *name, struct container *container, struct error *err)
{
    const char *hint =
        "List the DNS names of all containers, as in db1,db2,db3. Each begins with a node's name.";
    json_t *addresses = keep_json(json_object());
    container->peers = "";
    for (char **item = text_split(text, ','); *item != NULL; item++) {
        const char *address = text_trim(*item), *label = first_label(address);
        if (!network_is_name(address) || !text_is_name(label) || strcmp(label, "ca") == 0) {
            return refuse(text_printf("PGREGENT_PEERS: \"%.80s\" cannot name a node", address), hint, err);
        }
        if (json_object_get(addresses, label) != NULL) {
            return refuse(text_printf("PGREGENT_PEERS has the node %s twice", label), hint, err);
        }
        (void)json_object_set_new(addresses, label, json_string(address));
        container->peers =
            text_printf("%s%s%s", container->peers, *container->peers == '\0' ? "" : ",", address);
    }
    if (json_object_size(addresses) < PEERS_LEAST || json_object_size(addresses) > PEERS_MOST) {
        return refuse(text_printf("PGREGENT_PEERS must have %d to %d names", PEERS_LEAST, PEERS_MOST), hint,
                      err);
    }
    container->name = first_label(name);
    container->address = json_string_value(json_object_get(addresses, container->name));
    return container->address != NULL
               ? ERR_OK
               : refuse(text_printf("this container is called %.80s, which is not in PGREGENT_PEERS", name),
                        "Set PGREGENT_NAME, or the container's host name.", err);
}

/* Without the end of the line. */
static int read_line(const char *variable, const char *path, const char **ret_line, struct error *err)
{
    const char *text;
    struct error why;
    if (file_get(path, &text, &why) != ERR_OK) {
        return refuse(
            text_printf("%s: %s", variable, why.message),
            "Mount that file, and let the user postgres of the container read it. Under SELinux, also "
            "run \"chcon -t container_file_t\" on the host's file.",
            err);
    }
    size_t length = strlen(text);
    while (length > 0 && (text[length - 1] == '\n' || text[length - 1] == '\r')) {
        length--;
    }
    *ret_line = text_printf("%.*s", (int)length, text);
    return ERR_OK;
}

int container_read_password(const struct container *container, const char **ret_password, struct error *err)
{
    const char *path = container->application_password_file;
    int rv = read_line("PGREGENT_APP_PASSWORD_FILE", path, ret_password, err);
    return rv == ERR_OK && **ret_password == '\0'
               ? refuse(text_printf("PGREGENT_APP_PASSWORD_FILE: %s is empty", path), NULL, err)
               : rv;
}

static int read_application(struct container *container, struct error *err)
{
    const char *name = container->application = read_variable("PGREGENT_APP_NAME", NULL);
    container->application_password_file = read_variable("PGREGENT_APP_PASSWORD_FILE", NULL);
    if ((name == NULL) != (container->application_password_file == NULL)) {
        return refuse("PGREGENT_APP_NAME and PGREGENT_APP_PASSWORD_FILE must be set together", NULL, err);
    }
    bool is_valid = name == NULL || (text_is_name(name) && !starts_with(name, "pg_") &&
                                     !text_lists("postgres,pgbouncer,template0,template1,public,none", name));
    return is_valid
               ? ERR_OK
               : refuse(text_printf("PGREGENT_APP_NAME: \"%.80s\" cannot name a new role and database", name),
                        "Use up to 40 of a-z, 0-9, _ and -.", err);
}

int container_read(struct container *ret_container, struct error *err)
{
    char host[HOST_NAME_MAX + 1] = "";
    const char *path = read_variable("PGREGENT_SECRET_FILE", SECRET_FILE);
    (void)gethostname(host, sizeof host - 1);
    *ret_container = (struct container){.cluster = read_variable("PGREGENT_CLUSTER", "main"), .secret = ""};
    if (!text_is_name(ret_container->cluster)) {
        return refuse(
            text_printf("PGREGENT_CLUSTER: \"%.80s\" cannot name a cluster", ret_container->cluster),
            "Use up to 40 of a-z, 0-9, _ and -.", err);
    }
    struct error why;
    if (renewal_parse_names(read_variable("PGREGENT_SERVER_NAMES", "none"), &ret_container->server_names,
                            &why) != ERR_OK) {
        return refuse(text_printf("PGREGENT_SERVER_NAMES: %s", why.message), NULL, err);
    }
    int rv = container_parse_peers(read_variable("PGREGENT_PEERS", ""), read_variable("PGREGENT_NAME", host),
                                   ret_container, err);
    rv = rv == ERR_OK ? read_line("PGREGENT_SECRET_FILE", path, &ret_container->secret, err) : rv;
    if (rv == ERR_OK && strlen(ret_container->secret) < SECRET_LEAST) {
        rv = refuse(text_printf("the secret in %s has fewer than %d characters", path, SECRET_LEAST),
                    "It gives full access to the cluster. Make one with \"openssl rand -hex 32\".", err);
    }
    return rv == ERR_OK ? read_application(ret_container, err) : rv;
}

struct token container_token(const struct container *container, const char *address)
{
    return (struct token){address, TOKEN_PORT, NEVER_S, container->secret};
}

bool container_is_first(const struct container *container)
{
    return strcmp(*text_split(container->peers, ','), container->address) == 0;
}
