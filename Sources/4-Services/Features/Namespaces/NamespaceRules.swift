import RaftoralBase
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralWorkflows

/// What a request may ask of a namespace. The node that takes the request checks it, because the least retention is its setting.
struct NamespaceRules {
    /// The name of a namespace.
    private static let nameByteCountMax = 255
    /// The retention that stands for none, 100 years: Temporal's API cannot say that runs stay.
    static let foreverMilliseconds: Int64 = 876_000 * 3_600_000

    let retentionMillisecondsMin: Int64

    /// Nil: the runs stay.
    static func milliseconds(_ retention: Temporal.Duration?) -> Int64? {
        guard let retention else { return 0 }
        guard retention.seconds < foreverMilliseconds / 1_000 else { return nil }
        return max(retention.seconds, -1) * 1_000 + Int64(retention.nanos) / 1_000_000
    }

    func problem(_ request: Temporal.RegisterNamespaceRequest) -> String? {
        Self.problem(name: request.namespace) ?? problem(retention: request.workflowExecutionRetentionPeriod)
            ?? Self.problem(archival: request.historyArchivalState, request.visibilityArchivalState)
            ?? Self.problem(clusters: request.clusters, active: request.activeClusterName)
            ?? problem(data: request.data)
    }

    func problem(_ request: Temporal.UpdateNamespaceRequest, _ present: NamespaceRecord) -> String? {
        switch request.updateInfo?.state ?? .unspecified {
        case .unspecified, .deprecated: break
        case .registered where !present.isDeprecated: break
        case .registered: return "namespace '\(present.name)' is deprecated, which is final: register another one"
        default: return "an update can only deprecate a namespace: delete it with 'raftoral namespace delete'"
        }
        guard request.updateInfo?.data[namespaceGroupKey] == nil else {
            return "an update cannot change \(namespaceGroupKey): move the namespace with 'raftoral group split'"
        }
        let (config, replication) = (request.config ?? .init(), request.replicationConfig ?? .init())
        guard config.badBinaries.isEmpty else {
            return "Raftoral has no bad binaries: reset the workflows of such a build instead"
        }
        guard replication.state == .unspecified || replication.state == .normal else {
            return "Raftoral has no replication between clusters: leave the replication state as it is"
        }
        // Temporal's command line repeats the present retention, which a node with a lower limit may have accepted.
        if let retention = config.workflowExecutionRetentionTtl,
            present.retentionMilliseconds == 0 || Self.milliseconds(retention) != present.retentionMilliseconds,
            let problem = problem(retention: retention)
        {
            return problem
        }
        return Self.problem(archival: config.historyArchivalState, config.visibilityArchivalState)
            ?? Self.problem(clusters: replication.clusters, active: replication.activeClusterName)
            ?? problem(data: request.updateInfo?.data ?? [:])
    }

    private func problem(data: [String: String]) -> String? {
        guard let word = data[namespaceOnMaxAttemptsKey], OnMaxAttempts(rawValue: word) == nil else { return nil }
        return "\(namespaceOnMaxAttemptsKey) is '\(word.prefix(40))': give pause or fail"
    }

    /// Access files write `ROLE:NAMESPACE@Service` between spaces, and comments after `#`.
    private static func problem(name: String) -> String? {
        guard !name.isEmpty else { return "Namespace not set on request." }
        guard name.utf8.count <= nameByteCountMax else {
            return "the name of a namespace may have at most \(nameByteCountMax) bytes"
        }
        let isPlain = name.unicodeScalars.allSatisfy {
            !$0.properties.isWhitespace && $0.properties.generalCategory != .control && $0 != "@" && $0 != "#"
        }
        return isPlain ? nil : "the name of a namespace must not have white space, control characters, '@' or '#'"
    }

    private func problem(retention: Temporal.Duration?) -> String? {
        let least = max(1, retentionMillisecondsMin)
        guard let milliseconds = Self.milliseconds(retention), milliseconds < least else { return nil }
        let shown = least % 1_000 == 0 ? "\(least / 1_000) s" : "\(least) ms"
        return
            "A valid retention period is not set on request. It must be at least \(shown) (--min-retention); 876000h keeps all runs."
    }

    private static func problem(archival history: Temporal.ArchivalState, _ visibility: Temporal.ArchivalState)
        -> String?
    {
        guard history == .unspecified || history == .disabled || history == .enabled else {
            return "history_archival_state is neither ENABLED nor DISABLED"
        }
        return visibility == .unspecified || visibility == .disabled
            ? nil : "Raftoral has no visibility archival: enable history archival, and query its files"
    }

    private static func problem(clusters: [Temporal.ClusterReplicationConfig], active: String) -> String? {
        (clusters.map(\.clusterName) + [active]).first { !$0.isEmpty && $0 != Workflows.clusterName }.map {
            "there is no cluster '\($0.prefix(100))': Raftoral has no replication between clusters, and this one is '\(Workflows.clusterName)'"
        }
    }
}
