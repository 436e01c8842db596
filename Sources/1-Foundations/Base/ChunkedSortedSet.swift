/// A sorted set that keeps its elements in short sorted arrays: insertion and removal move at most one array's
/// worth, iteration is sequential in memory, and elements inserted in rising order fill the arrays to the brim.
public struct ChunkedSortedSet<Element: Comparable> {
    /// None is empty; each is sorted, and all of a bucket's elements come before the next bucket's.
    @usableFromInline var buckets: [[Element]] = []
    @usableFromInline var storedCount = 0

    @inlinable public init() {}

    @inlinable public var count: Int { storedCount }

    /// Elements of one chunk of a sorted set. A larger chunk is split.
    @inlinable static var bucketCountMax: Int { 256 }

    @inlinable public var isEmpty: Bool { count == 0 }
    @inlinable public var first: Element? { buckets.first?.first }

    /// False when it is there already.
    @discardableResult @inlinable
    public mutating func insert(_ element: Element) -> Bool {
        guard let last = buckets.last?.last, element <= last else {
            append(element)
            return true
        }
        let bucket = bucketIndex(of: element)
        let index = Self.lowerBound(of: element, in: buckets[bucket])
        if buckets[bucket][index] == element { return false }
        buckets[bucket].insert(element, at: index)
        if buckets[bucket].count > Self.bucketCountMax { split(bucket) }
        storedCount += 1
        return true
    }

    /// False when it is not there.
    @discardableResult @inlinable
    public mutating func remove(_ element: Element) -> Bool {
        let bucket = bucketIndex(of: element)
        guard bucket < buckets.count else { return false }
        let index = Self.lowerBound(of: element, in: buckets[bucket])
        guard buckets[bucket][index] == element else { return false }
        buckets[bucket].remove(at: index)
        if buckets[bucket].isEmpty { buckets.remove(at: bucket) }
        storedCount -= 1
        return true
    }

    @inlinable public func contains(_ element: Element) -> Bool {
        let bucket = bucketIndex(of: element)
        return bucket < buckets.count && buckets[bucket][Self.lowerBound(of: element, in: buckets[bucket])] == element
    }

    /// Visits the elements above `bound`, smallest first, until `visit` returns false.
    @inlinable public func ascending(above bound: Element? = nil, _ visit: (Element) -> Bool) {
        var bucket = bound.map { bucketIndex(of: $0) } ?? 0
        var index = 0
        if let bound, bucket < buckets.count {
            index = Self.lowerBound(of: bound, in: buckets[bucket])
            if buckets[bucket][index] == bound { index += 1 }
        }
        while bucket < buckets.count {
            while index < buckets[bucket].count {
                guard visit(buckets[bucket][index]) else { return }
                index += 1
            }
            bucket += 1
            index = 0
        }
    }

    /// Visits the elements below `bound`, largest first, until `visit` returns false.
    @inlinable public func descending(below bound: Element? = nil, _ visit: (Element) -> Bool) {
        var bucket = bound.map { bucketIndex(of: $0) } ?? buckets.count
        var index = 0
        if let bound, bucket < buckets.count { index = Self.lowerBound(of: bound, in: buckets[bucket]) }
        while true {
            while index > 0 {
                index -= 1
                guard visit(buckets[bucket][index]) else { return }
            }
            guard bucket > 0 else { return }
            bucket -= 1
            index = buckets[bucket].count
        }
    }

    @inlinable mutating func append(_ element: Element) {
        if let last = buckets.indices.last, buckets[last].count < Self.bucketCountMax {
            buckets[last].append(element)
        } else {
            buckets.append([element])
        }
        storedCount += 1
    }

    @inlinable mutating func split(_ bucket: Int) {
        let half = buckets[bucket].count / 2
        let upper = Array(buckets[bucket][half...])
        buckets[bucket].removeSubrange(half...)
        buckets.insert(upper, at: bucket + 1)
    }

    /// The first bucket whose last element is not below `element`; `buckets.count` when there is none.
    @inlinable func bucketIndex(of element: Element) -> Int {
        var low = 0
        var high = buckets.count
        while low < high {
            let middle = (low + high) / 2
            if let last = buckets[middle].last, last < element { low = middle + 1 } else { high = middle }
        }
        return low
    }

    @inlinable static func lowerBound(of element: Element, in bucket: [Element]) -> Int {
        var low = 0
        var high = bucket.count
        while low < high {
            let middle = (low + high) / 2
            if bucket[middle] < element { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
