import RaftoralBase

/// An activity or a timer that is open.
public protocol Pending {
    /// The id that its workflow has given it.
    var id: String { get }
    /// The id of the event that began the activity or timer.
    var eventID: Int64 { get }
    var dueMilliseconds: Int64? { get }
    /// The estimated size in memory.
    var byteCount: Int { get }
}

/// The open activities or timers of a run, in the order in which they began. With many of them, no operation scans them all.
///
/// An index stays valid until an element is removed.
public struct PendingList<Element: Pending>: Sequence {
    /// Nil where one was removed, once there is a lookup table.
    private var slots: [Element?] = []
    private var lookup: Lookup?
    public private(set) var count = 0
    private(set) var byteCount = 0

    private struct Lookup {
        var byID: [UTF8Key: Int] = [:]
        var byEventID: [Int64: Int] = [:]
        /// The heap also has outdated deadlines, but never as its first one.
        var deadlines = Heap<Deadline>()
    }

    struct Deadline: Comparable {
        let milliseconds: Int64
        let index: Int

        static func < (one: Self, other: Self) -> Bool {
            (one.milliseconds, one.index) < (other.milliseconds, other.index)
        }
    }

    /// Open items of a run up to which a scan is faster than a lookup table.
    private static var scannedCountMax: Int { 16 }

    init(_ elements: [Element] = []) { for element in elements { append(element) } }

    public var isEmpty: Bool { count == 0 }

    public func makeIterator() -> some IteratorProtocol<Element> { Occupied(slots: slots.makeIterator()) }

    /// A lazy `compactMap` would look up the metadata of five generic types for each loop.
    private struct Occupied: IteratorProtocol {
        var slots: IndexingIterator<[Element?]>

        mutating func next() -> Element? {
            while let slot = slots.next() { if let slot { return slot } }
            return nil
        }
    }

    // MARK: - Finding

    // A call would copy the whole list out of its run.
    @inline(__always)
    func index(ofEvent eventID: Int64) -> Int? {
        if lookup != nil { return lookup?.byEventID[eventID] }
        return slots.indices.first { slots[$0]?.eventID == eventID }
    }

    func index(of id: String, _ rules: Rules) -> Int? {
        if lookup != nil, rules.comparesBytes { return lookup?.byID[UTF8Key(id)] }
        return slots.indices.first { index in (slots[index]?.id).map { rules.isSame($0, id) } ?? false }
    }

    public func element(ofEvent eventID: Int64) -> Element? { index(ofEvent: eventID).flatMap { slots[$0] } }

    /// Among equal deadlines, the element that began first wins.
    var firstDeadline: Deadline? {
        if lookup != nil { return lookup?.deadlines.min }
        var first: Deadline?
        for index in slots.indices {
            guard let due = slots[index]?.dueMilliseconds, due < first?.milliseconds ?? .max else { continue }
            first = Deadline(milliseconds: due, index: index)
        }
        return first
    }

    @inline(__always)
    public subscript(index: Int) -> Element {
        guard let element = slots[index] else { invariantBroken("index \(index) was found in this list") }
        return element
    }

    // MARK: - Changing

    mutating func append(_ element: Element) {
        slots.append(element)
        count += 1
        byteCount += element.byteCount
        if lookup != nil { add(slots.count - 1) } else if count > Self.scannedCountMax { rebuildLookup() }
    }

    /// `change` keeps the ids.
    mutating func modify(_ index: Int, _ change: (inout Element) -> Void) {
        guard var element = slots[index].take() else { invariantBroken("index \(index) was found in this list") }
        byteCount -= element.byteCount
        change(&element)
        byteCount += element.byteCount
        slots[index] = element
        guard lookup != nil else { return }
        if let due = element.dueMilliseconds { lookup?.deadlines.insert(Deadline(milliseconds: due, index: index)) }
        // Each heartbeat leaves an old deadline behind.
        if lookup?.deadlines.count ?? 0 > 4 * slots.count { return rebuildDeadlines() }
        dropOldDeadlines()
    }

    @discardableResult
    mutating func remove(at index: Int) -> Element {
        let element = self[index]
        count -= 1
        byteCount -= element.byteCount
        guard lookup != nil else {
            slots.remove(at: index)
            return element
        }
        slots[index] = nil
        if lookup?.byID[UTF8Key(element.id)] == index { lookup?.byID[UTF8Key(element.id)] = nil }
        lookup?.byEventID[element.eventID] = nil
        if slots.count > 2 * count { rebuildLookup() } else { dropOldDeadlines() }
        return element
    }

    private mutating func rebuildLookup() {
        slots.removeAll { $0 == nil }
        lookup = count > Self.scannedCountMax ? Lookup() : nil
        if lookup != nil { for index in slots.indices { add(index) } }
    }

    private mutating func add(_ index: Int) {
        let element = self[index]
        lookup?.byID[UTF8Key(element.id)] = index
        lookup?.byEventID[element.eventID] = index
        if let due = element.dueMilliseconds { lookup?.deadlines.insert(Deadline(milliseconds: due, index: index)) }
    }

    private mutating func rebuildDeadlines() {
        let deadlines = slots.indices.compactMap { index in
            slots[index]?.dueMilliseconds.map { Deadline(milliseconds: $0, index: index) }
        }
        lookup?.deadlines = Heap(deadlines)
    }

    private mutating func dropOldDeadlines() {
        while let first = lookup?.deadlines.min, slots[first.index]?.dueMilliseconds != first.milliseconds {
            lookup?.deadlines.removeMin()
        }
    }
}
