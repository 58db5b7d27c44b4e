#include "agent/pooler/catalog_digest.h"

#include <string.h>

#include "base/pg_blocking.h"
#include "base/text.h"

bool catalog_digest_holds(struct catalog_digest *digest, const PGresult *poll)
{
    const char *activity = pg_cell(poll, 0, "activity");
    digest->lasts &= strcmp(activity, digest->activity) == 0;
    (void)text_format(digest->activity, sizeof digest->activity, "%s", activity);
    return digest->lasts;
}

void catalog_digest_read(struct catalog_digest *digest, const PGresult *result)
{
    (void)text_format(digest->value, sizeof digest->value, "%s", pg_cell(result, 0, "digest"));
    digest->lasts = *pg_cell(result, 0, "may_expire") != 't';
}
