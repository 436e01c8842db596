import HeapModule
import RaftoralBase
import RaftoralTemporalMessages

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
/// A place stays valid until an element is removed.
public struct PendingList<Element: Pending>: Sequence {
    /// Nil where one was removed, once there is an index.
    private var slots: [Element?] = []
    private var index: Index?
    public private(set) var count = 0
    private(set) var byteCount = 0

    private struct Index {
        var byID: [UTF8Key: Int] = [:]
        var byEventID: [Int64: Int] = [:]
        /// The heap also has outdated deadlines, but never as its first one.
        var deadlines = Heap<Deadline>()
    }

    struct Deadline: Comparable {
        let milliseconds: Int64
        let place: Int

        static func < (one: Self, other: Self) -> Bool {
            (one.milliseconds, one.place) < (other.milliseconds, other.place)
        }
    }

    /// Open items of a run up to which a scan is faster than an index.
    private static var scannedCountMax: Int { 16 }

    init(_ elements: [Element] = []) { for element in elements { append(element) } }

    public var isEmpty: Bool { count == 0 }

    public func makeIterator() -> some IteratorProtocol<Element> { slots.lazy.compactMap { $0 }.makeIterator() }

    // MARK: - Finding

    func place(ofEvent eventID: Int64) -> Int? {
        if index != nil { return index?.byEventID[eventID] }
        return slots.indices.first { slots[$0]?.eventID == eventID }
    }

    func place(of id: String, _ rules: Rules) -> Int? {
        if index != nil, rules.comparesBytes { return index?.byID[UTF8Key(id)] }
        return slots.indices.first { place in (slots[place]?.id).map { rules.isSame($0, id) } ?? false }
    }

    public func element(ofEvent eventID: Int64) -> Element? { place(ofEvent: eventID).flatMap { slots[$0] } }

    /// Among equal deadlines, the element that began first wins.
    var firstDeadline: Deadline? {
        if index != nil { return index?.deadlines.min }
        var first: Deadline?
        for place in slots.indices {
            guard let due = slots[place]?.dueMilliseconds, due < first?.milliseconds ?? .max else { continue }
            first = Deadline(milliseconds: due, place: place)
        }
        return first
    }

    public subscript(place: Int) -> Element {
        guard let element = slots[place] else { invariantBroken("place \(place) was found in this list") }
        return element
    }

    // MARK: - Changing

    mutating func append(_ element: Element) {
        slots.append(element)
        count += 1
        byteCount += element.byteCount
        if index != nil { add(slots.count - 1) } else if count > Self.scannedCountMax { rebuildIndex() }
    }

    /// `change` keeps the ids.
    mutating func modify(_ place: Int, _ change: (inout Element) -> Void) {
        guard var element = slots[place].take() else { invariantBroken("place \(place) was found in this list") }
        byteCount -= element.byteCount
        change(&element)
        byteCount += element.byteCount
        slots[place] = element
        guard index != nil else { return }
        if let due = element.dueMilliseconds { index?.deadlines.insert(Deadline(milliseconds: due, place: place)) }
        // Each heartbeat leaves an old deadline behind.
        if index?.deadlines.count ?? 0 > 4 * slots.count { return rebuildDeadlines() }
        dropOldDeadlines()
    }

    @discardableResult
    mutating func remove(at place: Int) -> Element {
        let element = self[place]
        count -= 1
        byteCount -= element.byteCount
        guard index != nil else {
            slots.remove(at: place)
            return element
        }
        slots[place] = nil
        if index?.byID[UTF8Key(element.id)] == place { index?.byID[UTF8Key(element.id)] = nil }
        index?.byEventID[element.eventID] = nil
        if slots.count > 2 * count { rebuildIndex() } else { dropOldDeadlines() }
        return element
    }

    private mutating func rebuildIndex() {
        slots.removeAll { $0 == nil }
        index = count > Self.scannedCountMax ? Index() : nil
        if index != nil { for place in slots.indices { add(place) } }
    }

    private mutating func add(_ place: Int) {
        let element = self[place]
        index?.byID[UTF8Key(element.id)] = place
        index?.byEventID[element.eventID] = place
        if let due = element.dueMilliseconds { index?.deadlines.insert(Deadline(milliseconds: due, place: place)) }
    }

    private mutating func rebuildDeadlines() {
        let deadlines = slots.indices.compactMap { place in
            slots[place]?.dueMilliseconds.map { Deadline(milliseconds: $0, place: place) }
        }
        index?.deadlines = Heap(deadlines)
    }

    private mutating func dropOldDeadlines() {
        while let first = index?.deadlines.min, slots[first.place]?.dueMilliseconds != first.milliseconds {
            index?.deadlines.removeMin()
        }
    }
}
