import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// What overlap policies make of a schedule's actions. An action is known by its nominal time, in Unix seconds.
package struct ScheduleModel {
    /// What a description shows once the schedule has nothing left to do.
    package struct Summary: Equatable {
        package fileprivate(set) var started: [Int64] = []
        package fileprivate(set) var statuses: [Temporal.WorkflowExecutionStatus] = []
        fileprivate var actionCount: Int64 = 0
        fileprivate var skippedCount: Int64 = 0
        fileprivate var waitingCount: Int64 = 0
        package var isPaused = false
    }

    package var summary = Summary()
    package private(set) var running: Int64?
    package private(set) var isCancelling = false
    /// The policy of the actions that wait. The manual does not say how several policies share the buffer.
    package private(set) var waitingPolicy: Temporal.ScheduleOverlapPolicy?
    private var waiting: [Int64] = [] { didSet { summary.waitingCount = Int64(waiting.count) } }
    /// For each action that must not overlap: the last one that had completed before it, whose result it gets.
    package private(set) var predecessors: [Int64: Int64] = [:]
    private var lastCompleted: Int64?
    private let pausesOnFailure: Bool

    package init(pausesOnFailure: Bool) { self.pausesOnFailure = pausesOnFailure }

    package mutating func trigger(_ time: Int64, _ policy: Temporal.ScheduleOverlapPolicy) {
        guard policy != .allowAll else { return start(time) }
        if running != nil, policy == .skip || policy == .bufferOne && !waiting.isEmpty {
            summary.skippedCount += 1
            return
        }
        if policy == .cancelOther {
            summary.skippedCount += Int64(waiting.count)
            waiting = []
            isCancelling = true
        }
        waiting.append(time)
        waitingPolicy = policy
        if running == nil || policy == .terminateOther { endRun(as: .terminated) }
    }

    package mutating func endRun(as status: Temporal.WorkflowExecutionStatus) {
        if let index = running.flatMap(summary.started.firstIndex) { summary.statuses[index] = status }
        if status == .failed, pausesOnFailure { summary.isPaused = true }
        if status == .completed { lastCompleted = running }
        isCancelling = false
        running = waiting.isEmpty ? nil : waiting.removeFirst()
        if waiting.isEmpty { waitingPolicy = nil }
        guard let running else { return }
        predecessors[running] = lastCompleted
        start(running)
    }

    private mutating func start(_ time: Int64) {
        summary.started.append(time)
        summary.statuses.append(.running)
        summary.actionCount += 1
    }

    package static func summary(of description: Temporal.DescribeScheduleResponse) -> Summary {
        let info = description.info ?? .init()
        return Summary(
            started: info.recentActions.map { $0.scheduleTime?.seconds ?? 0 },
            statuses: info.recentActions.map(\.startWorkflowStatus), actionCount: info.actionCount,
            skippedCount: info.overlapSkipped, waitingCount: info.bufferSize,
            isPaused: description.schedule?.state?.paused == true)
    }

    /// A schedule that may overlap acts on each second after its creation, never early, and misses only what its window excludes.
    package static func problem(withEachSecondOf info: Temporal.ScheduleInfo, windowSeconds: Int64) -> String? {
        let created = info.createTime?.seconds ?? 0
        var last = created
        var missedCount: Int64 = 0
        for action in info.recentActions {
            guard let time = action.scheduleTime?.seconds, time > created else { continue }
            let delay = (action.actualTime?.inMilliseconds ?? 0) - 1_000 * time
            if delay < 0 || time <= last { return "the action of \(time) is early, or repeated" }
            if time > last + 1, delay + 1_000 <= 1_000 * windowSeconds { return "\(time - 1) has no action" }
            missedCount += time - last - 1
            last = time
        }
        return info.missedCatchupWindow == missedCount && info.overlapSkipped == 0
            ? nil
            : "it has missed \(missedCount), and counts \(info.missedCatchupWindow) and \(info.overlapSkipped) skipped"
    }
}
