#include "agent/process/expiry.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>

#include "base/text.h"
#include "base/tls.h"
#include "base/validity.h"

/* Of the unit pgregent-rotation, on the host that has the CA. It is in memory, so reading it waits for no disk. */
#define FAILURE_FILE "/run/pgregent-rotation/failure.json"

static json_t *times;

/* Of several CAs in a file the latest counts, since an old one may be left beside it. */
static void read_file(const char *name, const char *path, bool is_ca)
{
    FILE *file = fopen(path, "re");
    int64_t expiry_ms = 0;
    bool is_ours = false;
    if (file == NULL) {
        return;
    }
    for (X509 *next;
         (is_ca || expiry_ms == 0) && (next = PEM_read_X509_AUX(file, NULL, NULL, NULL)) != NULL;) {
        struct tls_identity identity;
        tls_identity_read(next, &identity);
        if (identity.expiry_ms > expiry_ms) {
            expiry_ms = identity.expiry_ms;
            is_ours = validity_is_ours(next);
        }
        X509_free(next);
    }
    (void)fclose(file);
    ERR_clear_error();
    if (expiry_ms > 0) {
        (void)json_object_set_new(times, name, json_integer(expiry_ms / 1000));
        (void)json_object_set_new(json_object_get(times, "ours"), name, json_boolean(is_ours));
    }
}

void expiry_load(const struct agent_config *config)
{
    const char *slash = strrchr(config->tls_cert, '/');
    const char *directory =
        TEXT("%.*s", slash == NULL ? 0 : (int)(slash + 1 - config->tls_cert), config->tls_cert);
    json_decref(times);
    times = json_pack("{s:{}}", "ours");
    read_file("agent", config->tls_cert, false);
    read_file("server", TEXT("%sserver.crt", directory), false);
    read_file("operator", TEXT("%soperator.crt", directory), false);
    read_file("ca", config->tls_ca, true);
    read_file("server-ca", TEXT("%sserver-ca.crt", directory), true);
}

json_t *expiry_describe(void)
{
    json_t *description = json_copy(times);
    (void)json_object_set_new(description, "failure", json_load_file(FAILURE_FILE, 0, NULL));
    return description;
}
