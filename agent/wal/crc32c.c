#include "agent/wal/crc32c.h"

uint32_t crc32c(uint32_t crc, const void *bytes, size_t length)
{
    static uint32_t table[256];
    for (uint32_t i = table[255] == 0 ? 0 : 256; i < 256; i++) {
        uint32_t value = i;
        for (unsigned bit = 0; bit < 8; bit++) {
            value = value >> 1 ^ ((value & 1) != 0 ? 0x82F63B78 : 0);
        }
        table[i] = value;
    }
    crc = ~crc;
    for (const unsigned char *at = bytes; length > 0; length--) {
        crc = crc >> 8 ^ table[(crc ^ *at++) & 0xFF];
    }
    return ~crc;
}
