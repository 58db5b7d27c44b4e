/* The array "problems" of a cluster's status, to which the diagnosis and the reconcilers add. */
#ifndef DIAGNOSIS_PROBLEM_LIST_H
#define DIAGNOSIS_PROBLEM_LIST_H

#include <jansson.h>

#include "base/problem.h"

/* The gravest first. */
enum report_level { REPORT_ERROR, REPORT_WARNING, REPORT_NOTICE };

/* @node: the node that it concerns, or NULL. */
void problem_list_add(json_t *list, enum report_level level, const char *node, struct problem problem);

/* Of an element of the list. */
enum report_level problem_level(const json_t *element);
void problem_set_level(json_t *element, enum report_level level);

#endif
