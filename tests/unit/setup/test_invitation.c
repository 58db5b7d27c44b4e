/* Tokens, bundles, and the exchange of one for the other on loopback. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <netinet/in.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "setup/host/network.h"
#include "setup/host/system.h"
#include "setup/host/text.h"
#include "setup/invitation/bundle.h"
#include "setup/invitation/exchange.h"

#define SECRET "000102030405060708090a0b0c0d0e0f"

static const char *sample_path;

static void test_token_survives_pasting_but_not_cutting(void **state)
{
    const char *text = "[fd00::11]:7434/1798532000/" SECRET;
    struct token token;
    (void)state;
    assert_true(token_parse(text_printf("  %s\r\n", text), &token));
    assert_string_equal(token_format(&token), text);
    for (int length = 0; text[length] != '\0'; length++) {
        assert_false(token_parse(text_printf("%.*s", length, text), &token));
    }
    assert_false(token_parse("db1:7434/1/" SECRET, &token));
}

static void test_bundle_with_a_bad_member_is_refused(void **state)
{
    static const char *const changes[] = {
        "{\"name\": \"../db2\"}",
        "{\"address\": \"db2\"}",
        "{\"networks\": \"0.0.0.0/0 trust\"}",
        "{\"client_method\": \"trust\"}",
        "{\"pooler_password\": \"a\\\"\\n\\\"b\"}",
        "{\"settings\": {\"include\": \"/x\"}}",
        "{\"settings\": {\"a = 1\\nb\": \"2\"}}",
        "{\"settings\": []}",
        "{\"declared\": {\"include\": \"/x\"}}",
        "{\"files\": {\"ca.crt\": \"x\"}}",
        "{\"origin_port\": 0}",
        "{\"hba\": null}",
        "{\"pgregent_bundle\": 2}",
    };
    const char *sample;
    struct bundle bundle;
    (void)state;
    assert_int_equal(file_get(sample_path, &sample, NULL), ERR_OK);
    assert_int_equal(bundle_parse(sample, &bundle, NULL), ERR_OK);
    assert_int_equal(bundle_parse(text_printf("%.200s", sample), &bundle, NULL), ERR_INVALID);
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        json_t *json = keep_json(json_loads(sample, 0, NULL));
        assert_int_equal(json_object_update(json, keep_json(json_loads(changes[i], 0, NULL))), 0);
        assert_int_equal(bundle_parse(keep_memory(json_dumps(json, 0)), &bundle, NULL), ERR_INVALID);
    }
}

static const char *greet(void *data, const char *name, const char *address)
{
    (void)data;
    return text_printf("for %s at %s", name, address);
}

static pid_t start_issuer(struct token *token)
{
    struct sockaddr_in name = {0};
    socklen_t length = sizeof name;
    int listener = network_listen(token->address, 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&name, &length), 0);
    token->port = ntohs(name.sin_port);
    pid_t child = fork();
    if (child == 0) {
        exchange_serve(listener, token, &(struct exchange_server){.answer = greet});
        _exit(0);
    }
    (void)close(listener);
    return child;
}

/* The second case is also that of a joiner with the right token, who has reached another server. */
static void test_only_the_same_token_gets_an_answer(void **state)
{
    struct token token = {"127.0.0.1", 0, time(NULL) + 60, SECRET};
    const char *answer = NULL;
    pid_t issuer = start_issuer(&token);
    struct token other = token, prolonged = token;
    (void)state;
    other.secret = random_hex(TOKEN_SECRET_BYTES);
    prolonged.expires_s++;
    int silent = network_connect(token.address, token.port); /* Holds nobody up. */
    int codes[] = {exchange_ask(&other, "db2", "10.0.0.12", &answer, NULL),
                   exchange_ask(&prolonged, "db2", "10.0.0.12", &answer, NULL),
                   exchange_ask(&token, "../db2", "10.0.0.12", &answer, NULL)};
    int code = exchange_ask(&token, "db2", "10.0.0.12", &answer, NULL);
    (void)close(silent);
    assert_int_equal(kill(issuer, SIGKILL), 0);
    assert_int_equal(waitpid(issuer, NULL, 0), issuer);
    assert_memory_equal(codes, ((int[]){ERR_REJECTED, ERR_REJECTED, ERR_CLOSED}), sizeof codes);
    assert_int_equal(code, ERR_OK);
    assert_string_equal(answer, "for db2 at 10.0.0.12");
}

static void test_idle_connections_keep_no_host_from_joining(void **state)
{
    struct token token = {"127.0.0.1", 0, time(NULL) + 60, SECRET};
    const char *answer = NULL;
    int idle[200];
    pid_t issuer = start_issuer(&token);
    (void)state;
    for (size_t i = 0; i < sizeof idle / sizeof idle[0]; i++) {
        idle[i] = network_connect(token.address, token.port);
    }
    int code = exchange_ask(&token, "db2", "10.0.0.12", &answer, NULL);
    for (size_t i = 0; i < sizeof idle / sizeof idle[0]; i++) {
        code = close(idle[i]) == 0 ? code : ERR_UNREACHABLE;
    }
    assert_int_equal(kill(issuer, SIGKILL), 0);
    assert_int_equal(waitpid(issuer, NULL, 0), issuer);
    assert_int_equal(code, ERR_OK);
}

static void test_issuer_ends_when_the_token_expires(void **state)
{
    struct token token = {"127.0.0.1", 0, time(NULL) + 1, SECRET};
    const char *answer;
    int status;
    pid_t issuer = start_issuer(&token);
    (void)state;
    assert_int_equal(waitpid(issuer, &status, 0), issuer);
    assert_int_equal(status, 0);
    assert_true(time(NULL) >= token.expires_s - 1);
    assert_int_equal(exchange_ask(&token, "db2", "10.0.0.12", &answer, NULL), ERR_UNREACHABLE);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_token_survives_pasting_but_not_cutting),
        cmocka_unit_test(test_bundle_with_a_bad_member_is_refused),
        cmocka_unit_test(test_only_the_same_token_gets_an_answer),
        cmocka_unit_test(test_idle_connections_keep_no_host_from_joining),
        cmocka_unit_test(test_issuer_ends_when_the_token_expires),
    };
    sample_path = argv[argc - 1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
