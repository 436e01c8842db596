import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflow

/// What a node for development has beyond other nodes.
package struct DevelopmentSettings: Sendable {
    /// Further names of the one namespace.
    package var namespaces: [String] = []
    /// Registered before the first client is served.
    var searchAttributes: [String: Temporal.IndexedValueType] = [:]

    private static let types: [(name: String, type: Temporal.IndexedValueType)] = [
        ("Text", .text), ("Keyword", .keyword), ("Int", .int), ("Double", .double), ("Bool", .bool),
        ("Datetime", .datetime), ("KeywordList", .keywordList),
    ]

    package static var typeNames: [String] { types.map(\.name) }

    package init(namespaces: [String]) {
        self.namespaces = Set(namespaces).subtracting(["", TemporalService.namespace]).ordered()
    }

    /// False when there is no such type. It may be spelt as in `typeNames`, or as in the protobuf enum.
    package mutating func addSearchAttribute(_ name: String, type: String) -> Bool {
        let spelling = type.lowercased().filter { $0 != "_" }
        let found = Self.types.first {
            [$0.name.lowercased(), "indexedvaluetype" + $0.name.lowercased()].contains(spelling)
        }
        searchAttributes[name] = found?.type
        return found != nil
    }
}

extension Node {
    /// Waits until the node is ready, registers the search attributes, and lets clients in.
    package func beginDevelopment() async throws(GRPCStatus) {
        await wait(until: .max) { [unowned self] in
            membership.state.members.count > 1
                || readiness.isReady && membership.state.protocolLevel >= configuration.protocolLevel
        }
        guard phase == .running else { throw CommandError.shuttingDown.status }
        guard membership.state.members.count <= 1 else {
            throw GRPCStatus(
                .failedPrecondition,
                "\(configuration.dataDirectory) belongs to a cluster of several nodes: start it with 'raftoral serve'")
        }
        let known = groups[.firstWorkflows]?.executions?.searchAttributes ?? [:]
        let wanted = configuration.development?.searchAttributes ?? [:]
        let request = Temporal.AddSearchAttributesRequest(searchAttributes: wanted.filter { known[$0.key] != $0.value })
        if !request.searchAttributes.isEmpty {
            let _: Temporal.AddSearchAttributesResponse = try await local { group, call in
                TemporalOperatorService(service: TemporalService(node: self, group: group))
                    .addSearchAttributes(call, request)
            }
        }
        gate.isOpen = true
    }
}

extension TemporalService {
    /// Further names of the one namespace.
    var namespaceAliases: [String] { node.configuration.development?.namespaces ?? [] }

    /// Applying knows no aliases. A command without a namespace means that of its workflow.
    func clearNamespaceAliases(in commands: inout [Temporal.Command]) {
        let aliases = namespaceAliases
        guard !aliases.isEmpty else { return }
        for index in commands.indices {
            switch commands[index].attributes {
            case .startChildWorkflowExecutionCommandAttributes(var child)? where aliases.contains(child.namespace):
                child.namespace = ""
                commands[index].attributes = .startChildWorkflowExecutionCommandAttributes(child)
            case .signalExternalWorkflowExecutionCommandAttributes(var signal)? where aliases.contains(signal.namespace):
                signal.namespace = ""
                commands[index].attributes = .signalExternalWorkflowExecutionCommandAttributes(signal)
            case .requestCancelExternalWorkflowExecutionCommandAttributes(var cancel)?
            where aliases.contains(cancel.namespace):
                cancel.namespace = ""
                commands[index].attributes = .requestCancelExternalWorkflowExecutionCommandAttributes(cancel)
            default: continue
            }
        }
    }
}
