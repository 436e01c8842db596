import RaftoralBase
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralProtobuf

/// The timer of a sleep, or the timeout of a wait for a message. Its times count from 1970.
struct RecordedTimer: Sendable {
    let position: UInt32
    let begunMilliseconds: Int64
    let endMilliseconds: Int64

    /// Nil: the event starts no timer of a Swift run.
    fileprivate init?(_ event: NumberedFields) {
        guard let timer = event.parts(EventField.timerStartedEventAttributes).last else { return nil }
        // The first number in the id of such a timer is the position of its wait.
        let digits = timer.text(TimerField.timerID).drop { !$0.isNumber }.prefix { $0.isNumber }
        guard let position = UInt32(digits),
            let time = try? Temporal.Timestamp(decoding: Array(event.bytes(EventField.eventTime))),
            let duration = try? Temporal.Duration(decoding: Array(timer.bytes(TimerField.startToFireTimeout)))
        else { return nil }
        self.position = position
        begunMilliseconds = time.milliseconds
        endMilliseconds = time.milliseconds.saturatingSum(duration.milliseconds)
    }
}

extension WorkflowClient {
    /// What `WorkflowHistory.timers` needs to judge the run's open waits. Nil: the run is gone.
    func timers(of history: WorkflowHistory) async throws(WorkflowCallError) -> [UInt32: RecordedTimer]? {
        guard history.description.checkpoints.contains(where: \.needsTimers) else { return [:] }
        var timers: [UInt32: RecordedTimer] = [:]
        var token: [UInt8] = []
        repeat {
            let run = history.description.summary.runUUID
            guard let page = try await events(of: history.workflowID, run: run, after: token) else { return nil }
            for timer in page.events.compactMap({ RecordedTimer($0) }) { timers[timer.position] = timer }
            token = page.token
        } while !token.isEmpty
        return timers
    }
}

extension CheckpointSummary {
    /// The wait is open, and its record does not tell its whole length: it is for a message, or its id says that it continues another.
    fileprivate var needsTimers: Bool {
        guard isPending, let kind = HistoryEventKind.allCases.first(where: { $0.description == kind }) else {
            return false
        }
        return kind.isMessage || kind == .timer && !id.isEmpty
    }
}
