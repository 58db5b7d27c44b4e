/* The array "problems" of a cluster's status, to which the diagnosis and the reconcilers add. */
#ifndef DIAGNOSIS_PROBLEM_LIST_H
#define DIAGNOSIS_PROBLEM_LIST_H

#include <jansson.h>

#include "base/clock.h"
#include "base/problem.h"

/* The gravest first. */
enum report_level { REPORT_ERROR, REPORT_WARNING, REPORT_NOTICE };

/* @node: the node that it concerns, or NULL. */
void problem_list_add(json_t *list, enum report_level level, const char *node, struct problem problem);

/* "2027-01-31 02:30:00 UTC", for a problem's texts. It lives until the end of the enclosing block. */
#define UTC(wall_ms) problem_format_time(wall_ms, (char[CLOCK_TEXT_SIZE]){0})
char *problem_format_time(int64_t wall_ms, char ret_text[CLOCK_TEXT_SIZE]);

/* The time at which clock_now_ms() was @at_ms; null for 0. */
json_t *problem_show_time(uint64_t at_ms);

/* Of an element of the list. */
enum report_level problem_level(const json_t *element);
void problem_set_level(json_t *element, enum report_level level);

#endif
