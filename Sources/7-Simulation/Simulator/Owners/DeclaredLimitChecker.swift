import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralRuntime

/// Checks the limits that errands declare in their code, until a disaster: after that, the runs may exceed them.
final class DeclaredLimitChecker {
    private unowned let owners: OwnerChecker
    /// Nil while the limits are not checked.
    private var runs: LimitChecker?
    /// The attempts in the step queue whose bodies have begun, and not ended.
    private var open: [RaftoralRuntime.StepAttempt] = []

    init(_ owners: OwnerChecker) { self.owners = owners }

    func begin() {
        runs = LimitChecker(owners.nodes)
        runs?.limits[.runs(type: Errand.Limited.workflowType)] = Errand.Limited.runLimit.count
    }

    func end() { runs = nil }

    func observe(_ engine: ExecutionMachine, at index: LogIndex) {
        runs?.observe(engine.cache.runs.filter { $0.changedIndex == index }, index: index)
    }

    /// A former owner may act beyond a limit, so only the attempts of present ones count.
    func note(_ attempt: RaftoralRuntime.StepAttempt, isOpen: Bool) {
        open.removeAll {
            !owners.isCurrent($0)
                || $0.keys == attempt.keys && $0.position == attempt.position && $0.epoch == attempt.epoch
        }
        guard isOpen, runs != nil, owners.isCurrent(attempt) else { return }
        open.append(attempt)
        guard let limit = Errand.queue.limit, open.count > limit else { return }
        owners.nodes.fail(
            LimitChecker.rule, "a step queue has a limit of \(limit), and runs steps of \(open.map(\.run))")
    }
}
