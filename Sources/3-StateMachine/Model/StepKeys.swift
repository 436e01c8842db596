import RaftoralBase

/// The idempotency keys of the steps of one run. Other systems store them, so the key of a position must never change.
package struct StepKeys: Hashable, Sendable {
    /// An earlier run whose keys a repair has kept, for the positions before `end`.
    package struct Origin: Hashable, Sendable {
        /// Its UUID, or its short id if it began below protocol level 8.
        package let name: String
        package let end: Int64

        package init(name: String, end: Int64) {
            self.name = name
            self.end = end
        }
    }

    private static let uuidLength = 36
    /// The last group of a UUID.
    private static let tailDigitCount = 12

    package var run: RunID
    /// Nil for a run that began below protocol level 8.
    private let uuid: String?
    private let origins: [Origin]

    package init(_ run: WorkflowRun) {
        self.run = run.id
        uuid = run.hasUniqueKeys ? run.uuid : nil
        origins = run.keyOrigins
    }

    /// The run's UUID with the position added to its last group. That is a UUID again, which some services demand, and its first
    /// 23 characters find the run.
    package subscript(position: UInt32) -> String {
        let name = origins.first { position < $0.end }?.name ?? uuid ?? run.description
        guard name.utf8.count == Self.uuidLength, let tail = UInt64(name.suffix(Self.tailDigitCount), radix: 16) else {
            return "\(name)-\(position)"
        }
        // The highest bit keeps leading zeros in the text.
        let digits = String((tail + UInt64(position) + 1) | 1 << 63, radix: 16)
        return "\(name.dropLast(Self.tailDigitCount))\(digits.suffix(Self.tailDigitCount))"
    }
}
