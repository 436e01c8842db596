#pragma once
#include <stddef.h>
#include <stdint.h>

typedef struct {
    const char *name;
    const uint8_t *bytes;
    size_t byte_count;
} raftoral_page_file;

// The files of Sources/2-Server/Page/files.
const raftoral_page_file *raftoral_page_files(size_t *count);
