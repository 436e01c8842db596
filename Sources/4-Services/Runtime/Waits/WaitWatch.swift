import RaftoralBase
import RaftoralModel

/// Reports a run that waits for what may never come: for something outside of it, or for code that can take its signals.
struct WaitWatch {
    /// How long the code of a Swift run may await anything but its context, before the run counts as stuck.
    static let outsideWaitSecondsMax: UInt64 = 60
    static let outsideWaitText =
        "the code awaits something that is not its context's, such as Task.sleep, an actor or I/O. Use context.sleep, "
        + "and move all else into a step"

    /// The names of the waits that have only signals which do not fit.
    var unfitNames: [String] = []
    /// An earlier execution in this epoch may have left a report.
    var mayHaveReported = false
    fileprivate var timer: (any ScheduledTimer)?
    fileprivate var isOutsideTooLong = false
    fileprivate var reported: String?

    /// A task runs, or the execution is over.
    mutating func reset() {
        timer.take()?.cancel()
        isOutsideTooLong = false
    }
}

extension RunExecution {
    /// Whether the code awaits only what is no part of the run. Precondition: its tasks are at rest.
    var waitsOutside: Bool {
        isRunning && !hasWaits && openBodyCount == 0 && earlyOutcome == nil && calls.gate?.isWaiting != true
    }

    /// Precondition: the tasks are at rest.
    func watchWaits() {
        guard isRunning, !isCheck else { return }
        if watch.timer == nil, waitsOutside {
            runtime.probe?.didWaitOutside(self)
            watch.timer = runtime.clock.schedule(after: .seconds(WaitWatch.outsideWaitSecondsMax)) { [weak self] in
                self?.watch.isOutsideTooLong = true
                self?.watchWaits()
            }
        }
        // A replay passes through states that are over.
        let isLive = calls.gate == nil
        let text = watch.isOutsideTooLong ? WaitWatch.outsideWaitText : isLive ? unfitText : nil
        guard text != watch.reported || isLive && watch.mayHaveReported else { return }
        watch.reported = text
        watch.mayHaveReported = false
        report(text.map { RunTrouble(message: $0) }, at: RunTrouble.noPosition)
    }

    private var unfitText: String? {
        guard let name = watch.unfitNames.first, let last = messageWaits.unfitSignals(name).map(\.position).max() else {
            return nil
        }
        let words = [run.workflowID, name].map { "'" + $0.replacing("'", with: #"'\''"#) + "'" }
        return "a signal waits for code that can take it: deploy that, or run `raftoral workflow discard "
            + "\(words.joined(separator: " ")) --through \(last)`"
    }
}
