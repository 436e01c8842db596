import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel

/// When a schedule acts: at all times of its cron strings. Without any, only when it is triggered.
public struct ScheduleSpec: Equatable, Sendable {
    /// Such as `0 6 * * MON`, `@daily` or `@every 90m`. Both the day of the month and the day of the week have to match.
    public var cronStrings: [String]
    /// Such as `Europe/Berlin`.
    public var timeZone: String
    /// Each action is delayed by up to this time.
    public var jitter: Duration
    /// No time before this one counts.
    public var start: Date?
    /// No time after this one counts.
    public var end: Date?

    public init(
        cronStrings: [String] = [], timeZone: String = "UTC", jitter: Duration = .zero, start: Date? = nil,
        end: Date? = nil
    ) {
        (self.cronStrings, self.timeZone, self.jitter, self.start, self.end) = (
            cronStrings, timeZone, jitter, start, end
        )
    }

    public static func cron(_ text: String, timeZone: String = "UTC") -> ScheduleSpec {
        ScheduleSpec(cronStrings: [text], timeZone: timeZone)
    }

    /// In whole seconds, counted from 1970 and moved by `offset`.
    public static func every(_ interval: Duration, offset: Duration = .zero) -> ScheduleSpec {
        .cron("@every \(interval.components.seconds)s/\(offset.components.seconds)s")
    }

    var message: Temporal.ScheduleSpec {
        .init(
            cronString: cronStrings, startTime: start.map { .init($0) }, endTime: end.map { .init($0) },
            jitter: .init(span: jitter), timezoneName: timeZone == "UTC" ? "" : timeZone)
    }
}

/// What becomes of missed times: those of an outage, and those that come while the previous run is open.
public enum ScheduleOverlap: Sendable {
    /// Each gets its run, one after the other. This suits billing.
    case wait
    /// The latest one gets a run. This suits a workflow that brings something up to date.
    case once
    /// None gets a run. This suits a workflow that only polls.
    case skip
    /// The run is cancelled, and the action waits for its end.
    case cancelOther
    /// The run is terminated.
    case terminateOther
    /// It starts at once.
    case allowAll

    var policy: Temporal.ScheduleOverlapPolicy {
        switch self {
        case .skip: .skip
        case .once: .bufferOne
        case .wait: .bufferAll
        case .cancelOther: .cancelOther
        case .terminateOther: .terminateOther
        case .allowAll: .allowAll
        }
    }
}

/// How a schedule acts.
public struct ScheduleOptions: Equatable, Sendable {
    /// Actions that an outage delays by more are dropped. At least 10 s.
    public var catchUpWindow: Duration
    /// The schedule pauses when a run fails or times out. Not with `allowAll`.
    public var pausesOnFailure: Bool
    public var isPaused: Bool
    /// After so many actions the schedule rests. Triggers and backfills do not count.
    public var actionCount: Int?
    /// The ids of the workflows are this text, `-` and their time. Nil: the schedule's id.
    public var workflowID: String?

    public init(
        catchUpWindow: Duration = .seconds(365 * 86_400), pausesOnFailure: Bool = false, isPaused: Bool = false,
        actionCount: Int? = nil, workflowID: String? = nil
    ) {
        self.catchUpWindow = catchUpWindow
        self.pausesOnFailure = pausesOnFailure
        self.isPaused = isPaused
        self.actionCount = actionCount
        self.workflowID = workflowID
    }
}

/// A schedule as a list shows it.
public struct ScheduleSummary: Equatable, Sendable {
    /// A workflow that the schedule has started.
    public struct Action: Equatable, Sendable {
        /// When it was due.
        public var time: Date
        public var workflowID: String
        public var status: WorkflowStatus
    }

    public var id: String
    public var workflowType: String
    public var isPaused: Bool
    /// Why it was paused or unpaused.
    public var notes: String
    /// The oldest first.
    public var recentActions: [Action]
    /// Of a paused schedule: if it were unpaused now.
    public var nextTimes: [Date]

    init(_ id: String, _ info: Temporal.ScheduleListInfo) {
        (self.id, workflowType, isPaused, notes) = (id, info.workflowType?.name ?? "", info.paused, info.notes)
        nextTimes = info.futureActionTimes.map(\.date)
        recentActions = info.recentActions.map {
            Action(
                time: ($0.scheduleTime ?? .init()).date, workflowID: $0.startWorkflowResult?.workflowID ?? "",
                status: $0.startWorkflowStatus.workflowStatus)
        }
    }
}

/// A schedule with its last 10 and its next 10 actions, and what has become of all of them.
public struct ScheduleDescription: Equatable, Sendable {
    public var summary: ScheduleSummary
    public var startedCount: Int
    /// Those that wait for a run to end.
    public var waitingCount: Int
    /// By the overlap policy, or because their workflow id was taken.
    public var skippedCount: Int
    /// Those that were later than the catch-up window.
    public var missedCount: Int
    /// Those that could not wait or start.
    public var droppedCount: Int

    init(_ id: String, _ answer: Temporal.DescribeScheduleResponse) {
        let (schedule, info) = (answer.schedule ?? .init(), answer.info ?? .init())
        summary = ScheduleSummary(
            id,
            .init(
                workflowType: schedule.action?.startWorkflow?.workflowType, notes: schedule.state?.notes ?? "",
                paused: schedule.state?.paused ?? false, recentActions: info.recentActions,
                futureActionTimes: info.futureActionTimes))
        (startedCount, waitingCount) = (Int(info.actionCount), Int(info.bufferSize))
        (skippedCount, missedCount) = (Int(info.overlapSkipped), Int(info.missedCatchupWindow))
        droppedCount = Int(info.bufferDropped)
    }
}

extension Temporal.Timestamp {
    /// From 1970 to the year 9999.
    init(_ date: Date) {
        let seconds = date.timeIntervalSince1970
        self.init(milliseconds: Int64(seconds > 0 ? min(seconds, 253_402_300_799) * 1_000 : 0))
    }

    fileprivate var date: Date { Date(timeIntervalSince1970: Double(seconds) + Double(nanos) / 1e9) }
}

extension Temporal.Duration {
    init(span: Swift.Duration) {
        self.init(seconds: span.components.seconds, nanos: Int32(span.components.attoseconds / 1_000_000_000))
    }
}
