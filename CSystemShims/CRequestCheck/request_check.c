// Accepts only what the protobuf libraries of all SDKs decode. Where they differ, the strictest one counts.
#include "request_check.h"

#include <string.h>

enum { wire_varint = 0, wire_fixed64 = 1, wire_bytes = 2, wire_fixed32 = 5 };

// The years 1 to 9999, and 10,000 years: the ranges of google.protobuf.Timestamp and Duration.
static const int64_t timestamp_seconds_min = -62135596800, timestamp_seconds_max = 253402300799;
static const int64_t duration_seconds_max = 315576000000, nanos_max = 999999999;

typedef struct {
    const uint8_t *start, *end;
} span;

typedef struct {
    uint32_t number, wire_type;
    // The value of a varint, or the length of `content`.
    uint64_t value;
    span content;
} encoded_field;

typedef struct {
    const raftoral_field_rule **path;
    bool *has_non_ascii_key;
} findings;

static inline bool read_varint(span *rest, unsigned byte_count_max, uint64_t *value) {
    if (__builtin_expect(rest->start < rest->end && *rest->start < 0x80, 1)) {
        *value = *rest->start++;
        return true;
    }
    *value = 0;
    for (unsigned index = 0; index < byte_count_max && rest->start < rest->end; index++) {
        uint8_t byte = *rest->start++;
        *value |= (uint64_t)(byte & 0x7F) << (7 * index);
        if (byte < 0x80) return index < 9 || byte <= 1;
    }
    return false;
}

// False: the bytes are no field. `field->number` is 0 unless its tag could be read.
__attribute__((always_inline)) static inline bool read_field(span *rest, encoded_field *field) {
    uint64_t tag;
    *field = (encoded_field){0};
    if (!read_varint(rest, 5, &tag) || tag < 8 || tag > UINT32_MAX) return false;
    field->number = (uint32_t)tag >> 3;
    field->wire_type = tag & 7;
    if (field->wire_type == wire_bytes) {
        if (!read_varint(rest, 5, &field->value)) return false;
    } else if (field->wire_type == wire_varint) {
        return read_varint(rest, 10, &field->value);
    } else if (field->wire_type == wire_fixed64 || field->wire_type == wire_fixed32) {
        field->value = field->wire_type == wire_fixed64 ? 8 : 4;
    } else {
        return false;
    }
    if (field->value > (uint64_t)(rest->end - rest->start)) return false;
    field->content = (span){rest->start, rest->start + field->value};
    rest->start = field->content.end;
    return true;
}

static inline bool is_ascii(span text) {
    uint64_t bits = 0, word;
    if (text.end - text.start < 8) {
        while (text.start < text.end) bits |= *text.start++;
        return bits < 0x80;
    }
    memcpy(&bits, text.end - 8, 8);
#pragma clang loop vectorize(disable) unroll(disable)
    for (; text.end - text.start > 8; text.start += 8) {
        memcpy(&word, text.start, 8);
        bits |= word;
    }
    return (bits & 0x8080808080808080) == 0;
}

// RFC 3629, section 4.
static bool is_utf8(span text) {
    while (text.start < text.end) {
        uint8_t first = *text.start++;
        if (first < 0x80) continue;
        int count = first < 0xE0 ? 1 : first < 0xF0 ? 2 : 3;
        if (first < 0xC2 || first > 0xF4 || text.end - text.start < count) return false;
        uint8_t low = first == 0xE0 ? 0xA0 : first == 0xF0 ? 0x90 : 0x80;
        uint8_t high = first == 0xED ? 0x9F : first == 0xF4 ? 0x8F : 0xBF;
        for (; count > 0; count--, text.start++, low = 0x80, high = 0xBF) {
            if (*text.start < low || *text.start > high) return false;
        }
    }
    return true;
}

static raftoral_request_verdict check_varints(span rest) {
    uint64_t value;
    while (rest.start < rest.end) {
        if (!read_varint(&rest, 10, &value)) return raftoral_request_malformed;
    }
    return raftoral_request_accepted;
}

// The JSON form of a history fails as a whole for one time that is out of range.
static raftoral_request_verdict check_time(raftoral_field_form form, span rest) {
    int64_t seconds = 0, nanos = 0;
    while (rest.start < rest.end) {
        encoded_field field;
        if (!read_field(&rest, &field)) return raftoral_request_malformed;
        if (field.number <= 2 && field.wire_type != wire_varint) return raftoral_request_wrong_wire_type;
        if (field.number == 1) seconds = (int64_t)field.value;
        if (field.number == 2) nanos = (int32_t)field.value;
    }
    bool is_valid = -nanos_max <= nanos && nanos <= nanos_max;
    if (form == RAFTORAL_FORM_TIMESTAMP) {
        is_valid &= nanos >= 0 && timestamp_seconds_min <= seconds && seconds <= timestamp_seconds_max;
    } else {
        is_valid &= !(seconds < 0 && nanos > 0) && !(seconds > 0 && nanos < 0);
        is_valid &= form == RAFTORAL_FORM_LONG_DURATION || (-duration_seconds_max <= seconds && seconds <= duration_seconds_max);
    }
    return is_valid ? raftoral_request_accepted : raftoral_request_invalid_time;
}

// The type is what follows the last slash of the URL.
static const raftoral_message_type *body_type(span url) {
    const uint8_t *name = url.end;
    while (name > url.start && name[-1] != '/') name--;
    size_t length = (size_t)(url.end - name);
    for (const raftoral_message_type *const *type = raftoral_protocol_bodies; *type; type++) {
        if (strlen((*type)->name) == length && memcmp((*type)->name, name, length) == 0) return *type;
    }
    return NULL;
}

static raftoral_request_verdict check_message(
    const raftoral_message_type *type, span rest, unsigned depth, findings *found);

static raftoral_request_verdict check_any(span rest, unsigned depth, findings *found) {
    span url = {rest.start, rest.start}, value = url;
    while (rest.start < rest.end) {
        encoded_field field;
        if (!read_field(&rest, &field)) return raftoral_request_malformed;
        if (field.number <= 2 && field.wire_type != wire_bytes) return raftoral_request_wrong_wire_type;
        if (field.number == 1 && !is_utf8(field.content)) return raftoral_request_invalid_text;
        if (field.number == 1) url = field.content;
        if (field.number == 2) value = field.content;
    }
    const raftoral_message_type *type = body_type(url);
    return type ? check_message(type, value, depth, found) : raftoral_request_unknown_body;
}

// `depth` is that of the message which has the field.
__attribute__((always_inline)) static inline raftoral_request_verdict check_field(
    const raftoral_field_rule *rule, encoded_field field, unsigned depth, findings *found) {
    raftoral_field_form form = rule->form;
    if (form == RAFTORAL_FORM_UNKNOWN) return raftoral_request_accepted;
    if (form == RAFTORAL_FORM_REFUSED) return raftoral_request_missing_feature;
    if (field.wire_type != wire_bytes) {
        bool fits = field.wire_type == wire_varint
            ? form == RAFTORAL_FORM_VARINT || form == RAFTORAL_FORM_VARINTS
            : form == (field.wire_type == wire_fixed64 ? RAFTORAL_FORM_FIXED64 : RAFTORAL_FORM_FIXED32);
        if (!fits) return raftoral_request_wrong_wire_type;
        return rule->missing_feature && field.value > rule->limit ? raftoral_request_missing_feature : raftoral_request_accepted;
    }
    if (form < RAFTORAL_FORM_VARINTS) return raftoral_request_wrong_wire_type;
    if (field.value > rule->limit) return rule->missing_feature ? raftoral_request_missing_feature : raftoral_request_too_long;
    if (form == RAFTORAL_FORM_TEXT) {
        if (is_ascii(field.content)) return raftoral_request_accepted;
        if (strcmp(rule->name, "key") == 0) *found->has_non_ascii_key = true;
        return is_utf8(field.content) ? raftoral_request_accepted : raftoral_request_invalid_text;
    }
    if (form == RAFTORAL_FORM_BYTES) return raftoral_request_accepted;
    if (form == RAFTORAL_FORM_VARINTS) return check_varints(field.content);
    if (depth == raftoral_request_depth_max) return raftoral_request_too_deep;
    if (form == RAFTORAL_FORM_MESSAGE) return check_message(rule->type, field.content, depth + 1, found);
    return form == RAFTORAL_FORM_ANY ? check_any(field.content, depth + 1, found) : check_time(form, field.content);
}

static raftoral_request_verdict check_message(
    const raftoral_message_type *type, span rest, unsigned depth, findings *found) {
    // One bit for each submessage, by its number modulo 64. The generator checks that these differ.
    uint64_t seen = 0;
    unsigned count = 0;
    while (rest.start < rest.end) {
        encoded_field field;
        bool is_whole = read_field(&rest, &field);
        // No field has the number 0, so that rule stands for all unknown fields.
        const raftoral_field_rule *rule = &type->fields[field.number < type->field_count ? field.number : 0];
        raftoral_request_verdict verdict = is_whole ? check_field(rule, field, depth, found) : raftoral_request_malformed;
        if (verdict == raftoral_request_accepted) {
            if (rule->is_repeated) {
                if (rule->count_max == 0 || ++count <= rule->count_max) continue;
                verdict = raftoral_request_too_many;
            } else {
                if (rule->form < RAFTORAL_FORM_MESSAGE) continue;
                // Decoders merge two occurrences of a submessage, and the result would be unchecked.
                uint64_t bit = (uint64_t)1 << (field.number & 63);
                seen ^= bit;
                if (seen & bit) continue;
                verdict = raftoral_request_duplicate;
            }
        }
        found->path[depth] = rule->name ? rule : NULL;
        return verdict;
    }
    return raftoral_request_accepted;
}

raftoral_request_verdict raftoral_check_request(
    const raftoral_message_type *type, const void *bytes, size_t byte_count, const raftoral_field_rule **path,
    bool *has_non_ascii_key) {
    if (byte_count == 0) return raftoral_request_accepted;
    memset(path, 0, (raftoral_request_depth_max + 2) * sizeof *path);
    return check_message(type, (span){bytes, (const uint8_t *)bytes + byte_count}, 0, &(findings){path, has_non_ascii_key});
}
