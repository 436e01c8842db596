import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// Gives a race the same winner in each replay, although its tasks await what is no part of the run.
///
/// A task that comes back from outside and makes a call is in the order of the log again. If it ends instead, only chance has
/// decided when. So the next call of any task records that `Turn` first. A replay holds the task until the code has received the
/// same entries, lets it run, and delivers nothing until it is back. Used on the loop only, once the code has made a child task.
final class TaskTurns {
    private struct Unrecorded {
        let turn: Turn
        let branch: Branch
        /// A replay has delivered entries while the task was away, and the history does not say that it once was.
        let isDoubtful: Bool
    }

    private unowned let execution: RunExecution
    /// The recorded turns that are to come, the next one last.
    private var coming: [Turn] = []
    private var recordedPlaces: Set<Turn.Place> = []
    /// Where tasks wait for their turns.
    private var heldPlaces: Set<Turn.Place> = []
    private var heldJobs: [Turn.Place: RunExecutor.Item] = [:]
    private var counts: [Turn.Place: UInt64] = [:]
    private var unrecorded: [Unrecorded] = []
    /// The task that has its turn, and whether it has ended or its time is over.
    private var awaited: (branch: Branch, isOver: Bool)?
    private var timer: (any ScheduledTimer)?
    /// Where tasks have not come back in time. They may have ended without having to wait for their actor.
    private var overduePlaces: Set<Turn.Place> = []

    init(of execution: RunExecution) {
        self.execution = execution
        guard execution.isRunning else { return }
        // A later turn at the same place includes the earlier ones.
        let turns = execution.run.records.compactMap { record in Turn(record).map { ($0, record.position) } }
        for (turn, _) in turns.ordered(by: { ($0.0.index, $0.1) > ($1.0.index, $1.1) })
        where recordedPlaces.insert(turn.place).inserted {
            coming.append(turn)
        }
        heldPlaces = recordedPlaces
    }

    deinit { timer?.cancel() }

    var isWaiting: Bool { timer != nil }
    var holdsTasks: Bool { !heldJobs.isEmpty }

    private var receivedIndex: LogIndex {
        execution.isCancelled ? max(execution.deliveredIndex, execution.run.cancelIndex) : execution.deliveredIndex
    }

    // MARK: - Recording

    /// - Parameter previous: the branch of the job before.
    func willRun(_ branch: Branch, after previous: Branch?, hasComeBack: Bool) {
        guard execution.isRunning, execution.run.format.recordsTurns else { return }
        defer { branch.receivedIndex = receivedIndex }
        let place = branch.place
        if !hasComeBack, previous === awaited?.branch, branch === previous?.parent { awaited?.isOver = true }
        if overduePlaces.contains(place), hasComeBack || place.childCount == 0 {
            execution.stall(Self.otherWinner)
        }
        guard hasComeBack else { return }
        counts[place, default: 0] += 1
        if awaited?.branch === branch, coming.last?.place == place { return }
        let isDoubtful =
            execution.calls.gate != nil && !recordedPlaces.contains(place) && branch.receivedIndex != receivedIndex
        unrecorded.removeAll { $0.turn.place == place }
        let turn = Turn(place: place, index: receivedIndex, count: counts[place, default: 0])
        unrecorded.append(Unrecorded(turn: turn, branch: branch, isDoubtful: isDoubtful))
    }

    /// - Parameter place: of the branch before its call.
    func didCall(at position: UInt32, in branch: Branch, from place: Turn.Place) throws {
        guard !unrecorded.isEmpty else { return }
        if place.childCount == 0 { unrecorded.removeAll { $0.turn.place == place } }
        if execution.run.hasRecord(at: position) || execution.run.openSteps[position] != nil {
            guard !execution.calls.isReordered, !execution.run.isRepaired,
                unrecorded.contains(where: { $0.isDoubtful && $0.branch.descends(from: branch) })
            else { return }
            throw execution.stall(Self.otherWinner)
        }
        let turns = unrecorded.map(\.turn)
        unrecorded = []
        // After a loop in another order, no replay follows the turns.
        for turn in turns where !execution.isCheck && !execution.calls.isReordered {
            let claim = execution.calls.claimNew(marker: turn.key)
            try execution.requireRoom(for: claim, .sideEffect)
            execution.propose(decision: StepOutcome(value: .null, attempt: 1), .sideEffect, of: claim)
        }
    }

    private static var otherWinner: Stall {
        Stall(
            cause: .nonDeterminism,
            rest: ": a task has awaited an actor or Task.sleep for longer than before, so a race could have another "
                + "winner. Use context.sleep, and read actors in steps. If the actor was only busy, resume the run")
    }

    // MARK: - Replaying

    /// True: the job runs when its task has its turn.
    func holds(_ item: RunExecutor.Item) -> Bool {
        guard !heldPlaces.isEmpty, case .job(_, let owner, let isForeign) = item,
            let branch = execution.branches.branch(of: owner), heldPlaces.contains(branch.place),
            // A parent has to receive the results of its children in time.
            branch.childCount == 0 || isForeign && !branch.isInCall, heldJobs[branch.place] == nil
        else { return false }
        heldJobs[branch.place] = item
        return true
    }

    /// Whether a task has its turn before the code receives this entry.
    func precedes(_ index: LogIndex) -> Bool { coming.last.map { $0.index < index } ?? false }

    /// Returns whether the code has something to do again. Nil: no turn is due.
    /// - Parameter next: the entry of the next delivery.
    func advance(before next: LogIndex?) -> Bool? {
        guard let turn = coming.last else { return nil }
        // The places of the history are those of other tasks then.
        if execution.calls.isReordered {
            releaseAll()
            return true
        }
        if let awaited {
            guard awaited.isOver || awaited.branch.place != turn.place || counts[turn.place, default: 0] >= turn.count
            else { return false }
            endTurn()
            return true
        }
        guard next.map(precedes) ?? true,
            execution.run.isRepaired
                || execution.calls.gate?.calls.isBehind(LogIndex(turn.index.rawValue &+ 1)) != true
        else { return nil }
        release(turn.place)
        guard let branch = execution.branches.branch(at: turn.place) else {
            endTurn()
            return true
        }
        awaited = (branch, false)
        timer = execution.runtime.clock.schedule(after: .milliseconds(ReplayGate.awayMillisecondsMax)) {
            [weak self, executor = execution.executor] in
            self?.overduePlaces.insert(turn.place)
            self?.awaited?.isOver = true
            executor.scheduler.wake(executor)
        }
        return true
    }

    private func endTurn() {
        timer.take()?.cancel()
        awaited = nil
        _ = coming.popLast()
    }

    private func release(_ place: Turn.Place) {
        heldPlaces.remove(place)
        guard let job = heldJobs.removeValue(forKey: place) else { return }
        execution.executor.scheduler.enqueue(job, on: execution.executor)
    }

    func releaseAll() {
        while let turn = coming.last {
            release(turn.place)
            endTurn()
        }
    }
}

extension RunExecution {
    /// Nil until the code has made a child task.
    var turns: TaskTurns? {
        if branches.turns == nil, branches.hasForked { branches.turns = TaskTurns(of: self) }
        return branches.turns
    }

    /// As `begin`, after the turns that the call may depend on.
    func open(_ call: Call, in branch: Branch) throws -> Claim {
        let place = branch.place
        let claim = try begin(call, in: branch)
        try turns?.didCall(at: claim.position, in: branch, from: place)
        return claim
    }
}
