/* R12 and its table of faults, told as stories. A number is the time in milliseconds, `>500` a step; `read?` a question,
 * `read+` its answer, `read:refused` or `read:57P03` what came instead, `read!` its withdrawal; `=down` the
 * verdict that is due at this point. */
#include "health/detector.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static const struct settings settings = {
    .probe_interval_ms = 500,
    .probe_timeout_ms = 1000,
    .down_after_ms = 1500,
    .crash_restart_grace_ms = 2000,
    .storage_hung_after_ms = 5000,
    .postmaster_hung_after_ms = 10000,
};

#define WELL "1000 login? login+ connected 10000 read? read+ =up "
/* One second, in which a login ends so and the kept connection works. */
#define SECOND(login) "login? >1000 " login " read? read+ "
#define FOUR(login)   SECOND(login) SECOND(login) SECOND(login) SECOND(login)
#define SUCCESS       ">250 login? login+ "

static const struct {
    const char *name, *story;
    const char *message; /* Part of the last verdict's; empty: there is none. */
} stories[] = {
    {"nothing is known yet", "1000 login? =unknown 2499 =unknown", ""},
    {"all is well", WELL "10500 =up", ""},
    {"postmaster killed: down when the login is refused, not before",
     WELL "10100 lost login? =up 10101 login:refused =down 90000 =down", "refused"},
    {"no server from the beginning", "1000 login? 1001 login:refused =down", "refused"},
    {"one backend crashed: the server starts again within the grace",
     WELL "10100 lost login? 10101 login:closed =suspect 10150 login? 10151 login:57P03 =suspect "
          "10600 login? =suspect 10601 login+ connected =up",
     ""},
    {"crash recovery takes longer than the grace",
     WELL "10100 lost login? 10101 login:57P03 12000 login? login:57P03 12100 =suspect 12101 =down", "57P03"},
    {"the disk of the log is full: crash recovery ends in a stop",
     WELL "10100 lost login? 10101 login:57P03 =suspect 10800 login? 10801 login:refused =down", "refused"},
    {"host cut off, or everything on it stopped",
     WELL "10500 read? 10750 login? 11499 =up 11500 =down 11750 login:silent login? =down 20000 =down",
     "no answer for 10000 ms"},
    {"host cut off, and the kept connection breaks by it",
     WELL "10500 read? 10750 login? 11300 login:unreachable 11400 read:unreachable lost =suspect 11500 =down",
     "no answer"},
    {"down by silence takes a login that had its time",
     WELL "10500 read? 11400 login? 11500 =suspect 11899 =suspect 11900 =down", "no answer"},
    {"down by silence takes reads that had their time",
     WELL "11000 login? 12400 read? 12500 =up 12501 read+ =up", ""},
    {"postmaster stopped: reads are answered, logins are not",
     WELL
     "11000 login? 11999 =up 12000 login:silent =suspect login? 20900 read? read+ 20999 =suspect 21000 =hung",
     "postmaster"},
    {"pg_authid locked: the server answers a login, and it hangs",
     WELL "11000 login? 12000 login:half =up 30000 read? read+ =up", "half"},
    {"no connection slot left", WELL "11000 login? 11001 login:53300 =up", "53300"},
    {"no connection slot left, nor a kept connection", WELL "11000 lost login? 11001 login:53300 =up",
     "53300"},
    {"wrong password", "1000 login? 1001 login:28P01 =up", "28P01"},
    {"a right is missing", WELL "10500 read? 10501 read:42501 =up", "42501"},
    {"storage hangs: reads are answered, a write is not",
     WELL "write? 14900 read? read+ 14999 =up 15000 =hung 15100 write+ =up", ""},
    {"storage hangs, and reads with it: a login gets no further than its first answer",
     WELL "write? 10500 read? 10750 login? 12000 login:half login? 13000 login:half login? 14000 login:half "
          "login? 14999 =suspect 15000 =hung",
     "neither reads nor writes"},
    {"slow storage that flushes WAL now and then is not hung",
     WELL "flushed write? 14000 read? read+ flushed 18000 read? read+ flushed 22900 read? read+ =up",
     "storage is slow"},
    {"slow storage that stops flushing is hung",
     WELL "flushed write? 14000 read? read+ flushed 18900 read? read+ =up 19000 =hung", "cannot flush WAL"},
    {"a forced checkpoint excuses a stalled write, up to a limit",
     WELL "loaded write? 15000 read? read+ loaded =up 69900 read? read+ loaded =up 70000 =hung",
     "storage hangs"},
    {"storage has its usual time after a forced checkpoint",
     WELL "loaded write? 20000 read? read+ unloaded =up 24900 read? read+ =up 25000 =hung", "storage hangs"},
    {"a shutdown that does not end",
     WELL "lost login? login:stopping =suspect 12000 login? login:stopping =down 13999 =down 14000 =hung",
     "shutting down"},
    {"a shutdown that began before the controller started", "1000 login? login:stopping 5000 =hung",
     "shutting down"},
    {"a shutdown in another language", WELL "lost login? login:57P03 14000 =hung", "57P03"},
    {"a slow start in another language",
     WELL "lost login? login:refused 10500 login? login:57P03 60000 =down", "57P03"},
    {"a long crash recovery is no shutdown", WELL "lost login? login:starting 60000 =down", "starting up"},
    {"a standby that shuts down is only down", WELL "standby lost login? login:stopping 60000 =down",
     "shutting down"},
    {"a write hangs because nothing is answered", WELL "write? 10500 read? 10750 login? 15000 =down",
     "no answer"},
    {"a broken server refuses logins",
     WELL "login? login:58P01 14900 read? read+ login? login:58P01 =up 15000 login? login:58P01 =hung",
     "logins fail"},
    {"one broken login is no lasting fault", WELL "login? login:58030 20000 read? read+ =up", "58030"},
    {"a connection limit is never a fault", WELL "login? login:53300 90000 login? login:53300 =up", "53300"},
    {"nor is a wrong password", WELL "login? login:28P01 90000 login? login:28P01 =up", "28P01"},
    {"the control file cannot be read", WELL "read? read:58030 15000 read? read:58030 =hung", "queries fail"},
    {"a tablespace is missing", WELL "missing 14900 read? read+ missing =up 15000 missing =hung", "missing"},
    {"it is back", WELL "missing 15000 read? read+ missing =hung sound =up", ""},
    {"a restart may have brought it back",
     WELL "missing 15000 read? read+ missing =hung lost 16000 login? login+ connected =up", ""},
    {"a standby that lacks data stays up", WELL "standby missing 20000 read? read+ missing =up", ""},
    {"a fault that all candidates have counts from when one is rid of it",
     WELL "missing 30000 read? read+ missing unmatched =up 34900 read? read+ =up 35000 =hung", "missing"},
    {"the data disk hangs, and WAL is flushed",
     WELL "flushed testing 24900 read? read+ flushed =up 25000 read? read+ =hung", "does not respond"},
    {"a forced checkpoint excuses that too", WELL "loaded testing 69900 read? read+ loaded =up", "slow"},
    {"a test hangs because nothing is answered", WELL "testing 10500 read? 10750 login? 30000 =down",
     "no answer"},
    {"the WAL hangs, and so does the storage of all candidates",
     WELL "write? 30000 read? read+ all-stalled =up 34900 read? read+ =up 35000 =hung", "cannot flush WAL"},
    {"a WAL disk that gets much done is slow, up to a limit",
     WELL "write? 69900 read? read+ wal-busy =up 70000 =hung", "cannot flush WAL"},
    {"a busy WAL disk that stops",
     WELL "wal-busy write? 20000 read? read+ none-busy 24900 read? read+ =up 25000 =hung",
     "cannot flush WAL"},
    {"a busy WAL disk stalls the reads that tell of it",
     WELL "wal-busy write? read? 15500 lost login? login+ connected read? =up "
          "69900 lost login? login+ connected read? =up 70000 =hung",
     "cannot flush WAL"},
    {"so does a busy data disk", WELL "data-busy testing 30000 lost login? login+ connected read? =up",
     "slow"},
    {"a busy data disk does not excuse the WAL", WELL "write? 15000 read? read+ data-busy =hung",
     "flush WAL"},
    {"it excuses the data", WELL "testing 60000 read? read+ data-busy =up", "slow"},
    {"which a busy WAL disk does not", WELL "testing 25000 read? read+ wal-busy =hung", "does not respond"},
    {"disk full", WELL "10500 write? 10501 write:53100 =up", "53100"},
    {"it became a standby, which refuses to write", WELL "10500 write? 10501 write:25006 write! =up", ""},
    {"new connections are refused, the kept one serves: a firewall",
     WELL FOUR("login:refused") "=suspect " SECOND("login:refused") "=hung", "refused"},
    {"it cannot fork, and old sessions go on", WELL FOUR("login:53000") "=up " SECOND("login:53000") "=hung",
     "logins fail"},
    {"it closes new connections", WELL FOUR("login:closed") SECOND("login:closed") "=hung", "logins fail"},
    {"a rare success does not begin the wait anew",
     WELL FOUR("login:53200") SUCCESS SECOND("login:53200") "=up " SECOND("login:53200") "=hung", "53200"},
    {"as long a time of success does", WELL FOUR("login:53200") FOUR("login+") FOUR("login:53200") "=up",
     "53200"},
    {"no standby does better", WELL FOUR("login:53000") FOUR("login:53000") "unmatched =up", "logins fail"},
    {"a standby that cannot fork stays up", WELL "standby " FOUR("login:53000") FOUR("login:53000") "=up",
     "logins fail"},
    {"lost packets delay the logins",
     WELL FOUR("loss login:half") SUCCESS SECOND("loss login+") "=up " SECOND("loss login:silent") "=hung",
     "network"},
    {"an overload delays them as much", WELL FOUR("login:half") FOUR("login+") FOUR("login:half") "=up",
     "half"},
    {"a base backup may saturate the link",
     WELL "loaded " FOUR("loss login:half") FOUR("loss login:half") "=up", "network"},
    {"a distant server always takes that long",
     WELL SECOND("login+") FOUR("loss login+") FOUR("loss login+") "=up", ""},
    {"a cut does not count against a server that is back",
     WELL
     "read? login? >1000 loss login:silent login? >1000 loss login:silent login? >9000 loss login:silent login? "
     "=down >900 login+ connected read? read+ =up",
     ""},
    {"a firewall lets few new connections through",
     WELL FOUR("login:silent") FOUR("login:silent") SUCCESS FOUR("login:silent") "=hung",
     "no login is answered"},
    {"lost packets do not hide a postmaster that stops afterwards",
     WELL "loss login? >2000 login:half read? read+ >3000 read? read+ " FOUR("login:silent")
         FOUR("login:silent") FOUR("login:silent") "=hung",
     "no login is answered"},
    {"a flood of clients fills the backlog",
     WELL FOUR("login:silent") FOUR("login:silent") SECOND("login:53300") FOUR("login:silent") "=suspect",
     "no login"},
    {"our own stall is not the node's silence",
     WELL "10500 read? 10750 login? 20000 stall =unknown 20001 read+ =up", ""},
    {"after a stall silence counts anew",
     WELL "10500 read? 10750 login? 20000 stall =unknown 21499 =unknown 21500 =down",
     "no answer for 1500 ms"},
};

static const struct {
    const char *word;
    int code;
    bool heard;
} failures[] = {
    {"refused", ERR_NOT_LISTENING, false},   {"closed", ERR_CLOSED, false},
    {"silent", ERR_TIMEOUT, false},          {"half", ERR_TIMEOUT, true},
    {"unreachable", ERR_UNREACHABLE, false},
};

static void answer(struct detector *detector, enum question question, const char *how, uint64_t now_ms)
{
    struct error err = {.code = ERR_REJECTED};
    bool heard = true;
    (void)snprintf(err.message, sizeof err.message, "%s", how + 1);
    (void)snprintf(err.sqlstate, sizeof err.sqlstate, "%s", isdigit((unsigned char)how[1]) ? how + 1 : "");
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        if (strcmp(failures[i].word, how + 1) == 0) {
            err.code = failures[i].code;
            heard = failures[i].heard;
        }
    }
    if (strcmp(how, ":stopping") == 0 || strcmp(how, ":starting") == 0) {
        (void)snprintf(err.sqlstate, sizeof err.sqlstate, "57P03");
        (void)snprintf(err.message, sizeof err.message, "the database system is %s",
                       strcmp(how, ":stopping") == 0 ? "shutting down" : "starting up");
    }
    assert_true(how[0] == '+' || err.code != ERR_REJECTED || err.sqlstate[0] != '\0');
    detector_answered(detector, &settings, question, how[0] == '+' ? NULL : &err, heard, now_ms);
}

static void live(struct detector *detector, const char *word, uint64_t now_ms)
{
    static const char *const questions[QUESTION_NR] = {"read", "login", "write", "data"};
    if (strcmp(word, "connected") == 0 || strcmp(word, "lost") == 0) {
        detector_connected(detector, word[0] == 'c');
        return;
    }
    bool is_standby = strcmp(word, "standby") == 0, has_flushed = strcmp(word, "flushed") == 0;
    if (is_standby || has_flushed || strstr(word, "loaded") != NULL) {
        detector_storage(detector, is_standby, detector->flush_lsn + has_flushed, word[0] == 'l', now_ms);
        return;
    }
    struct storage_round round = {.place = "the data directory"};
    if (strcmp(word, "testing") == 0) {
        detector_testing(detector, &round, now_ms);
        return;
    }
    if (strcmp(word, "missing") == 0 || strcmp(word, "sound") == 0) {
        (void)snprintf(round.fault, sizeof round.fault, "%s", word[0] == 'm' ? word : "");
        detector_tested(detector, &round, STORAGE_JUDGED, now_ms);
        return;
    }
    if (strcmp(word, "unmatched") == 0 || strcmp(word, "all-stalled") == 0) {
        *(word[0] == 'u' ? &detector->unmatched_ms : &detector->all_stalled_ms) = now_ms;
        return;
    }
    if (strstr(word, "-busy") != NULL) {
        detector_disks(detector, word[0] == 'w', word[0] == 'd', now_ms);
        return;
    }
    if (strcmp(word, "loss") == 0) {
        detector_lost_packets(detector, now_ms);
        return;
    }
    if (strcmp(word, "stall") == 0) {
        detector_forgive(detector, now_ms);
        return;
    }
    for (int i = 0; i < QUESTION_NR; i++) {
        size_t length = strlen(questions[i]);
        if (strncmp(word, questions[i], length) == 0) {
            if (word[length] == '?') {
                detector_asked(detector, (enum question)i, now_ms);
            } else if (word[length] == '!') {
                detector_withdraw(detector, (enum question)i);
            } else {
                answer(detector, (enum question)i, word + length, now_ms);
            }
            return;
        }
    }
    fail_msg("no such word: %s", word);
}

static void test_r12_verdicts(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof stories / sizeof stories[0]; i++) {
        struct detector detector;
        char story[1024];
        struct observation seen = {0};
        const char *message = seen.message;
        uint64_t now_ms = 0;
        detector_start(&detector, 1000);
        (void)snprintf(story, sizeof story, "%s", stories[i].story);
        for (char *word = strtok(story, " "); word != NULL; word = strtok(NULL, " ")) {
            if (isdigit((unsigned char)word[0])) {
                now_ms = strtoull(word, NULL, 10);
            } else if (word[0] == '>') {
                now_ms += strtoull(word + 1, NULL, 10);
            } else if (word[0] != '=') {
                live(&detector, word, now_ms);
            } else {
                enum verdict verdict = detector_judge(&detector, &settings, now_ms, &seen);
                assert_int_equal(*seen.reason_code == '\0',
                                 verdict == VERDICT_UP || verdict == VERDICT_UNKNOWN);
                if (strcmp(verdict_names[verdict], word + 1) != 0) {
                    fail_msg("%s: at %u ms it is %s (%s), not %s", stories[i].name, (unsigned)now_ms,
                             verdict_names[verdict], message, word + 1);
                }
            }
        }
        bool is_silent = stories[i].message[0] == '\0';
        if (is_silent ? message[0] != '\0' : strstr(message, stories[i].message) == NULL) {
            fail_msg("%s: the message is \"%s\"", stories[i].name, message);
        }
    }
}

static void test_a_standby_lacks_data_from_the_second_sighting_until_the_cure_has_lasted(void **state)
{
    (void)state;
    static const struct {
        uint64_t now_ms;
        const char *word;
        bool lacks;
    } steps[] = {{1000, "standby", false}, {1000, "missing", false}, {1500, "sound", false},
                 {2000, "missing", false}, {2500, "missing", true},  {3000, "lost", true},
                 {9000, "sound", true},    {11000, "sound", true},   {13000, "sound", false}};
    struct detector detector;
    char why[TEXT_SIZE];
    detector_start(&detector, 1000);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        live(&detector, steps[i].word, steps[i].now_ms);
        assert_int_equal(detector_lacks_data(&detector, &settings, why, sizeof why), steps[i].lacks);
    }
}

static void test_a_busy_standby_whose_test_waits_is_no_better_than_the_primary(void **state)
{
    (void)state;
    struct detector primary, standby;
    char why[TEXT_SIZE];
    const uint64_t overdue_ms = 2000 + settings.storage_hung_after_ms;
    detector_start(&primary, 1000);
    detector_start(&standby, 1000);
    live(&standby, "standby", 1000);
    live(&standby, "sound", 1000);
    live(&standby, "testing", 2000);
    assert_true(detector_does_better(&standby, &primary, &settings));
    live(&standby, "data-busy", overdue_ms);
    detector_answered(&standby, &settings, QUESTION_READ, NULL, true, overdue_ms);
    assert_false(detector_lacks_data(&standby, &settings, why, sizeof why));
    assert_false(detector_does_better(&standby, &primary, &settings));
}

static void test_a_broken_server_is_told_from_a_refusal(void **state)
{
    (void)state;
    static const struct {
        bool is_broken;
        struct error err;
    } cases[] = {
        {true,
         {.code = ERR_REJECTED,
          .sqlstate = "58030",
          .message = "could not read block 0 in file \"global/1260\": Input/output error"}},
        {true,
         {.code = ERR_REJECTED,
          .sqlstate = "58P01",
          .message = "could not open shared memory segment \"/PostgreSQL.1\""}},
        {true,
         {.code = ERR_REJECTED,
          .sqlstate = "42501",
          .message = "konnte Datei »global/pg_filenode.map« nicht öffnen: Keine Berechtigung"}},
        {true,
         {.code = ERR_REJECTED, .sqlstate = "22023", .message = "\"base/5\" is not a valid data directory"}},
        {true,
         {.code = ERR_REJECTED,
          .sqlstate = "XX001",
          .message = "invalid page in block 0 of relation global/1260"}},
        {false,
         {.code = ERR_REJECTED,
          .sqlstate = "42501",
          .message = "permission denied for database \"postgres\""}},
        {false,
         {.code = ERR_REJECTED, .sqlstate = "22023", .message = "invalid value for parameter \"TimeZone\""}},
        {false, {.code = ERR_REJECTED, .sqlstate = "28000", .message = "no pg_hba.conf entry for host"}},
        {false,
         {.code = ERR_REJECTED, .sqlstate = "3D000", .message = "database \"postgress\" does not exist"}},
        {false,
         {.code = ERR_REJECTED,
          .sqlstate = "53000",
          .message = "could not open file \"base/5/1259\": Too many open files in system"}},
        {false,
         {.code = ERR_REJECTED,
          .sqlstate = "53100",
          .message = "could not write to file \"pg_snapshots/1.tmp\": No space left on device"}},
        {false,
         {.code = ERR_REJECTED, .sqlstate = "", .message = "could not fork new process for connection"}},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (error_means_broken(&cases[i].err) != cases[i].is_broken) {
            fail_msg("%s", cases[i].err.message);
        }
    }
}

static void test_a_backend_that_ends_during_the_handshake_is_no_refusal(void **state)
{
    (void)state;
    assert_false(error_is_excused(
        &(struct error){.code = ERR_REJECTED, .message = "SSL SYSCALL error: EOF detected"}));
    assert_true(error_is_excused(
        &(struct error){.code = ERR_REJECTED, .message = "SSL error: certificate verify failed"}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_r12_verdicts),
        cmocka_unit_test(test_a_backend_that_ends_during_the_handshake_is_no_refusal),
        cmocka_unit_test(test_a_standby_lacks_data_from_the_second_sighting_until_the_cure_has_lasted),
        cmocka_unit_test(test_a_busy_standby_whose_test_waits_is_no_better_than_the_primary),
        cmocka_unit_test(test_a_broken_server_is_told_from_a_refusal)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
