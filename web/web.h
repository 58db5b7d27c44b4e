/* The web page that `pgregent ui` serves (docs/reference/web.md). */
#ifndef WEB_WEB_H
#define WEB_WEB_H

#include "base/embedded.h"

/* For every answer. The page loads only its own files, cannot be framed, and cannot turn text into markup. */
#define WEB_HEADERS                                                                                          \
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "     \
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "                      \
    "require-trusted-types-for 'script'; trusted-types 'none'\r\n"                                           \
    "Cross-Origin-Opener-Policy: same-origin\r\n"                                                            \
    "Cross-Origin-Resource-Policy: same-origin\r\n"                                                          \
    "X-Content-Type-Options: nosniff\r\n"                                                                    \
    "Referrer-Policy: no-referrer\r\n"                                                                       \
    "Cache-Control: no-store\r\n"

/* The file for the path of a request, such as "/" or "/main.js". NULL: there is none. */
const struct embedded_file *web_find(const char *path);

#endif
