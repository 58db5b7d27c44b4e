#include "cli/follow.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

enum { RECONNECT_MS = 200 };

static void show_event(struct follower *follower, const json_t *event)
{
    const char *type = text_of(event, "type");
    bool is_missed = strcmp(type, "missed") == 0;
    follower->shows_states |= is_missed;
    if (strcmp(type, "state") == 0 && !follower->shows_states) {
        return;
    }
    if (follower->cli->output == OUTPUT_JSON) {
        print_json_as(event, JSON_COMPACT);
    } else if (is_missed) {
        say("%s  ", text_of(event, "time"));
        say_problem(stdout, "warning",
                    PROBLEM(.message = "some events were missed; the present state follows",
                            .hint = "\"pgregent events\" lists those that the controllers still have."));
    } else {
        say("%s  %s  ", text_of(event, "time"), text_of(event, "cluster"));
        say_lines(stdout, text_of(event, "what"));
    }
}

static void end_event(struct follower *follower)
{
    json_t *event = json_loads(follower->data, 0, NULL);
    if (json_is_object(event) && !follower->is_too_long) {
        show_event(follower, event);
    } else if (*follower->data != '\0' || follower->is_too_long) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = "an event was missed, because it could not be read"));
    }
    json_decref(event);
    if (*follower->id != '\0') {
        (void)memcpy(follower->last_id, follower->id, sizeof follower->last_id);
    }
    *follower->id = *follower->data = '\0';
    follower->is_too_long = false;
}

/* The value, if @line is the field @name. */
static const char *find_value(const char *line, const char *name)
{
    size_t length = strlen(name);
    if (strncmp(line, name, length) != 0 || line[length] != ':') {
        return NULL;
    }
    return line + length + 1 + (line[length + 1] == ' ');
}

/* The API puts the data of an event on one line, and repeats the type there. */
static void end_line(struct follower *follower)
{
    char *line = follower->line;
    line[follower->line_length] = '\0';
    line[strcspn(line, "\r")] = '\0';
    follower->line_length = 0;
    const char *id = find_value(line, "id"), *data = find_value(line, "data");
    if (*line == '\0') {
        end_event(follower);
    } else if (id != NULL && strlen(id) < sizeof follower->id) {
        (void)memcpy(follower->id, id, strlen(id) + 1);
    } else if (data != NULL) {
        (void)memcpy(follower->data, data, strlen(data) + 1);
    }
}

void follower_restart(struct follower *follower)
{
    *follower->id = *follower->data = '\0';
    follower->line_length = 0;
    follower->is_too_long = false;
    follower->shows_states = *follower->last_id == '\0';
}

bool follower_read(void *data, const char *bytes, size_t length)
{
    struct follower *follower = data;
    if (follower->is_lost) {
        say_in(stderr, COLOR_NONE, "pgregent: reconnected to %s\n",
               follower->cli->endpoints[follower->cli->endpoint]);
        follower->is_lost = false;
    }
    for (size_t i = 0; i < length; i++) {
        if (bytes[i] == '\n') {
            end_line(follower);
        } else if (follower->line_length + 1 < sizeof follower->line) {
            follower->line[follower->line_length++] = bytes[i];
        } else {
            follower->is_too_long = true;
        }
    }
    return fflush(stdout) == 0;
}

int follow_events(struct cli *cli)
{
    struct follower follower = {.cli = cli};
    bool was_reached = false;
    (void)signal(SIGPIPE, SIG_IGN); /* Or a controller that goes away could end the process. */
    for (;;) {
        char target[512] = "/v1/events";
        struct reply reply;
        target_add(target, sizeof target, "cluster", cli->n_arguments == 1 ? cli->arguments[0] : NULL);
        target_add(target, sizeof target, "after", *follower.last_id == '\0' ? NULL : follower.last_id);
        follower_restart(&follower);
        client_stream(cli, target, follower_read, &follower, &reply);
        /* Until a controller has answered once, wrong settings are more likely than an outage. */
        was_reached |= reply.status != 0;
        if (reply.status == 404 && cli->n_arguments == 0) {
            (void)snprintf(reply.hint, sizeof reply.hint,
                           "Upgrade the controllers: 0.1.0 has no event stream.");
        }
        bool is_over = reply.exit_code != EXIT_DONE && (reply.exit_code != EXIT_UNKNOWN || !was_reached);
        int exit_code = is_over ? tell_error(cli, &reply) : EXIT_FAILED;
        if (!is_over && reply.exit_code == EXIT_UNKNOWN && !follower.is_lost) {
            say_problem(
                stderr, "warning",
                PROBLEM(.message = "no controller sends events; still trying", .detail = reply.message));
            follower.is_lost = true;
        }
        reply_release(&reply);
        if (is_over || ferror(stdout)) {
            return exit_code;
        }
        (void)usleep(RECONNECT_MS * 1000);
    }
}
