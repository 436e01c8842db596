/// The order in which waiting work leaves its queue, and how much of it may run at once.
package struct QueueModel {
    package struct Item: Equatable {
        package let id: String
        package let priority: Int32
        package let key: String

        /// - Parameter priority: 0 for the default.
        package init(_ id: String, priority: Int32, key: String) {
            self.id = id
            self.priority = priority == 0 ? 3 : priority
            self.key = key
        }
    }

    /// In the order of their arrival.
    package var waiting: [Item] = []
    package private(set) var running: [Item] = []
    package var limit = Int.max
    package var limitPerKey = Int.max
    /// Nil if the keys are no fairness keys.
    package var weights: [String: Double]?

    /// If not, a key loses turns while its tasks are read from the store, but never its first one.
    package var fitsInMemory = true

    package init() {}

    /// Nothing that waits may begin.
    package var isSettled: Bool { !waiting.contains(where: hasRoom) }

    private func hasRoom(for item: Item) -> Bool {
        running.count < limit && running.count { $0.key == item.key } < limitPerKey
    }

    package mutating func remove(_ id: String) {
        waiting.removeAll { $0.id == id }
        running.removeAll { $0.id == id }
    }

    /// Returns why the item must not begin now. A further task of an item that has begun changes nothing.
    package mutating func begin(_ id: String, isOrdered: Bool) -> String? {
        guard let index = waiting.firstIndex(where: { $0.id == id }) else { return nil }
        let item = waiting.remove(at: index)
        guard hasRoom(for: item) else { return "\(item) begins beside \(running)" }
        running.append(item)
        guard isOrdered else { return nil }
        for (position, other) in waiting.enumerated() where weights != nil || other.key == item.key {
            let isDue = other.key == item.key ? position < index : isAhead(item, of: other)
            if other.priority < item.priority || other.priority == item.priority && isDue {
                return "\(item) overtakes \(other), after \(running.map(\.id))"
            }
        }
        return nil
    }

    /// Keys take turns by their weights, so none is ahead by more than the longer of two turns.
    private func isAhead(_ item: Item, of other: Item) -> Bool {
        func turn(_ item: Item) -> Double { 1 / (weights?[item.key] ?? 1) }
        func share(_ item: Item) -> Double {
            Double(running.count { $0.key == item.key && $0.priority == item.priority }) * turn(item)
        }
        return (fitsInMemory || share(other) == 0) && share(item) - share(other) > max(turn(item), turn(other))
    }
}
