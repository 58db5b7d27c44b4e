/* The HTTP server of `pgregent ui`. */
#ifndef CLI_UI_SERVER_H
#define CLI_UI_SERVER_H

#include "cli/cli.h"
#include "cli/ui_guard.h"

struct ui_server;

/* @port 0: a free one. @cli and the texts of @access are borrowed. NULL: it cannot listen there. */
struct ui_server *ui_server_new(const struct cli *cli, const char *address, int port,
                                struct ui_access access);
int ui_server_port(const struct ui_server *server);
/* Waits for something to do, and does it. false: the server has failed. */
bool ui_server_serve(struct ui_server *server);
/* Makes ui_server_serve() return. May be called from any thread, and from a signal handler. */
void ui_server_wake(void *data);
void ui_server_free(struct ui_server *server);

#endif
