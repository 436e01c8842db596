import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// The messages of a run whose receivers are in other shards. Ranges only narrow, so such a receiver never returns.
extension OutboxPart {
    /// The leader repeats these until they are answered.
    package var remote: [RemoteMessage] { run.state.remoteOutbox }

    /// The first remote message for each receiver. The others wait for its answer, which keeps their order.
    package var sendable: [RemoteMessage] {
        var receivers: Set<UInt64> = []
        return run.isHeld
            ? [] : remote.filter { receivers.insert($0.key.receiverHash).inserted && !awaitsTurn(for: $0.message) }
    }

    /// The store keeps an ended run as long as it has a deadline. This one, in the year 9999, never comes.
    static let remoteDeadline: Int64 = 253_370_764_800_000

    /// Nil: this group delivers the message.
    func foreignHash(of content: OutgoingMessage.Content?) -> UInt64? {
        guard let namespace = run.namespace, namespace.isSpread, let receiver = content.flatMap(receiver(of:)) else {
            return nil
        }
        let hash =
            switch receiver {
            case .workflow(let id): namespace.hash(of: id)
            case .hash(let hash): hash
            }
        return namespace.owns(hash) ? nil : hash
    }

    /// Makes all messages for other shards remote.
    func separateRemote(_ change: inout Change) {
        var local: [OutgoingMessage] = []
        for message in messages {
            guard let hash = foreignHash(of: message.content) else {
                local.append(message)
                continue
            }
            if let remote = makeRemote(message, to: hash, &change) { run.state.remoteOutbox.append(remote) }
        }
        if foreignHash(of: messages.first?.content) != nil {
            (run.state.outboxMilliseconds, run.state.outboxWaitMilliseconds) = (0, 0)
        }
        run.state.outbox = local
        measure()
    }

    /// Adds all that the receiver has to know of this run. Nil: the message is void.
    private func makeRemote(_ message: OutgoingMessage, to hash: UInt64, _ change: inout Change) -> RemoteMessage? {
        var remote = RemoteMessage(
            key: MessageKey(id: change.makeMessageID(), senderHash: run.workflowHash, receiverHash: hash),
            message: message, sender: run.asSender(of: message), firstRunID: run.state.firstRunID)
        if case .workflow(let id)? = message.content.flatMap(receiver(of:)) { remote.receiverID = id }
        if change.rules.ordersMessagesOfRuns { remote.madeMilliseconds = change.now }
        if case .signal? = message.content { remote.awaitedFamily = run.reset.awaitedFamily }
        if case .loan(let local)? = message.content {
            guard let loan = run.slot.makeRemote(local, change) else { return nil }
            remote.message.content = .loan(loan)
        }
        guard case .startChild(let child)? = message.content else { return remote }
        remote.sender.isUnconfirmed = change.rules.confirmsChildren && child.parentClosePolicy != .abandon
        if change.rules.findsForgottenChildren {
            remote.sender.sentIndex = change.index
            remote.sender.rewind = change.conditions.rewind
        }
        remote.isSenderImported = run.hold.isImported
        remote.onlyFindsChild = !run.isRunning && child.parentClosePolicy != .abandon
        remote.priority = run.request.priority
        remote.versioning = run.version.inheritedVersioning(
            forRunOn: child.taskQueue.name, withOneTime: change.rules.inheritsOneTimeOverrides)
        return remote.onlyFindsChild && !remote.isSenderImported ? nil : remote
    }

    /// A further message for the receiver of the answered one, ahead of those that wait.
    func insertRemote(
        _ content: OutgoingMessage.Content, after answered: RemoteMessage, at place: Int, _ change: inout Change
    ) {
        var next = RemoteMessage(
            key: answered.key, message: .init(content: content), receiverID: answered.receiverID,
            sender: answered.sender)
        next.key.id = change.makeMessageID()
        run.state.remoteOutbox.insert(next, at: place)
        run.outboxMemory.byteCount += next.message.byteCount
    }

    func removeRemote(at place: Int) {
        run.outboxMemory.byteCount -= run.state.remoteOutbox.remove(at: place).message.byteCount
    }

    // MARK: - Resets

    /// The answers that have come after the end of the run.
    package var lateAnswers: [EventAttributes] {
        run.isRunning ? [] : run.state.bufferedEvents.compactMap(\.attributes)
    }

    /// The remote messages from before the reset point keep their keys and their sender, because a copy may be in flight. So do
    /// the adoptions between them, without which a child would not know the sender as its parent, and the echoes before them.
    func passRemote(toReset next: inout ExecutionState) {
        guard !remote.isEmpty else { return }
        let open = Set(next.outbox.map(\.initiatedEventID))
        let policies = Dictionary(next.children.map { ($0.initiatedEventID, $0.parentClosePolicy) }) { $1 }
        func isInherited(_ remote: RemoteMessage) -> Bool {
            if case .adoption(let adoption)? = remote.message.content {
                return policies[adoption.child.initiatedEventID] != nil
            }
            return isEcho(remote) || open.contains(remote.message.initiatedEventID) && !remote.onlyFindsChild
        }
        next.remoteOutbox = remote.filter(isInherited).map { inherited in
            guard case .startChild(var child)? = inherited.message.content else { return inherited }
            var start = inherited
            reached("a reset inherits a child's start that is in another shard")
            child.parentClosePolicy = policies[inherited.message.initiatedEventID] ?? child.parentClosePolicy
            start.message.content = .startChild(child)
            start.isHandedOver = false
            return start
        }
        let inherited = Set(next.remoteOutbox.map(\.message.initiatedEventID))
        next.outbox.removeAll { inherited.contains($0.initiatedEventID) }
        // This run collects the same answers, so that a second reset of it repeats nothing. The children are no longer its own.
        abandonRemoteStarts(inherited.subtracting([0]))
        for place in remote.indices
        where remote[place].sender.isUnconfirmed && inherited.contains(remote[place].message.initiatedEventID) {
            run.state.remoteOutbox[place].isHandedOver = true
        }
    }

    func abandonRemoteStarts(_ eventIDs: Set<Int64>) {
        for place in remote.indices where eventIDs.contains(remote[place].message.initiatedEventID) {
            guard case .startChild(var child)? = remote[place].message.content else { continue }
            child.parentClosePolicy = .abandon
            run.state.remoteOutbox[place].message.content = .startChild(child)
        }
    }

    /// The adoptions of a child whose start was in flight have waited behind that start for its run id, which is empty if it failed.
    func completeAdoptions(ofChild initiatedID: Int64, _ answer: MessageAnswer) {
        let runID = answer.runID
        for place in remote.indices.reversed() {
            guard case .adoption(var adoption)? = remote[place].message.content,
                adoption.child.initiatedEventID == initiatedID
            else { continue }
            reached("an adoption hears the answer to a child's start in flight")
            (adoption.child.execution.runID, adoption.runID) = (runID, runID)
            adoption.child.isJoined = answer.isJoined
            run.state.remoteOutbox[place].message.content = .adoption(adoption)
            if runID.isEmpty { removeRemote(at: place) }
        }
    }

    /// The search for the last run of the child continues with a new message in the place of the answered one.
    func continueAdoption(_ answered: RemoteMessage, at place: Int, _ answer: MessageAnswer, _ change: inout Change) {
        guard case .adoption(var adoption)? = answered.message.content else { return }
        reached("an adoption in another shard follows a child's chain")
        (adoption.runID, adoption.importedCount) = (answer.runID, answer.importedCount)
        var next = answered
        (next.key.id, next.message.content) = (change.makeMessageID(), .adoption(adoption))
        run.state.remoteOutbox.insert(next, at: place)
        run.outboxMemory.byteCount += next.message.byteCount
    }
}

extension Execution {
    /// The run as the receiver of its message knows it.
    func asSender(of message: OutgoingMessage) -> ParentExecution {
        guard case .startChild = message.content else {
            return ParentExecution(run: id.index, initiatedEventID: message.initiatedEventID, execution: execution)
        }
        return ParentExecution(
            run: id.index, initiatedEventID: message.initiatedEventID, execution: execution, root: root,
            slots: slot.slotsForChildren, isRestored: restored.isMarked)
    }

    /// The index of the parent; 0 if there is none, or if another shard has it.
    package var localParent: LogIndex {
        guard let parent = state.parent, namespace?.owns(id: parent.execution.workflowID) != false else { return 0 }
        return parent.run
    }

    var mayHaveRemoteParent: Bool { namespace?.isSpread == true && localParent == 0 }
}

extension Change {
    /// A recovery may give the index to another entry, so the index alone would not do.
    mutating func makeMessageID() -> Int64 {
        messageCount += 1
        var hash = StableHash(seed: StableHash(seed: entropy).mixed)
        hash.add(index.rawValue)
        hash.add(UInt64(messageCount))
        return Int64(hash.mixed >> 1)
    }
}

extension ExecutionState {
    package var hasRemoteMessages: Bool { !remoteOutbox.isEmpty }
    var remoteMessages: [RemoteMessage] { remoteOutbox }
}

extension Deliveries {
    /// Returns true if the outbox has changed.
    /// - Parameter separated: the last sender. A long outbox is searched once, and not again for each of its messages.
    func divertsToOtherShards(
        _ first: OutgoingMessage, of sender: Execution, _ separated: inout LogIndex, _ change: inout Change
    ) -> Bool {
        guard engine.scope.isSpread, !sender.isHeld else { return false }
        if change.injectedBugs.contains(.deliversRemoteLocally), sender.outbox.foreignHash(of: first.content) != nil {
            engine.update(sender, &change) { run, _ in run.outbox.removeFirst() }
            report(MessageAnswer(outcome: .notFound), to: first, of: sender, &change)
            return true
        }
        defer { separated = sender.id.index }
        return separateRemote(of: sender, ifAmongFirst: sender.id.index == separated ? 1 : .max, &change)
    }

    @discardableResult
    func separateRemote(of sender: Execution, ifAmongFirst count: Int = .max, _ change: inout Change) -> Bool {
        let hasRemote = sender.outbox.messages.prefix(count).contains {
            sender.outbox.foreignHash(of: $0.content) != nil
        }
        if hasRemote { engine.update(sender, &change) { $0.outbox.separateRemote(&$1) } }
        return hasRemote
    }

    /// Each shard has its own run at an index.
    func isParent(_ sender: ParentExecution, of child: Execution) -> Bool {
        guard let parent = child.state.parent, parent.run == sender.run else { return false }
        return !engine.scope.isSpread || parent.execution.workflowID.isExactly(sender.execution.workflowID)
    }
}
