/// Finds the names of a schema by their bytes. A dictionary would need a `String` and its hash for each member of the JSON.
final class NameTable {
    private let bytes: [UInt8]
    /// Open addressing. At least half of the slots are free, so each search ends.
    private let slots: [(name: Range<Int>, value: Int)?]

    /// Of equal names the first one counts.
    init(_ entries: [(String, Int)]) {
        var count = 1
        while count < 2 * entries.count { count *= 2 }
        var bytes: [UInt8] = []
        var slots: [(name: Range<Int>, value: Int)?] = Array(repeating: nil, count: count)
        for (name, value) in entries {
            let start = bytes.count
            bytes += name.utf8
            var slot = Self.hash(bytes[start...])
            while slots[slot & (count - 1)] != nil { slot &+= 1 }
            slots[slot & (count - 1)] = (start..<bytes.count, value)
        }
        (self.bytes, self.slots) = (bytes, slots)
    }

    private static func hash(_ name: ArraySlice<UInt8>) -> Int {
        name.withUnsafeBufferPointer { $0.reduce(0) { $0 &* 31 &+ Int($1) } }
    }

    subscript(name: String) -> Int? { self[Array(name.utf8)[...]] }

    subscript(name: ArraySlice<UInt8>) -> Int? {
        var slot = Self.hash(name)
        while let entry = slots[slot & (slots.count - 1)] {
            if entry.name.count == name.count, bytes[entry.name] == name { return entry.value }
            slot &+= 1
        }
        return nil
    }
}
