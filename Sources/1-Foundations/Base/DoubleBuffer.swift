/// What comes in during one turn and is gone through in the next, in two arrays whose room serves again and again.
@frozen
public struct DoubleBuffer<Element> {
    @usableFromInline var filled: [Element] = []
    @usableFromInline var spare: [Element] = []

    /// Elements for which an emptied queue keeps its memory.
    @usableFromInline static var keptCapacityMax: Int { 1024 }

    @inlinable
    public init() {}

    @inlinable public var isEmpty: Bool { filled.isEmpty }

    @inlinable
    public mutating func append(_ element: Element) { filled.append(element) }

    @inlinable
    public mutating func append(contentsOf elements: [Element]) { filled.append(contentsOf: elements) }

    /// Empties `elements`. If nothing else refers to that array, no element is retained or released.
    @inlinable
    public mutating func append(moving elements: inout [Element]) {
        elements.reverse()
        while let element = elements.popLast() { filled.append(element) }
    }

    /// Everything that was appended since the last time, in order. Give it back when it has been gone through.
    @inlinable
    public mutating func take() -> [Element] {
        var taken: [Element] = []
        swap(&taken, &filled)
        swap(&filled, &spare)
        return taken
    }

    @inlinable
    public mutating func release(_ taken: inout [Element]) {
        guard taken.capacity <= Self.keptCapacityMax else {
            taken = []
            return
        }
        taken.removeAll(keepingCapacity: true)
        swap(&taken, &spare)
    }
}

extension DoubleBuffer: Sendable where Element: Sendable {}
