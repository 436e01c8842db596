import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages

/// The leader proposes an entry for each run in which something is due: a timer, a timeout, or a message to another run.
final class RunDeadlines {
    /// After the pause of a split, workers have this long for the heartbeats and results that it has held up.
    private static let thawGraceMilliseconds: UInt64 = 500

    private var lastFreeze = LastFreeze()
    private let group: any Group
    private let machine: EngineMachine
    private let runs: Runs
    private let dispatcher: TaskDispatcher
    private(set) var inFlightCount = 0
    private var timeToldAt: Nanoseconds
    private var proposedPresences = ProposedPresences()

    init(_ group: any Group, _ machine: EngineMachine, _ runs: Runs, _ dispatcher: TaskDispatcher) {
        self.group = group
        self.machine = machine
        self.runs = runs
        self.dispatcher = dispatcher
        timeToldAt = group.node.clock.now
        followSplit()
    }

    func followSplit() { lastFreeze.follow(machine.engine.split, now: group.node.clock.now) }

    private func awaitsReport(_ index: LogIndex) -> Bool {
        guard let run = machine.engine.run(index),
            lastFreeze.hasHeld(run.state.namespace, within: Self.thawGraceMilliseconds, now: group.node.clock.now)
        else { return false }
        return run.workflowTask.isStarted || run.activities.open.contains { $0.isStarted }
    }

    /// Lets the state tell idle time from a jump.
    func tellTime(now: Nanoseconds) {
        let pause =
            group.isBehindClocks ? .seconds(10) : Nanoseconds.milliseconds(UInt64(TimeJumps.idleMillisecondsMax))
        guard now >= timeToldAt + pause, group.isInCharge, group.presence != nil else { return }
        timeToldAt = now
        group.propose(.advance(announcesJump: group.isBehindClocks)) { _ in }
    }

    /// Whether a heartbeat may be answered before it is stored. No entry ahead of it in the log must end its lease, because a worker
    /// begins a late task on that answer.
    func onlyRenewsLease(of token: TaskToken, in run: Execution) -> Bool {
        guard let current = group.presence else { return false }
        // The entries of former leaders may excuse nothing.
        let ledMilliseconds = Int64((group.node.clock.now - group.leadingSince) / 1_000_000)
        let inherited = Presence(untilMilliseconds: current.untilMilliseconds - ledMilliseconds)
        return ([current, inherited] + proposedPresences.all).allSatisfy {
            run.activities.onlyRenewsLease(of: token, $0)
        }
    }

    func advanceDueRuns() {
        if !group.isLeader { proposedPresences.removeAll() }
        guard inFlightCount == 0, group.isInCharge else { return }
        let engine = machine.engine
        // No run has the index 0: the command only brings the time.
        if let due = engine.housekeepingMilliseconds, due <= group.milliseconds { advance(0) }
        guard let next = engine.nextDeadlineMilliseconds else { return }
        let time = group.milliseconds
        guard next <= time else { return }
        guard let uncached = engine.firstUncachedDeadline, uncached.milliseconds <= time else {
            return advanceCachedRuns(at: time)
        }
        inFlightCount += 1
        runs.loader.fetchRuns(dueAt: time) { [self] in
            inFlightCount -= 1
            if group.isLeader { advanceCachedRuns(at: time) }
        }
    }

    private func advanceCachedRuns(at time: Int64) {
        let engine = machine.engine
        let countMax = group.node.limits.node.timerBatchCountMax
        var due = engine.dueRuns(at: time, limit: countMax)
        if engine.split != nil { due.removeAll(where: awaitsReport) }
        let senderCount = max(1, due.count { engine.run($0)?.outbox.messages.isEmpty == false })
        for run in due {
            // Each child begins with an entry of its own. The parents share one batch, because all other runs wait for its end.
            let messageCount =
                engine.run(run).map { !$0.outbox.isPostponed && $0.outbox.awaitedRun == nil } == true
                ? countMax / senderCount : 1
            for _ in 0..<max(1, min(messageCount, engine.run(run)?.outbox.messages.count ?? 0)) { advance(run) }
        }
    }

    private func advance(_ run: LogIndex) {
        inFlightCount += 1
        let presence = group.presence
        if let presence, group.takesCommands { proposedPresences.add(presence) }
        dispatcher.propose(.advance(run: run, presence: presence)) { [self] result in
            inFlightCount -= 1
            if inFlightCount == 0, case .success = result { proposedPresences.removeAll() }
            // The rest need not wait for the next tick.
            if case .success(.done) = result { advanceDueRuns() }
        }
    }
}

extension Group {
    var presence: Presence? {
        guard let spell else { return nil }
        return Presence(
            sinceMilliseconds: spell.sinceMilliseconds, untilMilliseconds: spell.untilMilliseconds,
            slackMilliseconds: Int64(spell.slack / 1_000_000))
    }
}
