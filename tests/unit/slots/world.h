/* A cluster for the tests of controller/slots: pg1 is the primary, and one of pg2 and pg3 acknowledges each commit. */
#ifndef TESTS_SLOTS_WORLD_H
#define TESTS_SLOTS_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/reconcilers/slots/carried.h"

enum { PG1, PG2, PG3, N_NODES, SLOTS_EACH = 16 };

#define SEGMENT(n) ((uint64_t)(n) << 24)
#define HOUR_MS    3600000
#define TEST(name) cmocka_unit_test_setup_teardown(name, site_set_up, site_tear_down)

struct site {
    struct record record;
    struct carried carried;
    struct slot_view views[N_NODES];
    struct slot slots[N_NODES][SLOTS_EACH];
    struct slots_world world;
};

/* Every node is at segment 100. The standbys use their slots, and have copies of the others'. */
int site_set_up(void **state);
int site_tear_down(void **state);

/* The slot of that name, which is added if need be: physical, unused, and at segment 100. */
struct slot *site_slot(struct site *site, uint32_t node, const char *name);
void site_drop(struct site *site, uint32_t node, const char *name);

/* PostgreSQL 18 with slot synchronization and the grants. */
void site_enable_cdc(struct site *site);

/* Update the memo, through its stored form. */
void site_remember(struct site *site);

void site_promote(struct site *site, uint32_t node);

/* Records where that promotion was. */
void site_end_timeline(struct site *site, uint64_t lsn);

#endif
