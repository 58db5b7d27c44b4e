/* Which failures prove that only a clone helps. Any other may pass, or an operator may remove its cause. */
#ifndef AGENT_PROOF_H
#define AGENT_PROOF_H

#include <stdbool.h>

/* Both take messages in English. */
bool proves_rewind_impossible(const char *pg_rewind_output);
bool proves_recovery_impossible(const char *server_log);

/* Does @text report an error of the operating system that says nothing about the contents of files? */
bool has_system_error(const char *text);

#endif
