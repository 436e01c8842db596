import Logging
import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralMessages
import RaftoralTransport
import RaftoralWorkflow

/// The node's place in the loop's turn: before that of everything that flushes what it writes. Keeps the node alive
/// until it has ended.
final class NodeTurns {
    var node: Node?
    private(set) var request: (any TurnRequest)?

    init(_ turns: any Turns) {
        request = turns.register { [unowned self] in node?.turn() }
    }

    func end() {
        request?.unregister()
        request = nil
        node = nil
    }

    deinit { request?.unregister() }
}

extension Node {
    /// Starts a node: resumes what the data directory holds, or bootstraps, or joins. Call it on the loop.
    ///
    /// Returns once the node serves; after a bootstrap it leads its cluster, after a join it has heard of the leader
    /// unless that takes too long.
    public static func start(
        _ configuration: NodeConfiguration, environment: Environment, registry: WorkflowRegistry, logger: Logger,
        report: @escaping (StartEvent) -> Void = { _ in }
    ) async throws(NodeError) -> Node {
        do { try configuration.limits.validate() } catch { throw .invalidLimits(error) }
        let starter = try NodeStarter(
            configuration, environment: environment, registry: registry, logger: logger, report: report)
        do {
            return try await starter.start()
        } catch {
            starter.abandon()
            throw error
        }
    }
}
