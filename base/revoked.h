/* The certificates that this process refuses although its CA has signed them: those of removed hosts.
 *
 * The list is a JSON object, {"db3": 1767225600}: every certificate with that common name that was issued up to that
 * second. It names a time and not serial numbers, because nobody can ask a lost host which ones it has. A controller
 * takes the list from its Raft log, and an agent from the leader. */
#ifndef BASE_REVOKED_H
#define BASE_REVOKED_H

#include <jansson.h>
#include <openssl/types.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

enum { REVOKED_NAMES_MAX = 1000 };

bool revoked_is_name(const char *name);
bool revoked_is_list(json_t *list);

/* Copies @list, which is valid or NULL. Returns whether it differs from the one in force. */
bool revoked_replace(const json_t *list);

/* Borrowed until the next replacement, and not to be changed. Never NULL. */
json_t *revoked_list(void);

/* Changes with the list. 0: it has always been empty. */
unsigned revoked_generation(void);

/* 0: the name is not listed. */
int64_t revoked_until_s(const char *name);

/* ERR_REJECTED if the list covers it. @certificate may be NULL. */
int revoked_check(const X509 *certificate, struct error *err);

#endif
