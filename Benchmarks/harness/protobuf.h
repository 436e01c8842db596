// As much of protobuf as the load generators need.
#pragma once
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void die(int code, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vfprintf(stderr, format, arguments);
  fputc('\n', stderr);
  exit(code);
}

typedef struct { uint8_t *bytes; size_t count, capacity; } Buffer;
typedef struct { uint32_t number; uint64_t value; const uint8_t *bytes; size_t count; } Field;

static void put(Buffer *to, const void *bytes, size_t count) {
  if (to->count + count > to->capacity) {
    // Small buffers have one size, so the allocator reuses them at once. The generator shares its processors with the server.
    to->capacity = to->count + count <= 512 ? 512 : (to->count + count) * 2;
    if (!(to->bytes = realloc(to->bytes, to->capacity))) die(2, "out of memory");
  }
  if (count) memcpy(to->bytes + to->count, bytes, count);
  to->count += count;
}

static void putVarint(Buffer *to, uint64_t value) {
  do {
    uint8_t byte = (value & 127) | (value > 127 ? 128 : 0);
    put(to, &byte, 1);
  } while (value >>= 7);
}

static void putNumber(Buffer *to, int field, uint64_t value) { putVarint(to, field << 3); putVarint(to, value); }

static void putBytes(Buffer *to, int field, const void *bytes, size_t count) {
  putVarint(to, field << 3 | 2);
  putVarint(to, count);
  put(to, bytes, count);
}

static void putText(Buffer *to, int field, const char *format, ...) {
  char text[512];
  va_list arguments;
  va_start(arguments, format);
  int count = vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  putBytes(to, field, text, count);
}

/// Empties `message`.
static void putMessage(Buffer *to, int field, Buffer *message) {
  putBytes(to, field, message->bytes, message->count);
  free(message->bytes);
  *message = (Buffer){0};
}

/// A message whose first field is a text: a type, a queue, a workflow id.
#define putNamed(to, field, ...) do { Buffer named = {0}; putText(&named, 1, __VA_ARGS__); putMessage(to, field, &named); } while (0)

static void putDuration(Buffer *to, int field, long milliseconds) {
  Buffer duration = {0};
  putNumber(&duration, 1, milliseconds / 1000);
  putNumber(&duration, 2, milliseconds % 1000 * 1000000);
  putMessage(to, field, &duration);
}

static bool takeVarint(Field *from, uint64_t *value) {
  *value = 0;
  for (int shift = 0; from->count && shift < 64; shift += 7) {
    uint8_t byte = *from->bytes++;
    from->count--;
    *value |= (uint64_t)(byte & 127) << shift;
    if (byte < 128) return true;
  }
  return false;
}

/// Removes the next field from the message `from`.
static bool takeField(Field *from, Field *field) {
  uint64_t key, count;
  if (!takeVarint(from, &key)) return false;
  *field = (Field){.number = key >> 3};
  if ((key & 7) == 0) return takeVarint(from, &field->value);
  count = (key & 7) == 1 ? 8 : 4;
  if (((key & 7) == 2 && !takeVarint(from, &count)) || count > from->count) return false;
  field->bytes = from->bytes;
  field->count = count;
  from->bytes += count;
  from->count -= count;
  return true;
}

static Field get(Field message, uint32_t number) {
  for (Field field; takeField(&message, &field);) if (field.number == number) return field;
  return (Field){0};
}
