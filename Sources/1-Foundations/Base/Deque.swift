/// A double-ended queue in a ring buffer. Adding or removing an element at either end takes amortized constant time.
/// Indices count from 0 at the first element, as in an array.
@frozen
public struct Deque<Element>: RandomAccessCollection, MutableCollection {
    /// The elements begin at `head` and wrap around the end. All other slots are nil, so they keep nothing alive.
    @usableFromInline var slots: ContiguousArray<Element?> = []
    @usableFromInline var head = 0
    @usableFromInline var length = 0

    @inlinable
    public init() {}

    @inlinable public var startIndex: Int { 0 }
    @inlinable public var endIndex: Int { length }
    @inlinable public var count: Int { length }

    @inlinable
    public subscript(index: Int) -> Element {
        get { slots[occupiedSlot(index)].unsafelyUnwrapped }
        _modify { yield &slots[occupiedSlot(index)]! }
    }

    @inlinable
    public mutating func swapAt(_ first: Int, _ second: Int) { slots.swapAt(occupiedSlot(first), occupiedSlot(second)) }

    @inlinable
    public mutating func prepend(_ element: Element) {
        if length == slots.count { grow(toHold: length + 1) }
        head = slot(slots.count - 1)
        slots[head] = .some(element)
        length += 1
    }

    @inlinable
    public mutating func popFirst() -> Element? {
        guard length > 0 else { return nil }
        let element = slots[head].take()
        head = slot(1)
        length -= 1
        return element
    }

    /// Precondition: `index` is in `0...slots.count`.
    @inlinable
    func slot(_ index: Int) -> Int {
        let slot = head &+ index
        return slot < slots.count ? slot : slot &- slots.count
    }

    @inlinable
    func occupiedSlot(_ index: Int) -> Int {
        precondition(index >= 0 && index < length, "the index is outside the deque")
        return slot(index)
    }

    @inlinable @inline(never)
    mutating func grow(toHold capacity: Int) {
        var larger = ContiguousArray<Element?>(repeating: nil, count: Swift.max(capacity, slots.count * 3 / 2 + 1))
        for index in 0..<length { larger[index] = slots[slot(index)].take() }
        slots = larger
        head = 0
    }
}

extension Deque: RangeReplaceableCollection {
    @inlinable
    public mutating func reserveCapacity(_ capacity: Int) {
        if capacity > slots.count { grow(toHold: capacity) }
    }

    @inlinable
    public mutating func append(_ element: Element) {
        if length == slots.count { grow(toHold: length + 1) }
        slots[slot(length)] = .some(element)
        length += 1
    }

    @inlinable @discardableResult
    public mutating func removeFirst() -> Element {
        guard let element = popFirst() else { preconditionFailure("the deque is empty") }
        return element
    }

    @inlinable
    public mutating func removeFirst(_ count: Int) { removeSubrange(0..<count) }

    /// Moves the elements on the shorter side of the range, so a removal near either end is cheap.
    @inlinable
    public mutating func removeSubrange(_ range: Range<Int>) {
        precondition(range.lowerBound >= 0 && range.upperBound <= length, "the range is outside the deque")
        guard !range.isEmpty else { return }
        for index in range { slots[slot(index)] = nil }
        if range.lowerBound < length - range.upperBound {
            for index in (0..<range.lowerBound).reversed() { swapAt(index, index + range.count) }
            head = slot(range.count)
        } else {
            for index in range.upperBound..<length { swapAt(index, index - range.count) }
        }
        length -= range.count
    }

    /// Moves the elements on the shorter side of the range.
    @inlinable
    public mutating func replaceSubrange(_ range: Range<Int>, with elements: some Collection<Element>) {
        removeSubrange(range)
        let start = range.lowerBound
        let added = elements.count
        guard added > 0 else { return }
        reserveCapacity(length + added)
        let later = start..<length
        length += added
        if start < later.count {
            head = slot(slots.count - added)
            for index in 0..<start { swapAt(index, index + added) }
        } else {
            for index in later.reversed() { swapAt(index, index + added) }
        }
        for (offset, element) in elements.enumerated() { slots[slot(start + offset)] = .some(element) }
    }
}

extension Deque: ExpressibleByArrayLiteral {
    @inlinable
    public init(arrayLiteral elements: Element...) {
        for element in elements { append(element) }
    }
}

extension Deque: Equatable where Element: Equatable {
    @inlinable
    public static func == (left: Self, right: Self) -> Bool { left.elementsEqual(right) }
}

extension Deque: Sendable where Element: Sendable {}
