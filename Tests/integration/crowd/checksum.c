/* SPDX-License-Identifier: Apache-2.0 */
/* checksum.c: CRC-32C for the played members. Python would take seconds for each join. */
#include <stddef.h>
#include <stdint.h>

static uint32_t table[256];

__attribute__((constructor)) static void fill_table(void)
{
    for (uint32_t byte = 0; byte < 256; byte++) {
        uint32_t value = byte;
        for (int bit = 0; bit < 8; bit++) {
            value = (value >> 1) ^ ((value & 1) != 0 ? 0x82F63B78 : 0);
        }
        table[byte] = value;
    }
}

uint32_t crc32c(const uint8_t *bytes, size_t size)
{
    uint32_t value = UINT32_MAX;
    for (size_t i = 0; i < size; i++) {
        value = (value >> 8) ^ table[(value ^ bytes[i]) & 0xFF];
    }
    return ~value;
}
