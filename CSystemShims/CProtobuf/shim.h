#pragma once
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

// Absent text fields of generated structs point to this array, which Swift cannot import because it has no length.
static inline bool raftoral_is_absent_text(const char *field) { return field == protobuf_c_empty_string; }
