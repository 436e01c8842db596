import Raftoral
import RaftoralBase

/// Fails a test whose workflow code differs in a replay, or whose step pauses.
final class ReplayVerdict: Sendable {
    /// For the replays that are under way when the test ends.
    private static let patience = Duration.seconds(30)

    private let node: RunningNode
    private let lock = Lock()
    // Guarded by the lock.
    nonisolated(unsafe) private var mistake: (any Error)?
    nonisolated(unsafe) private var shutdown: Task<Void, Never>?

    init(of node: RunningNode) { self.node = node }

    /// Runs the test, and shuts the node down. A mistake counts before the test's own error, which it may have caused.
    func judge<Output>(allowsPauses: Bool, _ test: () async throws -> Output) async -> Result<Output, any Error> {
        let outcome: Result<Output, any Error>
        do {
            try await node.call { node in
                node.workflows.probeReplays { self.fail(ReplayDiverged(workflowID: $0, reason: $1)) }
                if !allowsPauses {
                    node.workflows.watchPauses { self.fail(StepPaused(workflowID: $0, step: $1, failure: $2)) }
                }
            }
            outcome = .success(try await test())
        } catch { outcome = .failure(error) }
        // It throws once the node is shut down.
        let unfinished = try? await finishReplays()
        await shutDown().value
        if let mistake = lock.withLock({ mistake }) { return .failure(mistake) }
        guard let unfinished, case .success = outcome else { return outcome }
        let reason =
            "its replay has not ended within \(Self.patience): the code may wait for something that only the first "
            + "execution gets. Move that into a step"
        return .failure(ReplayDiverged(workflowID: unfinished, reason: reason))
    }

    /// Returns the id of a workflow whose replay has not ended in time.
    private func finishReplays() async throws -> String? {
        try await node.call { node in
            if let probe = node.workflows.replayProbe { probe.replayAll() }
        }
        let end = ContinuousClock.now + Self.patience
        while let unfinished = try await node.call({ $0.workflows.replayProbe?.replayingWorkflowID }) {
            guard ContinuousClock.now < end else { return unfinished }
            try await Task.sleep(for: .milliseconds(1))
        }
        return nil
    }

    /// The end of the node also ends the test's wait for a result.
    private func fail(_ found: any Error) {
        lock.withLock { mistake = mistake ?? found }
        shutDown()
    }

    @discardableResult
    private func shutDown() -> Task<Void, Never> {
        lock.withLock {
            let task = shutdown ?? Task.detached { [node] in await node.shutdown(grace: .zero) }
            shutdown = task
            return task
        }
    }
}
