/* Brings a record into a state by the entries that lead there, as a leader would have made them. Each has to take effect.
 * All go to the record that was adopted last. */
#ifndef TESTS_ENTRIES_H
#define TESTS_ENTRIES_H

#include "controller/core/record.h"

enum { PG1, PG2, PG3, PG4, PG5 };

/* Of a cluster of four. */
#define STANDBYS (NODE_BIT(PG2) | NODE_BIT(PG3) | NODE_BIT(PG4))

/* pg1 is the primary of epoch 1 on timeline 1, and commits wait for @acks of all others. */
void entries_adopt(struct record *record, unsigned n_nodes, uint32_t acks);

void commit(struct entry entry);
#define COMMIT(...) commit((struct entry){__VA_ARGS__})

/* It is refused, and leaves the record as it was. */
void expect_passed_over(struct entry entry);
#define EXPECT_PASSED_OVER(...) expect_passed_over((struct entry){__VA_ARGS__})

/* Who has to be cloned. */
nodeset quarantined(void);

/* Bit 0 of @nodes stands for pg1. */
void specify(nodeset nodes, uint32_t acks);
/* With the next number, in the present epoch. */
struct rule next_rule(uint32_t primary, uint32_t acks, nodeset names);
/* The newest rule. */
void prove(void);

void begin_failover(void);
/* A new epoch of it; and one in which an operator accepts that the log is kept up to @kept_lsn only. */
void again(void);
void force(uint32_t wanted, uint64_t kept_lsn);
void freeze(uint32_t node, uint32_t timeline, uint64_t lsn);
/* All but the settled primary. */
void freeze_all(uint32_t timeline, uint64_t lsn);
/* Its rule lists who is frozen in this epoch. */
void choose(uint32_t node);
/* From its choice on, and until it is on @timeline. @parent 0: it was out of recovery already. */
void promote(uint32_t node, uint32_t parent, uint32_t timeline, uint64_t lsn);

#endif
