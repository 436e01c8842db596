"""A second reader of the format of `PackedRow`, for tests that open a state store and not a backup."""

import ctypes
import functools
import io
import itertools
import pathlib
import re

from temporalio.api.history.v1 import HistoryEvent

DISTANCES = {15: 7, 16: 7, 17: 3, 18: 3, **dict.fromkeys(range(20, 25), 8), **dict.fromkeys(range(25, 28), 0)}


@functools.cache
def dictionary():
    source = (pathlib.Path(__file__).parents[3] / "Sources/1-Foundations/Storage/Packing/RowDictionary.swift").read_text()
    phrases = "".join(re.findall(r'"((?:\\.|[^"\\])*)"', source))
    escapes = {"n": "\n", "0": "\0"}
    text = re.sub(r"\\u\{(\w+)\}|\\(.)", lambda it: chr(int(it[1], 16)) if it[1] else escapes.get(it[2], it[2]), phrases)
    return bytes.fromhex("".join(re.findall(r"0x(\w\w)", source))) + text.encode("latin-1")


def decompress(frame, size):
    zstd, plain = ctypes.CDLL("libzstd.so.1"), ctypes.create_string_buffer(size)
    zstd.ZSTD_createDCtx.restype = ctypes.c_void_p
    context = ctypes.c_void_p(zstd.ZSTD_createDCtx())
    buffers = [(each, ctypes.c_size_t(len(each))) for each in (plain, b"\x28\xb5\x2f\xfd" + frame, dictionary())]
    count = zstd.ZSTD_decompress_usingDict(context, *itertools.chain(*buffers))
    zstd.ZSTD_freeDCtx(context)
    assert count >= 0
    return plain.raw[:count]


def number(stream):
    (byte,) = stream.read(1)
    return byte if byte < 128 else byte - 128 + (number(stream) << 7)


def varint(value):
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def events_of(deltas):
    stream, milliseconds, task = io.BytesIO(deltas), 0, 0
    ids = itertools.count(number(stream))
    while stream.tell() < len(deltas):
        kind, is_same = divmod(number(stream), 2)
        if kind and not is_same:
            milliseconds, task = milliseconds + number(stream), task + number(stream)
        head, event = HistoryEvent(event_id=next(ids), event_type=kind, task_id=task), stream.read(number(stream))
        if kind:
            head.event_time.FromMilliseconds(milliseconds)
            event = head.SerializeToString() + varint((kind + DISTANCES.get(kind, 5)) << 3 | 2) + varint(len(event)) + event
        yield b"\n" + varint(len(event)) + event


def unpack_rows(store):
    """Changes the store, which therefore has to be a copy."""

    def unpack(run, value):
        stream, end = io.BytesIO(value), 0
        _, form, size, count = (number(stream) for _ in range(4))
        repeats = [[number(stream) for _ in range(4)] for _ in range(count)]
        content = decompress(stream.read(), size)
        plain = bytearray(b"".join(events_of(content)) if form == 2 else content)
        for gap, length, row, offset in repeats:
            query = "SELECT events FROM run_events WHERE run = ? AND first_event = ?"
            source = store.execute(query, (run, row)).fetchone()[0] if row else plain
            end += gap + length
            plain[end - length : end] = source[offset : offset + length]
        return plain

    # In this order each source is plain before it is needed.
    for table, column, order in (("run_events", "events", "first_event"), ("run_states", "state", "run")):
        packed = f"SELECT rowid, run, {column} FROM {table} WHERE substr({column}, 1, 1) = x'00' ORDER BY {order}"
        for key, run, value in store.execute(packed).fetchall():
            store.execute(f"UPDATE {table} SET {column} = ? WHERE rowid = ?", (unpack(run, value), key))
