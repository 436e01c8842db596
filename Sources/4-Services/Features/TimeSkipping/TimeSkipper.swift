import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Moves the test server's clock to the next deadline, at the end of each turn in which it is neither locked nor held by work.
/// Calls, polls and Raft keep the real time.
///
/// Work in progress holds the clock, with two exceptions:
/// - An activity with a schedule-to-start timeout, on a task queue that no worker polls, holds the clock for only 2 s.
/// - An activity that calls `env.sleep` simulates a long attempt, for example to test a heartbeat timeout. The SDK's
///   call does not say who makes it. So when a sleep overlaps a `result()` or another sleep, an activity that is
///   already running gets 10 s to end. After that the server takes it for the caller, and no longer waits for
///   activities of its type during such a sleep. If your activity works longer than that, await the sleep before the
///   result.
final class TimeSkipper: GroupService {
    private struct Sleep {
        let call: any ServiceCall
        let endMilliseconds: Int64
        let unlocks: Bool
        let appliedIndex: LogIndex
    }

    /// Calls that wait for the clock of the test server.
    private static let sleepCountMax = 1_000
    /// How long the test server waits before a jump that no call has asked for. An SDK unlocks the clock before it asks for a result,
    /// and locks it after the answer; other workflows should not age in these gaps.
    private static let unaskedJumpMilliseconds: UInt64 = 500
    /// After this time the test server logs what holds its unlocked clock.
    private static let heldClockMilliseconds: UInt64 = 5_000
    /// Ten years, as on Temporal's test server: a test of a workflow that never ends fails instead of hanging.
    private static let executionTimeout = Temporal.Duration(seconds: 315_360_000)
    /// The start of the year 2199. The cluster's time ends a year later.
    private static let endOfTime = Temporal.Timestamp(seconds: 7_226_582_400)

    private let workflows: Workflows
    private let clock: WorkflowClock
    private let work: WorkInProgress
    /// It is negative while a test awaits several results at once.
    private var lockCount: Int
    private var endedRunCountWhenLocked = 0
    private var sleeps: [Sleep] = []
    /// By the real clock.
    private var pauseEnd: Nanoseconds = 0
    private var warnAt: Nanoseconds?

    init(_ workflows: Workflows, _ clock: WorkflowClock, isLocked: Bool) {
        (self.workflows, self.clock) = (workflows, clock)
        lockCount = isLocked ? 1 : 0
        work = WorkInProgress(workflows)
        workflows.add(work)
        workflows.defaultExecutionTimeout = Self.executionTimeout
    }

    var milliseconds: Int64 { workflows.group.milliseconds }
    private var node: NodeContext { workflows.node }

    // MARK: - Calls

    func lock(_ call: any ServiceCall) {
        lockCount += 1
        if lockCount == 1 { endedRunCountWhenLocked = work.endedRunCount }
        call.respond([])
    }

    func unlock(_ call: any ServiceCall) {
        // Each awaited result unlocks the clock once, so a further unlock is a mistake only if there is no result to await.
        guard lockCount > 0 || workflows.engine.runningCount > 0 || work.endedRunCount > endedRunCountWhenLocked else {
            return call.fail(.failedPrecondition, "time skipping is already unlocked: call LockTimeSkipping first")
        }
        lockCount -= 1
        pause()
        call.respond([])
    }

    func sleep(_ call: any ServiceCall, until end: Int64, unlocks: Bool) {
        guard end <= Self.endOfTime.milliseconds else {
            return call.fail(
                .invalidArgument, "the clock ends with the year 2198: sleep less, or start a new test server")
        }
        guard sleeps.count < Self.sleepCountMax else {
            return call.fail(.resourceExhausted, "\(sleeps.count) calls wait for the clock: let some of them end first")
        }
        sleeps.append(
            Sleep(call: call, endMilliseconds: end, unlocks: unlocks, appliedIndex: workflows.group.appliedIndex))
        node.requestTurn()
    }

    func drain() {
        let calls = sleeps.map { $0.call }
        sleeps = []
        for call in calls { call.fail(.unavailable, "the test server is shutting down") }
    }

    // MARK: - Skipping

    func didTurn() {
        endSleeps()
        // A sleep that finds the clock unlocked may come from an activity, and releases that activity's hold instead.
        let sleepingCount = sleeps.count(where: { $0.unlocks }) - max(0, lockCount)
        guard sleepingCount >= 0 else {
            warnAt = nil
            return
        }
        guard let hold = work.hold(sleepingCount: sleepingCount, since: sleeps.last?.appliedIndex ?? 0) else {
            return jump()
        }
        if workflows.isRunAwaited { pause() }
        warnLater(of: hold)
    }

    /// A sleep ends after the timers that are due, so that the test's next call sees them.
    private func endSleeps() {
        sleeps.removeAll { $0.call.isCancelled }
        guard !sleeps.isEmpty, workflows.millisecondsToNextDeadline != 0 else { return }
        let now = milliseconds
        let ended = sleeps.filter { $0.endMilliseconds <= now }
        sleeps.removeAll { $0.endMilliseconds <= now }
        for sleep in ended { sleep.call.respond([]) }
        if !ended.isEmpty { pause() }
    }

    private func jump() {
        let now = milliseconds
        func time(until end: Int64) -> Nanoseconds { .milliseconds(UInt64(max(0, end - now))) }
        var spans = sleeps.map { time(until: $0.endMilliseconds) }
        if let next = workflows.timeToNextDeadline(by: clock) { spans.append(next) }
        guard spans.min() ?? 0 <= time(until: Self.endOfTime.milliseconds) else {
            return warnLater(of: "a deadline after the year 2198, where the clock ends: start a new test server")
        }
        warnAt = nil
        guard let span = spans.min() else { return endOverdueRuns() }
        // A jump of years is likely to end a workflow that waits for a message, which the test may be sending at this moment.
        let isFinal = span > Nanoseconds.seconds(UInt64(Self.executionTimeout.seconds / 2))
        guard !sleeps.isEmpty || workflows.isRunAwaited && !isFinal || node.clock.now >= pauseEnd else { return }
        if workflows.isRunAwaited { pause() }
        workflows.leap(span, on: clock)
        node.requestTurn()
    }

    /// A timeout only cancels a function, whose compensation may pause. With no deadline left, a test that awaits it would hang.
    private func endOverdueRuns() {
        guard !work.overdueRuns.isEmpty, workflows.isRunAwaited, node.clock.now >= pauseEnd else { return }
        pause()
        for run in work.overdueRuns.values {
            let paused = run.pausedSteps.first.map { "step '\($0.id)' is paused" }
            let request = Temporal.TerminateWorkflowExecutionRequest(
                workflowExecution: run.execution,
                reason: "the run has timed out, but does not end: \(paused ?? "it still waits after its cancellation")",
                identity: "raftoral")
            workflows.dispatcher.propose(.terminate(request: request), in: run.namespaceName) { _ in }
        }
    }

    private func pause() { pauseEnd = node.clock.now + .milliseconds(Self.unaskedJumpMilliseconds) }

    /// Logs one line for each long wait, because the test only hangs.
    private func warnLater(of reason: String) {
        let due = warnAt ?? node.clock.now + .milliseconds(Self.heldClockMilliseconds)
        warnAt = due
        guard node.clock.now >= due else { return }
        warnAt = Nanoseconds.max
        node.log(.warning, "time is not being skipped", ["waiting_for": "\(reason)"])
    }
}
