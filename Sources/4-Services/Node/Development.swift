import RaftoralBase
import RaftoralCluster
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

extension DevelopmentSettings {
    private static let types: [(name: String, type: Temporal.IndexedValueType)] = [
        ("Text", .text), ("Keyword", .keyword), ("Int", .int), ("Double", .double), ("Bool", .bool),
        ("Datetime", .datetime), ("KeywordList", .keywordList),
    ]

    package static var typeNames: [String] { types.map(\.name) }

    package init(namespaces: [String]) {
        self.init()
        self.namespaces = Set(namespaces).subtracting(["", defaultNamespace]).ordered()
    }

    /// False when there is no such type. It may be spelt as in `typeNames`, or as in the protobuf enum.
    package mutating func addSearchAttribute(_ name: String, type: String) -> Bool {
        let spelling = type.lowercased().filter { $0 != "_" }
        let found = Self.types.first {
            [$0.name.lowercased(), "indexedvaluetype" + $0.name.lowercased()].contains(spelling)
        }
        searchAttributes[name] = found?.type.rawValue
        return found != nil
    }
}

extension Node {
    /// Waits until the node is ready, registers the namespaces and search attributes, and lets clients in.
    package func beginDevelopment() async throws(GRPCStatus) {
        await cluster.wait(until: .max) { [self] in
            cluster.membership.members.count > 1 || unreadyReasons.isEmpty
        }
        guard cluster.node.phase == .running else { throw CommandError.shuttingDown.status }
        guard cluster.membership.members.count <= 1 else {
            throw GRPCStatus(
                .failedPrecondition,
                "\(configuration.dataDirectory) belongs to a cluster of several nodes: start it with 'raftoral serve'")
        }
        let settings = configuration.development ?? DevelopmentSettings()
        // 100 years stand for a retention that never ends.
        let forever = Temporal.Duration(seconds: 36_500 * 86_400)
        for name in settings.namespaces where workflows.engine.namespaces[name] == nil {
            _ = try await call(
                Temporal.RegisterNamespaceRequest(namespace: name, workflowExecutionRetentionPeriod: forever))
        }
        let wanted = settings.searchAttributes.mapValues(Temporal.IndexedValueType.init)
        for namespace in workflows.engine.namespaces.all {
            let missing = wanted.filter { namespace.record.searchAttributes[$0.key] != $0.value }
            guard !missing.isEmpty else { continue }
            _ = try await call(
                Temporal.AddSearchAttributesRequest(searchAttributes: missing, namespace: namespace.name))
        }
        cluster.admitClients()
    }
}
