/* A library that the agent preloads into pg_rewind.
 *
 * pg_rewind up to 18 copies every file in the source's pg_wal, including recycled and retained segments, and removes the
 * target's own. The library narrows the query with which it lists the source, and keeps the target's segments. If the
 * library is missing or does not recognize the query, pg_rewind works as usual.
 *
 * pg_rewind also reads the target's WAL backwards, a page at a time. After a boot each page would be a read from the disk,
 * so the library has the kernel read each segment ahead. */
#ifndef AGENT_REWIND_FILTER_H
#define AGENT_REWIND_FILTER_H

#define FILTER_LIBRARY "rewind_filter.so"

/* In the environment. The first is an SQL condition on `segment`, the last 16 digits of a name: those are copied. The
 * second has such digits: the target keeps the segments before them. */
#define FILTER_COPIES "PGREGENT_REWIND_COPIES"
#define FILTER_KEEPS  "PGREGENT_REWIND_KEEPS"

#endif
