import RaftoralBase

/// A clock that leaps, as that of a machine that was suspended: time passes for workflows, and not for what nodes and connections
/// wait for.
private final class LeapingClock: Clock {
    private let base: any Clock
    var leaps: Nanoseconds = 0

    init(_ base: any Clock) { self.base = base }

    var now: Nanoseconds { base.now }
    var continuousNow: Nanoseconds { base.continuousNow + leaps }
    var wallMilliseconds: Int64 { base.wallMilliseconds + Int64(clamping: leaps / 1_000_000) }

    func schedule(after delay: Nanoseconds, _ action: @escaping () -> Void) -> any ScheduledTimer {
        base.schedule(after: delay, action)
    }
}

/// The clock of workflows: what they wait for is due after a leap, too. Only nodes for tests have one.
package final class WorkflowClock: Clock {
    private final class Timer: ScheduledTimer {
        let deadline: Nanoseconds
        private var action: (() -> Void)?
        fileprivate var timer: (any ScheduledTimer)?

        init(deadline: Nanoseconds, _ action: @escaping () -> Void) {
            self.deadline = deadline
            self.action = action
        }

        var isDone: Bool { action == nil }

        func cancel() {
            timer?.cancel()
            action = nil
        }

        func fire() {
            let action = action
            cancel()
            action?()
        }
    }

    private let clock: LeapingClock
    private var timers: [Timer] = []

    package init(_ base: any Clock) { clock = LeapingClock(base) }

    /// Makes the cluster's time follow the leaps of this clock.
    package func control(_ environment: inout Environment) {
        environment.clock = clock
        environment.workflowClock = self
    }

    package var now: Nanoseconds { clock.now + clock.leaps }
    package var wallMilliseconds: Int64 { clock.wallMilliseconds }

    package func schedule(after delay: Nanoseconds, _ action: @escaping () -> Void) -> any ScheduledTimer {
        let (deadline, isBeyondTime) = now.addingReportingOverflow(delay)
        let timer = Timer(deadline: isBeyondTime ? .max : deadline, action)
        start(timer)
        timers.removeAll(where: \.isDone)
        timers.append(timer)
        return timer
    }

    private func start(_ timer: Timer) {
        timer.timer?.cancel()
        timer.timer = clock.schedule(after: timer.deadline - min(now, timer.deadline)) { [weak timer] in timer?.fire() }
    }

    /// Until the next timer is due. Nil: there is none.
    package var timeToNextDeadline: Nanoseconds? {
        timers.filter { !$0.isDone }.map(\.deadline).min().map { $0 - min(now, $0) }
    }

    package func leap(_ duration: Nanoseconds) {
        clock.leaps += duration
        // What is due runs as any timer does: on the loop, after this.
        for timer in timers where !timer.isDone { start(timer) }
    }
}
