import Raftoral
import RaftoralBase
import RaftoralTesting

/// Where the workflows of a test execute.
enum Host: CaseIterable {
    case node
    case worker

    /// Runs `body` with a client that has the registry's codec and store, and with the node.
    func with(
        _ workflows: any Workflow..., codec: (any PayloadCodec)? = nil, store: (any PayloadStore)? = nil,
        body: (any WorkflowClient, RunningNode) async throws -> Void
    ) async throws {
        var registry = WorkflowRegistry()
        registry.codec = codec
        registry.store = store
        for workflow in workflows { registry.register(workflow) }
        try await withTestCluster(registering: { if self == .node { $0 = registry } }, allowsPauses: true) { node, _ in
            guard self == .worker else { return try await body(node, node) }
            try await WorkflowWorker(WorkerConfiguration(peers: [node.address]), registry: registry, log: .silent)
                .serve { try await body($0, node) }
        }
    }
}

/// A test opens it, and steps wait for that.
final class Gate: Sendable {
    private let openings = Notes<Void>()

    var isOpen: Bool { !openings.all.isEmpty }
    func open() { openings.add(()) }
    func pass() async throws { try await eventually { isOpen } }
}

func eventually(_ condition: () async throws -> Bool) async throws {
    let end = ContinuousClock.now + .seconds(120)
    while try await !condition() {
        guard ContinuousClock.now < end else { throw WorkflowFailure("the condition never holds") }
        try await Task.sleep(for: .milliseconds(5))
    }
}

struct Inverter: PayloadCodec {
    func encode(_ payload: Payload) -> Payload { Payload(encoding: "binary/inverted", data: invert(payload.data)) }
    func decode(_ payload: Payload) -> Payload { Payload(data: invert(payload.data)) }

    /// Only its beginning, because a debug build would take seconds for a large value.
    private func invert(_ data: [UInt8]) -> [UInt8] { data.prefix(64).map { ~$0 } + data.dropFirst(64) }
}
