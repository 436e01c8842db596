import FoundationEssentials
import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages

/// What a run waits for, as `raftoral workflow describe` shows it.
public struct WorkflowWait: Equatable, Sendable {
    public typealias Reason = RaftoralCoreMessages.WaitReason

    public let reason: Reason
    /// The run needs attention, and `raftoral status` reports it.
    public let isStuck: Bool
    /// For people, such as `signal approval`.
    public let summary: String
    /// What to do about a run that is stuck.
    public let remedy: String
    /// Nil: it is not known.
    public let since: Date?
    /// When the timer fires, or the next attempt begins. Nil: there is no such time.
    public let until: Date?

    fileprivate init(_ wait: RunWait) {
        func date(_ milliseconds: Int64) -> Date? {
            milliseconds == 0 ? nil : Date(timeIntervalSince1970: Double(milliseconds) / 1_000)
        }
        reason = wait.reason
        isStuck = wait.isStuck
        summary = wait.summary
        remedy = wait.remedy
        since = date(wait.sinceMilliseconds)
        until = date(wait.untilMilliseconds)
    }
}

extension WorkflowClient {
    /// Why the runs of a list wait. Those that have ended are left out. The answer may be a moment old.
    public func waits(of runs: [WorkflowSummary]) async throws(WorkflowCallError) -> [RunID: WorkflowWait] {
        var waits: [RunID: WorkflowWait] = [:]
        // As many as one call takes.
        let count = 1_000
        for start in stride(from: 0, to: runs.count, by: count) {
            let ids = runs[start...].prefix(count).map(\.runID.description)
            let request = GetWaitsRequest(namespace: namespaceName, runIDs: ids, wantsWholeMessages: runs.count == 1)
            for wait in try await send(request, kind: .read).waits {
                if let run = RunID(wait.runID) { waits[run] = WorkflowWait(wait) }
            }
        }
        return waits
    }
}

extension WorkflowHandle {
    /// Why the run waits; nil once it has ended. The answer may be a moment old.
    public var currentWait: WorkflowWait? {
        get async throws(WorkflowCallError) {
            let run = try await currentRun()
            return run.status.isEnded ? nil : try await client.waits(of: [run])[run.runID]
        }
    }

    /// This run, or the newest one after it has continued as new.
    func currentRun() async throws(WorkflowCallError) -> WorkflowSummary {
        let named = try await firstPage(of: runID).summary
        return named.isContinued ? try await firstPage(of: nil).summary : named
    }
}
