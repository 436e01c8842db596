/// The hashes of the workflow ids that one group has of a namespace. Its bounds are multiples of 2^32.
///
/// As a number it has the distances of both bounds from their extremes, so 0 is the whole range, and ranges sort by their first hash.
public struct HashRange: NumericIdentifier {
    public let rawValue: UInt64
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }

    package init(first: UInt64, last: UInt64) { rawValue = (first >> 32) << 32 | ~last >> 32 }

    /// Groups over which one namespace is spread.
    package static let shardCountMax = 64

    @inlinable package static var whole: HashRange { HashRange(rawValue: 0) }

    @inlinable package var first: UInt64 { (rawValue >> 32) << 32 }
    @inlinable package var last: UInt64 { ~(rawValue << 32) }
    @inlinable package var isWhole: Bool { rawValue == 0 }
    /// The group with this range decides what concerns the whole namespace.
    @inlinable package var isHome: Bool { first == 0 }
    /// The first hash of the next range; nil for the last one.
    package var next: UInt64? { last == .max ? nil : last + 1 }

    @inlinable package func contains(_ hash: UInt64) -> Bool { first <= hash && hash <= last }
    package func overlaps(_ other: HashRange) -> Bool { max(first, other.first) <= min(last, other.last) }

    /// Nil if the range is too small.
    package var halves: (lower: HashRange, upper: HashRange)? {
        guard steps.count > 1 else { return nil }
        let middle = (steps.lowerBound + steps.upperBound) / 2
        return (HashRange(steps.lowerBound..<middle), HashRange(middle..<steps.upperBound))
    }

    /// Divides the whole range evenly. Precondition: `count` is at least 1 and below 2^31.
    package static func parts(_ count: Int) -> [HashRange] {
        let count = UInt64(count)
        return (0..<count).map { (part: UInt64) in
            let (start, end) = (part << 32, (part + 1) << 32)
            return HashRange((start / count)..<(end / count))
        }
    }

    package var fraction: Double { Double(steps.count) / 0x1p32 }

    /// The shares of all ranges of a namespace add up to `total`, and those of two halves to that of their range.
    package func share(of total: Int64) -> Int64 {
        func share(below step: UInt64) -> UInt64 {
            let product = UInt64(clamping: total).multipliedFullWidth(by: step)
            return product.high << 32 | product.low >> 32
        }
        return Int64(share(below: steps.upperBound) - share(below: steps.lowerBound))
    }

    /// The bounds in percent of all hashes, such as `12.5-25%`.
    public var description: String {
        func percent(_ step: UInt64) -> String {
            let tenths = (step * 1_000 + 0x8000_0000) >> 32
            return tenths % 10 == 0 ? "\(tenths / 10)" : "\(tenths / 10).\(tenths % 10)"
        }
        return "\(percent(steps.lowerBound))-\(percent(steps.upperBound))%"
    }

    /// The range in units of 2^32 hashes. It is empty for a number whose bounds are in the wrong order.
    private var steps: Range<UInt64> { (first >> 32)..<max(first >> 32, last >> 32 + 1) }

    private init(_ steps: Range<UInt64>) {
        self.init(first: steps.lowerBound << 32, last: (steps.upperBound - 1) << 32)
    }
}
