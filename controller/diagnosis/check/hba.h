/* Decides whether the rules of a pg_hba.conf admit a connection from an address. */
#ifndef CHECK_HBA_H
#define CHECK_HBA_H

#include <stdbool.h>

enum { HBA_RULES_MAX = 256 };

enum hba_login { HBA_STANDBY, HBA_CONTROLLER, HBA_REWIND };

struct hba_address {
    unsigned length; /* 4 or 16 */
    unsigned char bytes[16];
};

struct hba {
    bool is_known;
    unsigned n_rules;
    struct hba_rule {
        enum hba_login login; /* The rule's database and user match this kind of login. */
        bool with_tls, without_tls;
        bool rejects;
        struct hba_address address, mask; /* Length 0: any address. */
    } rules[HBA_RULES_MAX];
};

/* False: @text is not an IP address. */
bool hba_address_parse(const char *text, struct hba_address *ret_address);

/* Appends a row of pg_hba_file_rules. Too many rules clear is_known. */
void hba_add(struct hba *hba, enum hba_login login, const char *type, const char *address, const char *mask,
             bool rejects);

/* True only if the login is certain to be refused. A rule with a host name, samehost or samenet is assumed to
 * admit it. */
bool hba_refuses(const struct hba *hba, enum hba_login login, const char *address, bool has_tls);

#endif
