#include "setup/files/hba.h"

#include <string.h>

#include "cluster/declared_files.h"
#include "setup/host/text.h"

/* A line for each rule, between newlines, with single spaces and no comment. */
static const char *list_rules(const char *text)
{
    struct text rules;
    text_begin(&rules);
    text = block_remove(text, DECLARED_BLOCK);
    for (char **line = text_split(block_remove(block_remove(text, "roles"), "clients"), '\n'); *line != NULL;
         line++) {
        const char *separator = "\n";
        (*line)[strcspn(*line, "#")] = '\0';
        for (char *rest, *word = strtok_r(*line, " \t\r", &rest); word != NULL;
             word = strtok_r(NULL, " \t\r", &rest)) {
            text_add(&rules, "%s%s", separator, word);
            separator = " ";
        }
    }
    text_add(&rules, "\n");
    return text_end(&rules);
}

const char *hba_find_missing(const char *theirs, const char *ours)
{
    const char *own = list_rules(ours);
    for (char **rule = text_split(list_rules(theirs), '\n'); *rule != NULL; rule++) {
        if (**rule != '\0' && strstr(own, text_printf("\n%s\n", *rule)) == NULL) {
            return *rule;
        }
    }
    return NULL;
}
