import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var stall: Stall { Stall(run: self) } }

/// A durable function stalls when its workflow task fails. The next task is transient, and has no deadline while it waits, so the
/// run costs the log nothing. Any hand-out gets that task: the leader decides when, and for which worker (`StalledTasks`).
///
/// A stall is part of the run's `Trouble`, and ends with it. It also ends when a task times out or is spoilt by arriving events,
/// because the code may work by then, and need more time or protection.
package struct Stall {
    let run: Execution

    /// New events bring the retry of a stalled run forward, to at most this long after its last one.
    private static let pauseMillisecondsMax: Int64 = 5_000

    /// Nil unless the run has stalled.
    package var trouble: Trouble? { isOn ? run.trouble.current : nil }
    package var isOn: Bool { run.trouble.hasStalled }

    /// Whether a failure of the task that is out stalls the run. The history of a run of format 1 does not show that it is a
    /// function's.
    package func followsFailure(_ rules: Rules) -> Bool {
        rules.pacesStalls && (run.sdk.isOfFunction || run.workflowTask.pending?.isAtSdk == true)
    }

    /// The history gets the failure that follows new events, if it is another one than before.
    func isNews(_ new: Trouble) -> Bool {
        trouble.map { $0.retryCount == 0 && !$0.message.isExactly(new.bounded.message) } ?? false
    }

    /// The end of the pause before a retry for new events, or 0. The pause grows with the stall, so that a stream of signals keeps
    /// no worker busy.
    func endOfPause(_ change: borrowing Change) -> Int64 {
        guard let trouble, trouble.retryCount == 0 else { return 0 }
        let age = max(0, trouble.triedMilliseconds - trouble.sinceMilliseconds)
        let end = trouble.triedMilliseconds.saturatingSum(min(age / 4, Self.pauseMillisecondsMax))
        guard end > change.now else { return 0 }
        if case .workflowExecutionCancelRequestedEventAttributes? = run.history.event(run.history.count)?.attributes {
            return 0
        }
        return end
    }
}
