import RaftoralBase
import RaftoralEngineMessages

/// A quota or a limit that an admin can set for a namespace. The API and the store have the names, so they must not change.
package enum NamespaceLimit: String, CaseIterable, Sendable {
    case callsPerSecond = "calls_per_second"
    case running
    case storedBytes = "stored_bytes"
    case payloadBytes = "payload_bytes"
    case historyEvents = "history_events"
    case historyBytes = "history_bytes"
    case signals
    case updates
    case openUpdates = "open_updates"
    case keyBacklog = "key_backlog"
    case callRetention = "call_retention_seconds"

    /// The default of a quota is 0, which stands for none.
    package var defaultValue: Int64 {
        switch self {
        case .callsPerSecond, .running, .storedBytes: 0
        case .payloadBytes: Int64(Validation.payloadByteCountMax)
        case .historyEvents: Execution.eventCountMax
        case .historyBytes: Int64(Execution.historyByteCountMax)
        case .signals: Int64(SignalPart.signalCountMax)
        case .updates: Int64(UpdatePart.updateCountMax)
        case .openUpdates: Int64(UpdatePart.openUpdateCountMax)
        case .keyBacklog: Int64(KeyLines.keyBacklogCountMax)
        case .callRetention: CallPart.defaultRetentionSeconds
        }
    }

    /// A payload has to fit into a message of 4 MiB with the rest of its event. A reset reads a whole history into memory, and the
    /// state of a run has the ids of all its signals and updates.
    package var bounds: ClosedRange<Int64> {
        switch self {
        case .callsPerSecond: 1...1_000_000
        case .running: 1...1_000_000_000
        case .storedBytes: (1 << 10)...(1 << 50)
        case .payloadBytes: (16 << 10)...(3 << 20)
        case .historyEvents: 100...204_800
        case .historyBytes: (64 << 10)...(100 << 20)
        case .signals: 1...40_000
        case .updates: 1...4_000
        case .openUpdates: 1...100
        case .keyBacklog: 1...Int64(KeyLines.openCallCountMax)
        case .callRetention: 1...(3_650 * 86_400)
        }
    }

    package var isQuota: Bool { defaultValue == 0 }
    package var countsBytes: Bool { self == .storedBytes || self == .payloadBytes || self == .historyBytes }

    package func text(_ value: Int64) -> String { countsBytes ? ByteSize.text(value) : "\(value)" }

    package var boundsText: String { "from \(text(bounds.lowerBound)) to \(text(bounds.upperBound))" }

    /// Says why these values cannot be set. The value 0 restores the default.
    package static func problem(in values: [String: Int64]) -> String? {
        if let name = values.keys.filter({ Self(rawValue: $0) == nil }).min() {
            let names = allCases.map(\.rawValue).joined(separator: ", ")
            return "a namespace has no limit '\(name.shortened(to: 100))': use one of \(names)"
        }
        for limit in allCases {
            guard let value = values[limit.rawValue], value != 0, !limit.bounds.contains(value) else { continue }
            return
                "the limit \(limit.rawValue) cannot be \(value): give a value \(limit.boundsText), or 0 for the default"
        }
        return nil
    }
}

extension NamespaceRecord {
    package subscript(limit: NamespaceLimit) -> Int64 { limits[limit.rawValue] ?? limit.defaultValue }
}
