#pragma once
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <string.h>

// Absent text fields of generated structs point to this array, which Swift cannot import because it has no length.
static inline bool raftoral_is_absent_text(const char *field) { return field == protobuf_c_empty_string; }

typedef int8_t raftoral_text_block __attribute__((vector_size(16)));
typedef uint64_t raftoral_text_words __attribute__((vector_size(16)));

// Copies a text, and returns false if one of its bytes is 0. Most texts are so short that calls of `memcpy` and `memchr` cost more
// than the work. The last block of a text may overlap the one before it.
__attribute__((always_inline)) static inline bool raftoral_copy_text(uint8_t *target, const uint8_t *source, size_t count) {
    raftoral_text_block zeros;
    if (count >= 16) {
        raftoral_text_block block;
        memcpy(&block, source + count - 16, 16);
        memcpy(target + count - 16, &block, 16);
        zeros = block == 0;
#pragma clang loop unroll(disable)
        for (size_t offset = 0; offset < count - 16; offset += 16) {
            memcpy(&block, source + offset, 16);
            memcpy(target + offset, &block, 16);
            zeros |= block == 0;
        }
    } else if (count >= 8) {
        uint64_t first, last;
        memcpy(&first, source, 8);
        memcpy(&last, source + count - 8, 8);
        memcpy(target, &first, 8);
        memcpy(target + count - 8, &last, 8);
        zeros = (raftoral_text_block)(raftoral_text_words){first, last} == 0;
    } else if (count >= 4) {
        uint32_t first, last;
        memcpy(&first, source, 4);
        memcpy(&last, source + count - 4, 4);
        memcpy(target, &first, 4);
        memcpy(target + count - 4, &last, 4);
        // Only a byte of 0 gains its highest bit when 1 is subtracted.
        return ((((first - 0x01010101) & ~first) | ((last - 0x01010101) & ~last)) & 0x80808080) == 0;
    } else {
        for (size_t index = 0; index < count; index++) {
            if ((target[index] = source[index]) == 0) return false;
        }
        return true;
    }
    return (((raftoral_text_words)zeros)[0] | ((raftoral_text_words)zeros)[1]) == 0;
}
