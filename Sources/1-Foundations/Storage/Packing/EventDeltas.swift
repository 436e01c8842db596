/// Replaces the id, time, type and task id of each history event by their differences from the event before. These fields are a
/// quarter of a small history, and zstd finds little in them. An event of any other shape is kept as it is, so nothing is lost.
///
/// The content begins with the id of the first event. Each further event has the next id. The time and the task id
/// begin at 0.
///
/// An event begins with one of these:
///
/// - 2 × its type: the increase of the time in milliseconds, the increase of the task id, and its attributes (string).
/// - 2 × its type + 1: its attributes (string). The time and the task id stay the same.
/// - 0: the whole encoded event (string). This is for events with other fields or a finer time, and changes neither the
///   time nor the task id.
///
/// The field number of the attributes is the type plus 5, with these exceptions: plus 7 for the types 15 and 16, plus 3
/// for 17 and 18, plus 8 for 20 to 24, and plus 0 for 25 to 27.
enum EventDeltas {
    /// The tags of `History`, `HistoryEvent` and `Timestamp` in Temporal's API.
    private enum Tag {
        static var event: UInt8 { 0x0A }
        static var id: UInt8 { 0x08 }
        static var time: UInt8 { 0x12 }
        static var type: UInt8 { 0x18 }
        static var task: UInt8 { 0x28 }
        static var seconds: UInt8 { 0x08 }
        static var nanoseconds: UInt8 { 0x10 }
    }

    private struct Head {
        var id: UInt64 = 0
        var milliseconds: UInt64 = 0
        var type: UInt64 = 0
        var task: UInt64 = 0

        /// The tag of the field that has the attributes of this type.
        var attributesTag: UInt64 {
            let distance: UInt64 =
                switch type {
                case 15, 16: 7
                case 17, 18: 3
                case 20...24: 8
                case 25...27: 0
                default: 5
                }
            return (type &+ distance) &<< 3 | 2
        }
    }

    /// Returns the number of bytes written; nil if `history` is none, or if the result does not fit.
    static func encode(_ history: UnsafeRawBufferPointer, into buffer: UnsafeMutableRawBufferPointer) -> Int? {
        var (input, output, last) = (RowInput(history), RowOutput(buffer), Head())
        while !input.isAtEnd {
            guard input.skip(Tag.event), let event = input.string() else { return nil }
            if output.count == 0 {
                var first = RowInput(event)
                if first.skip(Tag.id) { last.id = first.varint() ?? 0 }
                output.append(varint: last.id)
            }
            if let (head, attributes) = split(event), head.id == last.id, head.milliseconds >= last.milliseconds,
                head.task >= last.task
            {
                let isSameEntry = head.milliseconds == last.milliseconds && head.task == last.task
                output.append(varint: head.type &<< 1 | (isSameEntry ? 1 : 0))
                if !isSameEntry {
                    output.append(varint: head.milliseconds &- last.milliseconds)
                    output.append(varint: head.task &- last.task)
                }
                output.append(string: attributes)
                last = head
            } else {
                output.append(0)
                output.append(string: event)
            }
            last.id &+= 1
        }
        return output.count <= buffer.count ? output.count : nil
    }

    /// Returns false unless the history fills `buffer` exactly.
    static func decode(_ deltas: UnsafeRawBufferPointer, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
        var (input, output) = (RowInput(deltas), RowOutput(buffer))
        guard let firstID = input.varint() else { return false }
        var head = Head(id: firstID)
        while !input.isAtEnd {
            guard let kind = input.varint() else { return false }
            if kind != 0, kind & 1 == 0 {
                guard let milliseconds = input.varint(), let task = input.varint() else { return false }
                head.milliseconds &+= milliseconds
                head.task &+= task
            }
            guard let content = input.string() else { return false }
            head.type = kind &>> 1
            output.append(Tag.event)
            if kind != 0 { write(head, attributeByteCount: content.count, to: &output) }
            output.append(string: content)
            head.id &+= 1
        }
        return output.count == buffer.count
    }

    /// Returns nil unless `write` would give the same bytes again.
    @inline(__always) private static func split(_ event: UnsafeRawBufferPointer) -> (Head, UnsafeRawBufferPointer)? {
        var input = RowInput(event)
        guard input.skip(Tag.id), let id = input.varint(), input.skip(Tag.time), let time = input.string(),
            let milliseconds = milliseconds(of: time), input.skip(Tag.type), let type = input.varint(), type > 0,
            type < 1 << 16, input.skip(Tag.task), let task = input.varint()
        else { return nil }
        let head = Head(id: id, milliseconds: milliseconds, type: type, task: task)
        guard input.varint() == head.attributesTag, let attributes = input.string(), input.isAtEnd else { return nil }
        return (head, attributes)
    }

    @inline(__always) private static func milliseconds(of time: UnsafeRawBufferPointer) -> UInt64? {
        var input = RowInput(time)
        guard input.skip(Tag.seconds), let seconds = input.varint(), seconds < 1 << 40 else { return nil }
        if input.isAtEnd { return seconds * 1_000 }
        guard input.skip(Tag.nanoseconds), let nanoseconds = input.varint(), input.isAtEnd, nanoseconds > 0,
            nanoseconds < 1_000_000_000, nanoseconds % 1_000_000 == 0
        else { return nil }
        return seconds * 1_000 + nanoseconds / 1_000_000
    }

    /// Writes the length of an event, and its fields up to the tag of its attributes.
    @inline(__always) private static func write(_ head: Head, attributeByteCount: Int, to output: inout RowOutput) {
        func field(_ value: UInt64) -> Int { 1 &+ RowOutput.byteCount(ofVarint: value) }
        let (seconds, rest) = head.milliseconds.quotientAndRemainder(dividingBy: 1_000)
        let (nanoseconds, tag) = (rest * 1_000_000, head.attributesTag)
        let timeByteCount = field(seconds) + (rest == 0 ? 0 : field(nanoseconds))
        var byteCount = field(head.id) + field(head.type) + field(head.task)
        byteCount += 2 + timeByteCount + attributeByteCount
        byteCount += RowOutput.byteCount(ofVarint: tag) + RowOutput.byteCount(ofVarint: UInt64(attributeByteCount))
        output.append(varint: UInt64(byteCount))
        output.append(tag: Tag.id, head.id)
        output.append(tag: Tag.time, UInt64(timeByteCount))
        output.append(tag: Tag.seconds, seconds)
        if rest != 0 { output.append(tag: Tag.nanoseconds, nanoseconds) }
        output.append(tag: Tag.type, head.type)
        output.append(tag: Tag.task, head.task)
        output.append(varint: tag)
    }
}
