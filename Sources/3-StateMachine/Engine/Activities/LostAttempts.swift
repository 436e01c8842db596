import RaftoralEngineMessages
import RaftoralBase
import RaftoralTemporalMessages

// When time goes back, a worker may have reported an attempt to the lost part of the log, and will not do so again. Such an attempt is
// in doubt until its worker is heard, an operator decides, or it times out. The last attempt of a workflow's activity then pauses, and stays in doubt.

extension ExecutionMachine {
    package var rewinds: Rewinds { Rewinds(engine: self) }
}

package struct Rewinds {
    /// After a planned switch with a longer pause, attempts are in doubt. Python's workers may give up reporting after 5 s.
    private static let harmlessPauseMillisecondsMax: Int64 = 4_000

    let engine: ExecutionMachine

    /// - Parameter milliseconds: when the group has stopped for a planned switch.
    package func record(at index: LogIndex, stoppedAt milliseconds: Int64? = nil) {
        engine.stoppedMilliseconds =
            engine.rules.doubtsAttempts && engine.doubtedIndex == engine.rewoundIndex ? milliseconds ?? 0 : 0
        engine.rewoundIndex = index
        engine.skippedIndexCount = 0
    }

    package func didSkip(indexCount: UInt64) {
        if engine.rules.findsForgottenChildren { engine.skippedIndexCount = indexCount }
    }

    /// The leader has yet to go through the runs from before the last rewind.
    package var isDoubting: Bool { engine.doubtedIndex < engine.rewoundIndex && engine.rules.doubtsAttempts }

    package var last: Rewind? {
        engine.rewoundIndex > 0
            ? Rewind(rewoundIndex: engine.rewoundIndex, skippedCount: engine.skippedIndexCount) : nil
    }

    /// Call it before an attempt may end unseen, which may be earlier than the leader gets to its run.
    func doubtAttempts(of run: Execution) {
        if isDoubting, run.id.index < engine.rewoundIndex { run.activities.doubt(before: engine.rewoundIndex) }
    }

    package func resume(at milliseconds: Int64) {
        guard engine.stoppedMilliseconds > 0 else { return }
        if milliseconds - engine.stoppedMilliseconds <= Self.harmlessPauseMillisecondsMax {
            engine.doubtedIndex = engine.rewoundIndex
        }
        engine.stoppedMilliseconds = 0
    }
}

extension Rewind {
    /// - Parameter former: the `rewoundIndex` of the group when it had the entry.
    package func hasLost(entry index: LogIndex, after former: LogIndex) -> Bool {
        former != rewoundIndex && index.rawValue >= rewoundIndex.rawValue &- skippedCount
    }
}

extension PendingActivity {
    package var isLastAttempt: Bool { (1...countedAttempt).contains(attributes.retryPolicy?.maximumAttempts ?? 0) }
    package func needsDoubt(before index: LogIndex) -> Bool { isStarted && startedIndex < index && !isInDoubt }
}

extension ActivityPart {
    func doubt(before entry: LogIndex) {
        for eventID in open.filter({ $0.needsDoubt(before: entry) }).map(\.scheduledEventID) {
            if let index = open.index(ofEvent: eventID) { modify(index) { $0.isInDoubt = true } }
        }
    }
}

extension ExecutionCommand.DoubtAttempts: EngineCommand {
    static var requiredLevel: UInt32 { Version.guaranteesLevel }
    var runTarget: Target { .own(run) }
    var traits: CommandTraits { .passesHolds }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.update(try engine.task(run), &change) { run, _ in engine.rewinds.doubtAttempts(of: run) }
        return .done
    }
}

extension ExecutionCommand.EndDoubting: GroupCommand {
    static var requiredLevel: UInt32 { Version.guaranteesLevel }

    func apply(in engine: ExecutionMachine, _: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if rewoundIndex == engine.rewoundIndex { engine.doubtedIndex = rewoundIndex }
        return .done
    }
}

extension ExecutionCommand.DecideAttempt: EngineCommand {
    static var requiredLevel: UInt32 { Version.guaranteesLevel }
    var runTarget: Target { Target(activityID, of: execution ?? .init()) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.run(ofActivity: activityID, in: execution ?? .init())
        guard let index = run.activities.open.index(of: activityID, change.rules),
            case let activity = run.activities[index], activity.isInDoubt, activity.attemptIndex == startedIndex
        else { return .done }
        if retries, activity.isLastAttempt, !repeatsLastAttempt {
            throw .precondition(
                "activity '\(activityID)' has no attempt left, and may have done its work: find that out, and give --repeat-last-attempts if it has not"
            )
        }
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            run.activities.modify(index) {
                $0.isInDoubt = false
                if retries { $0.resumeLapsedAttempt() }
            }
            guard retries else { return .done }
            run.activities.modify(index) { [now = change.now] in
                $0.attemptMilliseconds = now
                $0.isQueued = true
            }
            return try run.activities.takeBack(run.token(of: run.activities[index]), &change)
        }
    }
}
