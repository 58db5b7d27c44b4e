/* The restore_command of a standby that catches up from the archive:
 *
 *     pgregent-agent --read-archive TIMELINE STATE_DIR %f %p
 *
 * An archive may hold WAL that the cluster never had: of an old primary that was cut off, or of another promotion with the
 * same timeline number (R9, R10). So the reader fetches only segments of TIMELINE's history that the primary has removed,
 * and therefore archived. It fetches no history file; the WAL receiver gets those from the primary.
 *
 * It fails as soon as postgresql.auto.conf no longer names it, so a store that hangs does not hold up a freeze. */
#ifndef AGENT_WAL_READER_H
#define AGENT_WAL_READER_H

#include <stdbool.h>
#include <stdint.h>

/* Would a server on @timeline, with the text @history, read that @segment from a file of the timeline @of? */
bool wal_reader_admits(const char *history, uint32_t timeline, uint32_t of, uint64_t segment,
                       uint64_t segment_bytes);

/* Takes the four arguments above, and returns the exit code. */
int wal_reader_main(char *const *arguments);

#endif
