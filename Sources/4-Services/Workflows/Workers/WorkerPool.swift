import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralModel

/// What a `WorkerPool` keeps about one session.
struct Assignment {
    /// The runs whose entries are on their way.
    fileprivate var count = 0
    fileprivate var byteCount = 0
    fileprivate var suspectCount = 0
    /// Since when runs that have lost one worker wait for this one.
    fileprivate var waitingSince: Nanoseconds?
    /// The worker is kept for runs that have to be alone.
    fileprivate(set) var trial: Trial?

    struct Trial {
        let number: UInt64
        fileprivate let begin: Nanoseconds
        /// When the present run, or the wait for an empty worker, began.
        fileprivate var since: Nanoseconds
        /// For how long that may take.
        fileprivate var period: Nanoseconds = 0
    }
}

/// The sessions of one namespace. It gives them the runs of its queues: the oldest first, each to the worker that has the fewest.
///
/// A run that ends its worker takes all others of that worker along. So that these are not blamed:
/// - A worker has only a few runs that have lost one worker and not advanced since. Few runs then lose a second one.
/// - For runs that have lost two, one worker gives all others back, and executes them one at a time.
///
/// Neither may keep runs with long steps waiting for each other. So the first number doubles with each period, and the second one when
/// a run needs more than its period, or all together take too long. That period doubles with each further loss, until the run is
/// alone when it ends its worker.
final class WorkerPool {
    /// Runs that have lost one worker, and that a worker gets at once.
    private static let suspectCount = 8
    private static let suspectPeriodMilliseconds: UInt64 = 500
    /// For so long a worker executes only one of the runs that have lost two workers.
    fileprivate static let trialMilliseconds: UInt64 = 4_000
    /// For so long a worker executes such runs strictly one after the other, if each advances in time.
    private static let strictTrialsMilliseconds: UInt64 = 30_000
    /// Runs on their way to one worker.
    private static let batchCount = 512

    private let group: any Group
    private let machine: EngineMachine
    /// In the order of their arrival.
    var sessions: [WorkerSession] = []
    /// A queue or a session has changed since `assign`.
    var isDue = true
    /// Runs that have stalled with other workers, and are meant for the newest one.
    var retriedRuns: Set<RunID> = []
    private var inFlight: Set<RunID> = []
    private var isFetching = false

    init(_ group: any Group, _ machine: EngineMachine) {
        self.group = group
        self.machine = machine
    }

    private var now: Nanoseconds { group.node.clock.now }

    /// - Parameter all: the queues of the group that have runs.
    func assign(from all: [NodeID]) {
        isDue = false
        let queues = all.filter { queue in sessions.contains { $0.worker.has(queue.queuedCode) } }
        planTrials(for: queues.filter(\.isOfTrials).ordered { $0.queuedLossCount < $1.queuedLossCount })
        for session in sessions {
            let isAwaited = queues.contains { $0.queuedLossCount == 1 && session.worker.has($0.queuedCode) }
            session.assignment.waitingSince = isAwaited ? session.assignment.waitingSince ?? now : nil
        }
        var waiting: [(id: RunID, queue: NodeID)] = []
        for queue in queues {
            let count = sessions.reduce(0) { $0 + room(of: $1, for: queue) }
            guard count > 0 else { continue }
            let ids = machine.engine.functions(ownedBy: queue, limit: inFlight.count + count)
            waiting += ids.lazy.filter { !self.inFlight.contains($0) }.prefix(count).map { ($0, queue) }
        }
        // Trials begin with the runs that are least suspicious.
        waiting = waiting.ordered { ($0.queue.trialRank, $0.id.index) < ($1.queue.trialRank, $1.id.index) }
        for (id, queue) in waiting where !machine.needsFetch(id) { assign(id, from: queue) }
        fetch(waiting.map(\.id).filter(machine.needsFetch))
    }

    private func assign(_ id: RunID, from queue: NodeID) {
        guard let run = machine.run(id), run.owner == queue, run.status == .running else {
            isDue = true
            return machine.engine.dropOwner(of: id, queue)
        }
        var able = sessions[...]
        if retriedRuns.contains(id), let newest = sessions.last, !newest.isStopping, newest.worker.has(queue.queuedCode)
        {
            able = [newest]
        }
        guard let session = able.filter({ room(of: $0, for: queue) > 0 }).min(by: { $0.load < $1.load }) else { return }
        retriedRuns.remove(id)
        if let trial = session.assignment.trial, session.load == 0,
            now < trial.begin + .milliseconds(Self.strictTrialsMilliseconds)
        {
            session.assignment.trial?.since = now
        }
        let (byteCount, suspectCount) = (run.byteCount, queue.queuedLossCount > 0 ? 1 : 0)
        inFlight.insert(id)
        session.assignment.count += 1
        session.assignment.byteCount += byteCount
        session.assignment.suspectCount += suspectCount
        let move = ExecutionCommand.MoveRun(
            run: id.index, epoch: run.epoch, owner: session.id, isOfLevel11: session.isOfLevel11)
        group.propose(.moveRun(move)) { [self] result in
            inFlight.remove(id)
            session.assignment.count -= 1
            session.assignment.byteCount -= byteCount
            session.assignment.suspectCount -= suspectCount
            // After a failure, the next `reconcile` tries again.
            if case .success(.done) = result { isDue = true }
        }
    }

    private func fetch(_ ids: [RunID]) {
        guard !ids.isEmpty, !isFetching else { return }
        isFetching = true
        machine.fetch(Array(ids.prefix(EngineMachine.fetchedCountMax))) { [self] in
            isFetching = false
            // The next turn may evict them again.
            assign(from: machine.engine.functionOwners.filter(\.isQueue))
        }
    }

    /// How many further runs of the queue the worker may get now.
    private func room(of session: WorkerSession, for queue: NodeID) -> Int {
        let state = session.assignment
        guard session.isPolling, !session.isStopping, !session.isYielding, session.worker.has(queue.queuedCode),
            queue.isOfTrials == (state.trial != nil), session.heldByteCount + state.byteCount < session.byteCountMax
        else { return 0 }
        let countMax = min(session.runCountMax + session.slotlessRunCount, WorkerSession.heldRunCountMax)
        var room = min(countMax - session.load, Self.batchCount - state.count)
        let suspectCount = session.suspects.count + state.suspectCount
        if let trial = state.trial {
            let count = doubled(1, since: trial.since, every: queue.trialPeriod)
            if count == 1, !session.isExclusive { return 0 }
            room = min(room, count - (count == 1 ? session.load : suspectCount))
        } else if queue.queuedLossCount > 0 {
            let period = Nanoseconds.milliseconds(Self.suspectPeriodMilliseconds)
            room = min(room, doubled(Self.suspectCount, since: state.waitingSince ?? now, every: period) - suspectCount)
        }
        return max(0, room)
    }

    private func doubled(_ count: Int, since: Nanoseconds, every period: Nanoseconds) -> Int {
        count << Int(min((now - since) / period, 16))
    }

    /// Keeps one worker for each code whose runs have to be alone, and has it give back what is in their way.
    private func planTrials(for queues: [NodeID]) {
        for session in sessions {
            guard let trial = session.assignment.trial else { continue }
            let isAwaited = queues.contains { session.worker.has($0.queuedCode) }
            let isBusy = session.suspects.contains { index in
                session.held[index].map { $0.isOnTrial && now < $0.since + trial.period } == true
            }
            // A worker that has died in its trial has to be in it still when its lease lapses.
            if session.isStopping || !isAwaited && !isBusy && session.isPolling {
                session.assignment.trial = nil
            }
        }
        for queue in queues {
            let able = sessions.filter { $0.streamNumber != nil && !$0.isStopping && $0.worker.has(queue.queuedCode) }
            let kept = able.first { $0.assignment.trial != nil }
            guard let session = kept ?? able.filter(\.isPolling).min(by: { $0.load < $1.load }) else { continue }
            var trial = session.assignment.trial ?? .init(number: group.node.random.next() | 1, begin: now, since: now)
            // The time of another shard's trial does not count.
            if session.isYielding { trial = .init(number: trial.number, begin: now, since: now) }
            trial.period = max(trial.period, queue.trialPeriod)
            session.assignment.trial = trial
            // A run on trial that neither advances nor ends its worker must not stay beside the next one.
            session.recall { !$0.isOnTrial || now >= $0.since + queue.trialPeriod / 2 }
        }
    }
}

extension WorkerSession {
    fileprivate var load: Int { held.count + assignment.count }
}

extension WorkerSession.HeldRun {
    fileprivate var isOnTrial: Bool { lossCount >= SwiftPart.suspiciousLossCount }
}

extension NodeID {
    /// The runs of this queue are executed alone.
    var isOfTrials: Bool { queuedLossCount >= SwiftPart.suspiciousLossCount }

    fileprivate var trialRank: UInt32 { isOfTrials ? queuedLossCount : 0 }

    fileprivate var trialPeriod: Nanoseconds {
        .milliseconds(WorkerPool.trialMilliseconds) << UInt64(queuedLossCount - SwiftPart.suspiciousLossCount)
    }
}
