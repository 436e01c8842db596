/// A priority queue as a binary min-heap. Equal elements leave in no particular order.
@frozen
public struct Heap<Element: Comparable> {
    /// No element is less than its parent, which is at `(index - 1) / 2`.
    @usableFromInline var elements: [Element] = []

    @inlinable
    public init() {}

    /// Takes linear time.
    @inlinable
    public init(_ elements: some Sequence<Element>) {
        self.elements = Array(elements)
        for index in (0..<count / 2).reversed() { siftDown(from: index) }
    }

    @inlinable public var count: Int { elements.count }
    @inlinable public var isEmpty: Bool { elements.isEmpty }
    @inlinable public var min: Element? { elements.first }
    @inlinable public var unordered: [Element] { elements }

    @inlinable
    public mutating func insert(_ element: Element) {
        elements.append(element)
        elements.withUnsafeMutableBufferPointer { elements in
            var child = elements.count - 1
            while child > 0 {
                let parent = (child - 1) / 2
                guard elements[child] < elements[parent] else { return }
                elements.swapAt(child, parent)
                child = parent
            }
        }
    }

    @inlinable
    public mutating func popMin() -> Element? { isEmpty ? nil : removeMin() }

    /// Precondition: the heap is not empty.
    @inlinable @discardableResult
    public mutating func removeMin() -> Element {
        var removed = elements.removeLast()
        guard !isEmpty else { return removed }
        swap(&removed, &elements[0])
        siftDown(from: 0)
        return removed
    }

    @inlinable
    mutating func siftDown(from start: Int) {
        elements.withUnsafeMutableBufferPointer { elements in
            var parent = start
            while parent < elements.count / 2 {
                var child = 2 * parent + 1
                if child + 1 < elements.count, elements[child + 1] < elements[child] { child += 1 }
                guard elements[child] < elements[parent] else { return }
                elements.swapAt(child, parent)
                parent = child
            }
        }
    }
}

extension Heap: Sendable where Element: Sendable {}
