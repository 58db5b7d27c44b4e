/* A loop over a JSON array that declares its own variable. It does not run if @array is NULL or of another type.
 *
 *     JSON_EACH (node, json_object_get(cluster, "nodes")) {
 *         …
 *     }
 *
 * @array is evaluated in every round, as in json_array_foreach(). */
#ifndef BASE_JSON_EACH_H
#define BASE_JSON_EACH_H

#include <jansson.h>

/* The inner loop runs once, and declares @item. A `break` leaves its flag set, which ends the outer one too. */
#define JSON_EACH(item, array)                                                                               \
    for (size_t item##_index = 0, item##_is_open = 0;                                                        \
         !item##_is_open && item##_index < json_array_size(array); item##_index++)                           \
        for (json_t *item = (item##_is_open = 1, json_array_get(array, item##_index)); item##_is_open;       \
             item##_is_open = 0)

#endif
