import RaftoralBase

/// The deadlines of the runs in the cache. When more are due than the leader proposes at once, namespaces take turns.
/// `apply` never reads this order.
struct DeadlineQueue {
    typealias Deadline = ExecutionMachine.Deadline
    /// Returns the namespace of the deadline's run, or nil if the run has another deadline by now.
    typealias Lookup = (Deadline) -> Namespace.Number?

    /// A search for due runs looks this many batches ahead, which bounds its time.
    private static let batchesAhead = 16

    private var upcoming: Heap<Deadline>
    /// Deadlines that a search has found due.
    private var overdue: [Namespace.Number: Heap<Deadline>] = [:]
    /// Outdated deadlines count until they come first.
    private(set) var count: Int

    init(_ deadlines: [Deadline] = []) { (upcoming, count) = (Heap(deadlines), deadlines.count) }

    mutating func insert(_ deadline: Deadline) {
        upcoming.insert(deadline)
        count += 1
    }

    mutating func first(_ lookUp: Lookup) -> Deadline? {
        count -= Self.dropOutdated(&upcoming, lookUp)
        if overdue.isEmpty { return upcoming.min }
        return [upcoming.min, firstOfEachNamespace(lookUp).first?.deadline].compactMap(\.self).min()
    }

    /// Returns up to `limit` due deadlines, the earliest first. They stay in the queue.
    mutating func due(at milliseconds: Int64, limit: Int, _ lookUp: Lookup) -> [Deadline] {
        var seenCount = 0
        while seenCount / Self.batchesAhead < limit, let next = upcoming.min, next.milliseconds <= milliseconds {
            upcoming.removeMin()
            guard let namespace = lookUp(next) else {
                count -= 1
                continue
            }
            overdue[namespace, default: Heap()].insert(next)
            seenCount += 1
        }
        var taken: [(deadline: Deadline, namespace: Namespace.Number)] = []
        while taken.count < limit {
            let turn = firstOfEachNamespace(lookUp).prefix { $0.deadline.milliseconds <= milliseconds }
            if turn.isEmpty { break }
            for (deadline, namespace) in turn.prefix(limit - taken.count) {
                // A run that has been evicted and fetched again has its deadline twice.
                while overdue[namespace]?.min == deadline {
                    overdue[namespace]?.removeMin()
                    count -= 1
                }
                taken.append((deadline, namespace))
            }
        }
        for (deadline, namespace) in taken { overdue[namespace, default: Heap()].insert(deadline) }
        count += taken.count
        return taken.map(\.deadline).ordered()
    }

    private mutating func firstOfEachNamespace(_ lookUp: Lookup) -> [(deadline: Deadline, namespace: Namespace.Number)]
    {
        var firsts: [(deadline: Deadline, namespace: Namespace.Number)] = []
        for namespace in Array(overdue.keys) {
            count -= Self.dropOutdated(&overdue[namespace, default: Heap()], lookUp)
            if let first = overdue[namespace]?.min {
                firsts.append((first, namespace))
            } else {
                overdue[namespace] = nil
            }
        }
        return firsts.ordered { $0.deadline < $1.deadline }
    }

    private static func dropOutdated(_ heap: inout Heap<Deadline>, _ lookUp: Lookup) -> Int {
        let countBefore = heap.count
        while let first = heap.min, lookUp(first) == nil { heap.removeMin() }
        return countBefore - heap.count
    }
}
