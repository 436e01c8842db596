import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// Counts what runs under a limit in all groups, after each entry. It goes by the states of the runs, and not by slots or grants.
final class LimitChecker {
    static let rule = "a limit is never exceeded"

    enum Subject: Hashable {
        case runs(type: String)
        case activities(queue: String)
        case quota(namespace: String)
    }

    private unowned let checker: InvariantChecker
    /// A workload enters a limit when the cluster has acknowledged it, and before it starts anything under it.
    var limits: [Subject: Int] = [:]
    /// By workflow id.
    private var uses: [Subject: [String: (count: Int, parent: String?)]] = [:]

    init(_ checker: InvariantChecker) { self.checker = checker }

    /// - Parameter changed: in the order of their beginnings, so a successor replaces the run before it.
    func observe(_ changed: [Execution], index: LogIndex) {
        var raised: [Subject] = []
        for run in changed where run.isRunning || run.state.closedIndex == index {
            let request = run.request
            // A Swift run asks for no slot during its delay, or while it is paused.
            let isWaiting = run.waitsForLimit || run.awaitsParent || run.function?.isDue == false
            // The workloads with limits keep the activities of a run in its own queue.
            let counts: [(Subject, Int)] = [
                (.runs(type: request.workflowType.name), isWaiting ? 0 : 1),
                (.activities(queue: request.taskQueue.name), run.activities.open.count(where: \.isStarted)),
                (.quota(namespace: run.namespaceName), 1),
            ]
            for (subject, count) in counts where limits[subject] != nil {
                let isUsing = run.isRunning && count > 0
                uses[subject, default: [:]][request.workflowID] =
                    isUsing ? (count, run.state.parent?.execution.workflowID) : nil
                if isUsing { raised.append(subject) }
            }
        }
        for subject in raised { check(subject) }
    }

    func forgetRuns() { uses = [:] }

    private func check(_ subject: Subject) {
        guard var users = uses[subject], let limit = limits[subject] else { return }
        // A parent may have lent its slot to one of its children.
        if case .runs = subject { for parent in users.values.compactMap(\.parent) { users[parent] = nil } }
        guard users.values.reduce(0, { $0 + $1.count }) > limit else { return }
        checker.fail(Self.rule, "\(subject) has a limit of \(limit), and is used by \(users.keys.sorted())")
    }
}
