/* The checksum of PostgreSQL's WAL records, control file and slots. */
#ifndef AGENT_CRC32C_H
#define AGENT_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* That of the bytes that gave @crc, and these. It begins with 0. */
uint32_t crc32c(uint32_t crc, const void *bytes, size_t length);

#endif
