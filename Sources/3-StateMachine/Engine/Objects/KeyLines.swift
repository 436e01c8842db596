import RaftoralBase

/// The open calls of each busy key of a namespace, in the order in which they get the key. It follows from the states of all runs,
/// also of those that are only in the store. An idle key has no line, and neither has one whose calls are all delayed.
///
/// The order is replicated state, unlike that of a limit's queue. So no change of the leader can alter it, and the entry that ends a
/// call can give the key to the next one.
package struct KeyLines: Equatable {
    package struct Place: Equatable {
        package let milliseconds: Int64
        package let sequence: Int64
        package let run: LogIndex
        package let hasKey: Bool
        /// The call is on its way between two clusters. It cannot take the key, and no call overtakes it.
        package let isHeld: Bool

        package init(milliseconds: Int64, sequence: Int64, run: LogIndex, hasKey: Bool, isHeld: Bool) {
            self.milliseconds = milliseconds
            self.sequence = sequence
            self.run = run
            self.hasKey = hasKey
            self.isHeld = isHeld
        }

        fileprivate func precedes(_ other: Self) -> Bool {
            guard hasKey == other.hasKey else { return hasKey }
            return (milliseconds, sequence, run) < (other.milliseconds, other.sequence, other.run)
        }
    }

    /// Keys with open calls in one shard of a namespace. Beyond this, clients cannot call further keys.
    static let busyKeyCountMax = 100_000
    /// Calls that hold or await a key in one shard of a namespace. Beyond this, the calls of clients are refused.
    static let openCallCountMax = 1_000_000
    /// Calls that wait for one key, unless the namespace has another limit. Beyond this, the calls of clients are refused.
    static let keyBacklogCountMax = 10_000

    private var lines: [UTF8Key: Deque<Place>] = [:]
    /// The keys whose first call may take them now.
    package private(set) var free: Set<UTF8Key> = []
    package private(set) var callCount = 0

    /// The ids of the busy objects, in no order.
    package var keys: some Collection<UTF8Key> { lines.keys }
    /// The holder comes first.
    package subscript(objectID: String) -> Deque<Place> { lines[UTF8Key(objectID)] ?? [] }

    /// Running workflows have to finish, so their calls are never refused. At twice the limits they wait, as delayed calls do.
    var isOverfull: Bool { lines.count >= 2 * Self.busyKeyCountMax || callCount >= 2 * Self.openCallCountMax }

    package mutating func replace(_ old: Place?, by new: Place?, of objectID: String) {
        let key = UTF8Key(objectID)
        var line = lines.removeValue(forKey: key) ?? []
        callCount -= line.count
        if let old, case let index = line.index(for: old), index < line.count, line[index] == old {
            line.remove(at: index)
        }
        if let new { line.insert(new, at: line.index(for: new)) }
        callCount += line.count
        if let first = line.first, !first.hasKey, !first.isHeld { free.insert(key) } else { free.remove(key) }
        if !line.isEmpty { lines[key] = line }
    }
}

extension Deque<KeyLines.Place> {
    fileprivate func index(for place: KeyLines.Place) -> Int { partitioningIndex { !$0.precedes(place) } }
}
