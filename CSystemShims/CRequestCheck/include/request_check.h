// Checks the encoded requests of Temporal's API against the public types: docs/internals/testing.md, "The check of requests".
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// The most levels of messages below a request. The protobuf libraries of Python, Java and Rust decode 100, and the events
// and responses that carry a stored message add up to 7.
enum { raftoral_request_depth_max = 90 };

typedef enum __attribute__((packed)) {
    // Not in the public API that the table was generated from.
    RAFTORAL_FORM_UNKNOWN,
    RAFTORAL_FORM_VARINT,
    RAFTORAL_FORM_FIXED64,
    RAFTORAL_FORM_FIXED32,
    // A repeated number, packed or not.
    RAFTORAL_FORM_VARINTS,
    RAFTORAL_FORM_TEXT,
    RAFTORAL_FORM_BYTES,
    RAFTORAL_FORM_MESSAGE,
    RAFTORAL_FORM_DURATION,
    // A duration with any number of seconds: the engine shortens it.
    RAFTORAL_FORM_LONG_DURATION,
    RAFTORAL_FORM_TIMESTAMP,
    // The body of a protocol message.
    RAFTORAL_FORM_ANY,
    // Refused even when it is empty.
    RAFTORAL_FORM_REFUSED,
} raftoral_field_form;

typedef struct raftoral_message_type raftoral_message_type;

typedef struct {
    const char *name;
    const raftoral_message_type *type;
    // Not null: a field beyond `limit` asks for this feature.
    const char *missing_feature;
    // The most bytes; with `missing_feature` also the highest number.
    uint32_t limit;
    // The most elements of a repeated field; 0 for any number. At most one field of a message has such a limit.
    uint16_t count_max;
    raftoral_field_form form;
    bool is_repeated;
} raftoral_field_rule;

struct raftoral_message_type {
    // With its package.
    const char *name;
    // By field number.
    const raftoral_field_rule *fields;
    uint32_t field_count;
};

typedef struct {
    const char *path;
    // Null for a call that is not served.
    const raftoral_message_type *request;
    // What a call that is not served belongs to.
    const char *missing_feature;
} raftoral_public_call;

// All calls of Temporal's WorkflowService and OperatorService.
const raftoral_public_call *raftoral_public_calls(size_t *count);

// What the body of a protocol message may be. The last element is null.
extern const raftoral_message_type *const raftoral_protocol_bodies[];

typedef enum __attribute__((enum_extensibility(closed))) {
    raftoral_request_accepted,
    raftoral_request_malformed,
    raftoral_request_wrong_wire_type,
    raftoral_request_duplicate,
    raftoral_request_invalid_text,
    raftoral_request_invalid_time,
    raftoral_request_unknown_body,
    raftoral_request_too_deep,
    raftoral_request_too_long,
    raftoral_request_too_many,
    raftoral_request_missing_feature,
} raftoral_request_verdict;

// One pass without allocation. Unless the request is accepted, `path` gets the fields that lead to the fault, outermost
// first, and a null after them. It has room for `raftoral_request_depth_max + 2` elements. `has_non_ascii_key` is set for
// such a key of a map, and otherwise left as it is.
raftoral_request_verdict raftoral_check_request(
    const raftoral_message_type *type, const void *bytes, size_t byte_count, const raftoral_field_rule **path,
    bool *has_non_ascii_key);
