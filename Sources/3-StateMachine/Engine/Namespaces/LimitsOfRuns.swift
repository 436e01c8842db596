import RaftoralEngineMessages

extension RunLimits {
    public static let standard = RunLimits(of: NamespaceRecord())

    package init(of record: NamespaceRecord) {
        self.init(
            payloadByteCount: record[.payloadBytes], eventCount: record[.historyEvents],
            historyByteCount: record[.historyBytes], signalCount: record[.signals], updateCount: record[.updates],
            openUpdateCount: record[.openUpdates])
    }

    /// Lists have the memos of many runs, and Nexus operations leave their namespace. So neither may exceed the default.
    package var cappedPayloadByteCount: Int64 { min(payloadByteCount, Int64(Validation.payloadByteCountMax)) }

    fileprivate func raised(to other: Self) -> Self {
        Self(
            payloadByteCount: max(payloadByteCount, other.payloadByteCount),
            eventCount: max(eventCount, other.eventCount),
            historyByteCount: max(historyByteCount, other.historyByteCount),
            signalCount: max(signalCount, other.signalCount), updateCount: max(updateCount, other.updateCount),
            openUpdateCount: max(openUpdateCount, other.openUpdateCount))
    }
}

extension ExecutionState {
    /// The limits that the run had at its last change.
    var limits: RunLimits { if case .limits(let limits)? = limitsBox { limits } else { .standard } }
}

extension Execution {
    /// The same as `state.limits`, for which the compiler copies the whole state.
    var keptLimits: RunLimits { if case .limits(let limits)? = state.limitsBox { limits } else { .standard } }

    /// A higher limit of the namespace applies at once. A lower one applies only to later runs, so it ends no running one.
    package var limits: RunLimits {
        guard state.limitsBox != nil || namespace?.runLimits != nil else { return .standard }
        return keptLimits.raised(to: namespace?.runLimits ?? .standard)
    }

    /// Records the limits that the coming change may use, because the namespace may lower them again.
    func keepLimits() {
        if state.limitsBox != nil || namespace?.runLimits != nil, isRunning { state.limitsBox = .limits(limits) }
    }
}

extension Namespaces {
    /// The limits for the requests of clients. Most clusters set none, and then need no lookup.
    package func limits(of name: String) -> RunLimits {
        limited.isEmpty ? .standard : self[name]?.runLimits ?? .standard
    }
}
