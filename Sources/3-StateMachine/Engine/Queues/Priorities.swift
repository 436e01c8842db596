import RaftoralBase
import RaftoralTemporalMessages

/// What decides the order of a task in its queue.
package struct TaskPriority: Hashable, Sendable {
    /// 1 leaves first.
    package var level = standardLevel
    package var fairnessKey = UTF8Key("")
    package var weight: Float = 1

    package static let levels: ClosedRange<Int32> = 1...5
    package static let standardLevel: Int32 = 3

    package init() {}

    package init(_ encoded: [UInt8]) {
        guard !encoded.isEmpty, let priority = try? Temporal.Priority(decoding: encoded) else { return }
        if priority.priorityKey > 0 { level = min(priority.priorityKey, Self.levels.upperBound) }
        fairnessKey = UTF8Key(priority.fairnessKey)
        weight = Self.clamped(priority.fairnessWeight)
    }

    /// Temporal's server has the same bounds.
    package static func clamped(_ weight: Float) -> Float { weight > 0 ? min(max(weight, 0.001), 1_000) : 1 }

    /// Whether a worker may take the task without its queue. Only the queue knows whose turn it is.
    var mayBeEager: Bool { level <= Self.standardLevel && fairnessKey.text.isEmpty }
}

extension Execution {
    /// - Parameter own: of an activity. It inherits what it leaves open.
    package func priority(_ own: [UInt8]? = nil) -> TaskPriority {
        guard let own, !own.isEmpty else { return TaskPriority(state.request.priority) }
        return TaskPriority(state.request.priority + own)
    }
}

extension Validation {
    static func priority(_ encoded: [UInt8]) -> String? {
        guard !encoded.isEmpty, let priority = try? Temporal.Priority(decoding: encoded) else { return nil }
        if priority.priorityKey < 0 { return "priority key can't be negative: give 1 (first) to 5 (last)" }
        return priority.fairnessWeight >= 0 ? nil : "fairness weight can't be negative: give 0.001 to 1000"
    }
}
