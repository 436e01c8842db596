import RaftoralAuditor
import RaftoralEngine
import RaftoralTemporalMessages

/// The workflow that simulated workers run: activities, one of them with a single attempt, a timer and signals to wait for, and
/// one more activity.
///
/// What it does next follows from the events of its history alone. Each piece of news becomes a marker, so that a worker that
/// misses an event, or sees two in another order, gives other commands.
struct WorkerWorkflow {
    struct Input: Equatable {
        var partCount: Int64
        var waitMilliseconds: Int64
        /// So many signals have to come before the end.
        var signalCount: Int64
        /// Of an attempt of an activity.
        var timeoutMilliseconds: Int64

        var numbers: [Int64] { [partCount, waitMilliseconds, signalCount, timeoutMilliseconds] }
    }

    static let type = "worker_sample"
    static let taskQueue = "worker-samples"
    /// The activity with a single attempt.
    static let single = "single"
    private static let timer = "wait"
    private static let last = "last"

    /// The id of the newest event.
    private(set) var eventCount: Int64 = 0
    private(set) var outcomes: [String: String] = [:]
    private var input: Input?
    /// Activities and timers that commands have asked for.
    private var requested: Set<String> = []
    /// Activities by the ids of the events that scheduled them.
    private var activities: [Int64: String] = [:]
    private var signals: [String] = []
    private var hasWaited = false
    /// Without markers yet.
    private var news: [String] = []

    // MARK: - Events

    mutating func apply(_ event: Temporal.HistoryEvent) {
        eventCount = event.eventID
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let start): input = Input(Temporal.text(of: start.input))
        case .activityTaskScheduledEventAttributes(let activity):
            requested.insert(activity.activityID)
            activities[event.eventID] = activity.activityID
        case .activityTaskCompletedEventAttributes(let end):
            finish(end.scheduledEventID, Temporal.text(of: end.result))
        case .activityTaskFailedEventAttributes(let end): finish(end.scheduledEventID, Self.failed)
        case .activityTaskTimedOutEventAttributes(let end): finish(end.scheduledEventID, Self.timedOut)
        case .timerStartedEventAttributes(let timer): requested.insert(timer.timerID)
        case .timerFiredEventAttributes(let timer):
            hasWaited = true
            news.append("\(timer.timerID) is over")
        case .workflowExecutionSignaledEventAttributes(let signal):
            signals.append(Temporal.text(of: signal.input))
            news.append("signal \(Temporal.text(of: signal.input))")
        case .markerRecordedEventAttributes(let marker): if news.first == marker.markerName { news.removeFirst() }
        default: break
        }
    }

    static let failed = "failed"
    static let timedOut = "timed out"

    private mutating func finish(_ scheduledEventID: Int64, _ outcome: String) {
        guard let activity = activities[scheduledEventID] else { return }
        outcomes[activity] = outcome
        news.append("\(activity): \(outcome)")
    }

    // MARK: - Commands

    private func firstActivities(_ input: Input) -> [String] {
        (0..<input.partCount).map { "part \($0)" } + [Self.single]
    }

    /// What follows from the events so far.
    var commands: [Temporal.Command.Attributes] {
        guard let input else { return [] }
        var commands = news.map { Temporal.Command.Attributes.recordMarkerCommandAttributes(.init(markerName: $0)) }
        let first = firstActivities(input)
        if !requested.contains(Self.timer) {
            commands.append(
                .startTimerCommandAttributes(
                    .init(timerID: Self.timer, startToFireTimeout: .init(milliseconds: input.waitMilliseconds))))
            commands += first.map { activity($0, input) }
        } else if outcomes[Self.last] != nil {
            commands.append(
                .completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: result(input)))))
        } else if !requested.contains(Self.last), hasWaited, Int64(signals.count) >= input.signalCount,
            first.allSatisfy({ outcomes[$0] != nil })
        {
            commands.append(activity(Self.last, input))
        }
        return commands
    }

    private func activity(_ id: String, _ input: Input) -> Temporal.Command.Attributes {
        .scheduleActivityTaskCommandAttributes(
            .init(
                activityID: id, activityType: .init(name: "work"),
                taskQueue: .init(name: Self.taskQueue, kind: .normal),
                startToCloseTimeout: .init(milliseconds: input.timeoutMilliseconds),
                retryPolicy: .init(
                    initialInterval: .init(milliseconds: 200), maximumInterval: .init(milliseconds: 2_000),
                    maximumAttempts: id == Self.single ? 1 : 0),
                requestEagerExecution: input.partCount % 2 == 0))
    }

    private func result(_ input: Input) -> String {
        let activities = (firstActivities(input) + [Self.last]).map { "\($0): \(outcomes[$0] ?? "")" }
        return (activities + ["signals: " + signals.joined(separator: " ")]).joined(separator: ", ")
    }
}

extension WorkerWorkflow.Input {
    init?(_ text: String) {
        let numbers = text.split(separator: " ").compactMap { Int64($0) }
        guard numbers.count == 4 else { return nil }
        self.init(
            partCount: numbers[0], waitMilliseconds: numbers[1], signalCount: numbers[2],
            timeoutMilliseconds: numbers[3])
    }

    var text: String { numbers.map(String.init).joined(separator: " ") }
}
