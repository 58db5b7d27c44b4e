/* What pgbouncer.ini says now. */
#include <stdlib.h>
#include <string.h>

#include "setup/files/pooler_ini.h"
#include "setup/pooler/pooler.h"

enum { DEFAULT_PORT = 6432 };

int pooler_port(void)
{
    long port = strtol(ini_setting(file_text(POOLER_INI), "listen_port", ""), NULL, 10);
    return port > 0 ? (int)port : DEFAULT_PORT;
}

const char *pooler_auth_file(void)
{
    return ini_setting(file_text(POOLER_INI), "auth_file", POOLER_USERS);
}

const char *pooler_socket(void)
{
    const char *ini = file_text(POOLER_INI), *directory = ini_setting(ini, "unix_socket_dir", "/tmp");
    return *directory != '/' || strcmp(ini_setting(ini, "so_reuseport", "0"), "0") != 0
               ? NULL
               : text_printf("%s/.s.PGSQL.%d", directory, pooler_port());
}
