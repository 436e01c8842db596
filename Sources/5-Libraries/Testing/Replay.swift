import Raftoral
import RaftoralReactor

/// The code does not take the way that the history has recorded.
public struct ReplayDiverged: Error, CustomStringConvertible {
    public var workflowID: String
    public var reason: String
    public var description: String { "\(workflowID): \(reason)" }
}

/// Replays a history with today's code; throws `ReplayDiverged` when the run could not continue with it. Bodies of steps are not called.
///
/// - Parameters:
///   - file: as `raftoral workflow describe ID --output json` writes it.
///   - store: has the run's large values.
public func replay(_ file: String, with workflows: any Workflow..., store: (any PayloadStore)? = nil) async throws {
    let bytes = try FileDisk().contents(of: file, byteCountMax: 256 << 20)
    let history = try WorkflowHistory(json: bytes)
    let reason = try await withLoopThread(name: "replay") { loop in
        try await history.divergence(on: loop) { registry in
            registry.store = store
            for workflow in workflows { registry.register(workflow) }
        }
    }
    if let reason { throw ReplayDiverged(workflowID: history.workflowID, reason: reason) }
}
