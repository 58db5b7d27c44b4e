/* Warns before a certificate on a node's host expires. The agent's last word counts even while it is unreachable,
 * because an expired certificate makes it so. */
#include <stdio.h>

#include "base/clock.h"
#include "base/json_stream.h"
#include "controller/reconcilers/agents/watch.h"

/* Ours should have been renewed long before. An operator's own may last only a few months. */
enum { DAY_S = 86400, WARNING_DAYS = 30, OUR_WARNING_DAYS = 365 };

static const char *const kinds[CERTIFICATE_KINDS] = {"agent", "server", "operator", "ca", "server-ca"};

static void read_text(const json_t *object, const char *key, char *ret_text, size_t size)
{
    json_t *text = json_printable(json_text_at(object, key));
    (void)snprintf(ret_text, size, "%s", text == NULL ? "" : json_string_value(text));
    json_decref(text);
}

void expiry_read(struct expiry *expiry, const json_t *certificates)
{
    for (size_t i = 0; i < CERTIFICATE_KINDS; i++) {
        expiry->at_s[i] = (int64_t)json_count_at(certificates, kinds[i]);
        expiry->is_ours[i] = json_is_true(json_object_get(json_object_get(certificates, "ours"), kinds[i]));
    }
    const json_t *failure = json_object_get(certificates, "failure");
    read_text(failure, "message", expiry->renewal_failure, sizeof expiry->renewal_failure);
    read_text(failure, "hint", expiry->renewal_hint, sizeof expiry->renewal_hint);
}

/* Lists those that have expired, or else those that will soon. Returns when the first of them does; 0 if there is none. */
static int64_t list_expiring(const struct expiry *expiry, int64_t now_s, bool has_expired,
                             char ret_list[PHRASE_SIZE])
{
    int64_t first_s = 0;
    *ret_list = '\0';
    for (size_t i = 0; i < CERTIFICATE_KINDS; i++) {
        int64_t expiry_s = expiry->at_s[i];
        int64_t soon_s = now_s + (int64_t)(expiry->is_ours[i] ? OUR_WARNING_DAYS : WARNING_DAYS) * DAY_S;
        if (expiry_s != 0 && expiry_s <= soon_s && (expiry_s <= now_s) == has_expired) {
            text_join(ret_list, PHRASE_SIZE, ", ", kinds[i]);
            first_s = first_s == 0 || expiry_s < first_s ? expiry_s : first_s;
        }
    }
    return first_s;
}

void expiry_report(const struct contact *contact, struct reconciler_report *report)
{
    static const char hint[] =
        "Run \"pgregent rotate certificates\" on the host that has the CA. On a host that "
        "was set up by hand, install new ones and reload its programs.";
    const struct expiry *expiry = &contact->expiry;
    const char *name = contact->name;
    int64_t now_s = clock_wall_ms() / 1000;
    char list[PHRASE_SIZE];
    for (size_t i = 0; i < CERTIFICATE_KINDS; i++) {
        if (expiry->at_s[i] != 0) {
            report_gauge(report, "pgregent_node_certificate_expiry_timestamp_seconds",
                         "When a certificate on the node's host expires.",
                         json_pack("{s:s, s:s}", "node", name, "certificate", kinds[i]),
                         (double)expiry->at_s[i]);
        }
    }
    if (*expiry->renewal_failure != '\0') {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = "renewal_failing", .subject = name,
                    .message = PHRASE("%s cannot renew the certificates of all hosts", name),
                    .detail = expiry->renewal_failure,
                    .hint = *expiry->renewal_hint != '\0'
                                ? expiry->renewal_hint
                                : PHRASE("It keeps trying, and must reach each agent's port. See "
                                         "\"journalctl -u pgregent-rotation\" on %s.",
                                         name)));
    }
    if (list_expiring(expiry, now_s, true, list) != 0) {
        problem_list_add(report->problems, REPORT_ERROR, name,
                         PROBLEM(.code = "certificate_expired", .subject = name,
                                 .message = PHRASE("certificates on %s have expired: %s", name, list),
                                 .hint = hint));
    }
    int64_t first_s = list_expiring(expiry, now_s, false, list);
    if (first_s != 0) {
        long long days = (first_s - now_s) / DAY_S;
        problem_list_add(report->problems, REPORT_WARNING, name,
                         PROBLEM(.code = "certificate_expiring", .subject = name,
                                 .message = PHRASE("certificates on %s expire, the first in %lld day%s: %s",
                                                   name, days, days == 1 ? "" : "s", list),
                                 .hint = hint));
    }
}
