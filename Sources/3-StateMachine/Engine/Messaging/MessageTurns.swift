import RaftoralBase
import RaftoralEngineMessages

// The messages of one workflow id to another keep their order across the sender's runs (Tests/Models/message_turns.pml).
//
// A run that begins while earlier ones have undelivered messages awaits its *turn* for their receivers. The run before it passes a turn
// on when it has that turn, and no message for it any more. Receivers share 64 turns, so the state of a run stays small however
// long the backlog is. Each turn is a range of hashes, so a shard that is down holds back hardly any message for another one.
extension MessageTurns {
    static func turn(of hash: UInt64) -> UInt64 { 1 << (hash >> 58) }
}

extension OutboxPart {
    /// Nil unless this run awaits a turn from that one.
    package var awaitedRun: LogIndex? { run.state.turns.flatMap { $0.awaited == 0 ? nil : $0.previousRun } }
    /// The run that gets a turn now or later.
    var turnTakers: [RunName] { run.state.turns.flatMap { $0.owed == 0 ? nil : [.index($0.nextRun)] } ?? [] }

    /// The turns that the next run can get now.
    var passableTurns: UInt64 {
        guard let turns = run.state.turns, turns.owed & ~turns.awaited != 0 else { return 0 }
        return unusedTurns(among: turns.owed & ~turns.awaited)
    }

    /// An entry can deliver a message or pass a turn, at once or after a pause.
    package var hasLocalWork: Bool { backgroundDeadline ?? .max < Self.remoteDeadline }

    func awaitsTurn(for message: OutgoingMessage) -> Bool {
        guard let awaited = run.state.turns?.awaited, awaited != 0 else { return false }
        return awaited & turn(for: message) != 0
    }

    /// Whether an earlier run still has a message for another shard.
    var awaitsRemoteTurn: Bool {
        guard let awaited = run.state.turns?.awaited, let range = run.namespace?.range else { return false }
        let own = (MessageTurns.turn(of: range.last) << 1) &- MessageTurns.turn(of: range.first)
        return awaited & ~own != 0
    }

    private var hasObjects: Bool { run.namespace?.hasObjects == true }

    /// It is 0 for a message that is not for a workflow.
    private func turn(for message: OutgoingMessage) -> UInt64 {
        guard case .workflow(let id)? = message.content.flatMap(receiver(of:)) else { return 0 }
        // A run that is read for the store has no namespace.
        return MessageTurns.turn(
            of: StableHash.workflow(
                id, in: run.state.turns?.namespace ?? run.namespaceName,
                hasObjects: run.state.turns?.hasObjects ?? hasObjects))
    }

    private func unusedTurns(among turns: UInt64) -> UInt64 {
        var unused = turns
        for remote in remote where unused != 0 && !remote.receiverID.isEmpty {
            unused &= ~MessageTurns.turn(of: remote.key.receiverHash)
        }
        for message in messages where unused != 0 { unused &= ~turn(for: message) }
        return unused
    }

    func pass(toNextRun next: inout ExecutionState, _ change: borrowing Change) {
        guard run.state.hasUndeliveredMessages, change.rules.ordersMessagesOfRuns else { return }
        let open = ~unusedTurns(among: .max) | (run.state.turns?.awaited ?? 0)
        if open != 0 {
            next.turns = MessageTurns(
                awaited: open, previousRun: run.id.index, namespace: run.namespaceName, hasObjects: hasObjects)
        }
    }

    /// The new run of a reset would send the messages that it takes over after those that stay with earlier runs.
    func requireOrder(inReset next: ResetRun) throws(ExecutionRejection) {
        let taken = Set(next.state.outbox.map(\.initiatedEventID))
        var (moving, staying) = (UInt64(0), run.state.turns?.owed ?? 0)
        for message in messages where message.initiatedEventID > 0 {
            if taken.contains(message.initiatedEventID) {
                moving |= turn(for: message)
            } else {
                staying |= turn(for: message)
            }
        }
        guard moving & staying != 0 else { return }
        throw .unavailable(
            "workflow '\(run.request.workflowID)' has undelivered messages from before the reset point: try again when their receivers take them"
        )
    }

    package func take(turns: UInt64 = .max) { changeTurns { $0.awaited &= ~turns } }

    fileprivate func changeTurns(_ change: (inout MessageTurns) -> Void) {
        var turns = run.state.turns ?? MessageTurns(namespace: run.namespaceName, hasObjects: hasObjects)
        change(&turns)
        run.state.turns = turns.awaited | turns.owed == 0 ? nil : turns
    }
}

extension Deliveries {
    /// `next` has just begun, after `former`.
    func noteTurns(awaitedBy next: Execution, from former: Execution, _ change: inout Change) {
        guard let awaited = next.state.turns?.awaited else { return }
        reached("a run awaits the messages of the run before it")
        engine.update(former, &change) { former, _ in
            former.outbox.changeTurns { ($0.owed, $0.nextRun) = (awaited, next.id.index) }
        }
    }

    /// If this entry has not fetched the next run, a further one passes the turns.
    func passTurns(of sender: Execution, _ change: inout Change) {
        guard let index = sender.state.turns?.nextRun,
            index == change.index || change.receivers.contains(.index(index)),
            case let turns = sender.outbox.passableTurns, turns != 0
        else { return }
        engine.update(sender, &change) { sender, _ in sender.outbox.changeTurns { $0.owed &= ~turns } }
        if let next = engine.lookUp(.index(index)) {
            engine.update(next, &change) { next, _ in next.outbox.take(turns: turns) }
        }
    }
}
