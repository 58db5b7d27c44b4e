/* The message between the leader and each follower:
 *
 *     {"passwords": {"passfile": …, "console": 1, "trouble": "…", "misfit": false, "compare": "SCRAM-SHA-256$…"}}
 *
 * Each side merges the other's passfile into its own. Followers do not talk to each other, because only the leader
 * knows for sure which hosts are still members. */
#include <string.h>

#include "base/passfile_json.h"
#include "controller/reconcilers/passwords/rotation.h"

void rotation_tell_controllers(struct rotation *rotation, const struct core *core)
{
    const struct holder *self = &rotation->self.holder;
    const struct roles *roles = core->leads ? rotation_find_roles(rotation, core) : NULL;
    rotation->host->tell_controllers(rotation->host->data, core->cluster,
                                     json_pack("{s:{s:o, s:i, s:o*, s:b, s:s*}}", "passwords", "passfile",
                                               passfile_encode(&rotation->files.passfile), "console",
                                               (int)self->console, "trouble", json_printable(self->trouble),
                                               "misfit", rotation->self.misfit_since_ms != 0, "compare",
                                               roles != NULL ? roles->controller : NULL));
}

void rotation_take_news(struct rotation *rotation, const struct passfile *news)
{
    const struct passfile *own = &rotation->files.passfile;
    passfile_merge(&rotation->files.news, news);
    rotation->has_news |=
        rotation->files.err.code == ERR_OK &&
        (news->generation > own->generation || passfile_newest(news) > passfile_newest(own));
}

/* Its own entry, or else the one that has been silent for longest. */
static struct word *find_word(struct rotation *rotation, const char *name)
{
    struct word *oldest = rotation->controllers;
    for (struct word *word = rotation->controllers; word < rotation->controllers + CONTROLLERS_MAX; word++) {
        if (strcmp(word->holder.name, name) == 0) {
            return word;
        }
        oldest = word->heard_ms < oldest->heard_ms ? word : oldest;
    }
    *oldest = (struct word){.holder.is_controller = true};
    (void)text_format(oldest->holder.name, NAME_SIZE, "%s", name);
    return oldest;
}

void rotation_hear_controller(struct rotation *rotation, const struct core *core, const char *name,
                              const json_t *message)
{
    struct passfile news;
    struct word *word = find_word(rotation, name);
    json_int_t console = json_integer_value(json_object_get(message, "console"));
    passfile_decode(json_object_get(message, "passfile"), &news);
    rotation_take_news(rotation, &news);
    word->heard_ms = rotation_now_ms(rotation);
    word->held = passfile_newest(&news);
    word->holder.generation = news.generation;
    word->holder.console =
        console == CONSOLE_DUE || console == CONSOLE_KEPT ? (enum console_progress)console : CONSOLE_CURRENT;
    (void)text_format(word->holder.trouble, PHRASE_SIZE, "%s", json_text_at(message, "trouble"));
    word_note_fit(word, json_is_true(json_object_get(message, "misfit")), word->heard_ms);
    if (!core->leads) {
        (void)text_format(rotation->files.compared, SCRAM_TEXT_SIZE, "%s", json_text_at(message, "compare"));
    }
}
