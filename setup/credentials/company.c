#include "setup/credentials/company.h"

#include "base/certificates.h"
#include "setup/credentials/pem.h"

#define CERT_LINE "# certificate: "
#define KEY_LINE  "# key: "

struct company company_read(const char *roots)
{
    const struct block block = block_find(roots, COMPANY_BLOCK);
    const char *text =
        block.end == NULL ? "" : text_printf("%.*s", (int)(block.end - block.first), block.first);
    struct company company = {pem_keep_certificates(text), OWN_SERVER_CERT, OWN_SERVER_KEY};
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        company.cert = starts_with(*line, CERT_LINE) ? *line + sizeof CERT_LINE - 1 : company.cert;
        company.key = starts_with(*line, KEY_LINE) ? *line + sizeof KEY_LINE - 1 : company.key;
    }
    return company;
}

const char *company_write(const char *roots, struct company company)
{
    const char *own = block_remove(roots, COMPANY_BLOCK);
    return company.authorities == NULL || *company.authorities == '\0'
               ? own
               : text_printf("%s" BLOCK_FORMAT, own, COMPANY_BLOCK,
                             text_printf(CERT_LINE "%s\n" KEY_LINE "%s\n%s", company.cert, company.key,
                                         company.authorities),
                             COMPANY_BLOCK);
}

const char *company_find_roots(const struct bundle *bundle)
{
    const char *roots = bundle_file(bundle, "server-ca.crt");
    return roots != NULL ? roots : file_text(SERVER_CA_FILE);
}
