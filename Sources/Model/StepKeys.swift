import RaftoralBase

/// The idempotency keys of the steps of one run. Other systems store them, so the key of a position must never change.
package struct StepKeys: Hashable, Sendable {
    /// The last group of a UUID.
    private static let tailDigitCount = 12

    package var run: RunID
    /// Nil for a run that began below protocol level 8.
    private let uuid: String?

    package init(_ run: WorkflowRun) {
        self.run = run.id
        uuid = run.hasUniqueKeys ? run.uuid : nil
    }

    /// The run's UUID with the position added to its last group. That is a UUID again, which some services demand, and its first
    /// 23 characters find the run.
    package subscript(position: UInt32) -> String {
        guard let uuid, let tail = UInt64(uuid.suffix(Self.tailDigitCount), radix: 16) else {
            return "\(uuid ?? run.description)-\(position)"
        }
        // The highest bit keeps leading zeros in the text.
        let digits = String((tail + UInt64(position) + 1) | 1 << 63, radix: 16)
        return "\(uuid.dropLast(Self.tailDigitCount))\(digits.suffix(Self.tailDigitCount))"
    }
}
