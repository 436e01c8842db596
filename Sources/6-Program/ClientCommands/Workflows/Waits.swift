import RaftoralMessages

/// Why the runs of a list wait.
struct Waits {
    /// By the cluster's time, if a run waits.
    let nowMilliseconds: Int64
    fileprivate let byRun: [String: RunWait]

    subscript(run: WorkflowSummary) -> RunWait? { byRun[run.runID.description] }

    subscript(runID: String) -> RunWait? { byRun[runID] }

    /// Raftoral's own API has a paused run as a running one, and a continued run as a completed one.
    func status(of run: WorkflowSummary) -> String {
        self[run]?.reason == .workflowPaused ? "paused" : run.isContinued ? "continuedAsNew" : "\(run.status)"
    }

    func text(of wait: RunWait) -> String {
        if wait.isStuck { return "▲ stuck: \(wait.summary)" }
        if let cause = wait.stuckChildren.first { return "\(cause.name), ▲ stuck: \(cause.summary)" }
        let time = wait.untilMilliseconds > 0 ? " (\(age(nowMilliseconds, wait.untilMilliseconds)) left)" : ""
        return wait.summary + time
    }
}

extension StuckChild {
    fileprivate var name: String { title + (key.isEmpty ? "" : " (through \(key))") }
}

extension Waits {
    /// For the description of one run. What helps a stuck dependency comes first.
    func lines(of wait: RunWait, in namespace: String) -> [String] {
        func advice(_ remedy: String) -> [String] { remedy.isEmpty ? [] : ["  → \(remedy)"] }
        guard let cause = wait.stuckChildren.first else {
            return [wait.isStuck ? "stuck: \(wait.summary)" : "waits for \(text(of: wait))"] + advice(wait.remedy)
        }
        let own = wait.isStuck ? ["stuck: \(wait.summary)"] + advice(wait.remedy) : ["waits for \(wait.summary)"]
        let command = shellCommand("workflow describe" + typedConnectionFlags(), in: namespace, about: cause.workflowID)
        let last = [cause.remedy, command, wait.isStuck ? "" : wait.remedy]
        return own + ["depends on \(cause.name), ▲ stuck: \(cause.summary)"] + last.flatMap(advice)
    }
}

struct WaitView: Encodable {
    var reason, summary, remedy, taskQueue: String
    var isStuck: Bool
    var sinceMilliseconds, untilMilliseconds: Int64
    var stuckChild: String?

    var lines: [String] {
        [isStuck ? "stuck: \(summary)" : "waits for \(summary)"] + (remedy.isEmpty ? [] : ["  → \(remedy)"])
    }

    init(_ wait: RunWait) {
        (reason, summary, remedy, taskQueue) = (wait.reason.name, wait.summary, wait.remedy, wait.taskQueue)
        (isStuck, stuckChild) = (wait.isStuck, wait.stuckChildren.first?.workflowID)
        (sinceMilliseconds, untilMilliseconds) = (wait.sinceMilliseconds, wait.untilMilliseconds)
    }
}

extension ClusterClient {
    /// None if the node cannot tell now, or the caller's role is for another service.
    func waits(of runs: [WorkflowSummary], in namespace: String, isWhole: Bool = false) async -> Waits {
        let ids = runs.filter { !$0.status.isEnded }.map(\.runID.description)
        return await waits(ofRuns: ids, in: namespace, isWhole: isWhole)
    }

    /// Why runs have failed, by their short ids. The result is empty in the same cases as that of `waits`.
    func failures(of runs: [WorkflowSummary], in namespace: String) async -> [String: RunFailure] {
        let ids = runs.filter { $0.status.isEnded && $0.status != .completed }.map(\.runID.description)
        let answer = ids.isEmpty ? nil : try? await call(GetFailuresRequest(namespace: namespace, runIDs: ids))
        return Dictionary((answer?.failures ?? []).map { ($0.runID, $0) }) { first, _ in first }
    }

    func waits(ofRuns ids: [String], in namespace: String, isWhole: Bool = false) async -> Waits {
        let request = GetWaitsRequest(namespace: namespace, runIDs: ids, wantsWholeMessages: isWhole)
        let answer = ids.isEmpty ? nil : try? await call(request)
        return Waits(
            nowMilliseconds: answer?.nowMilliseconds ?? environment.clock.wallMilliseconds,
            byRun: Dictionary((answer?.waits ?? []).map { ($0.runID, $0) }) { first, _ in first })
    }
}
