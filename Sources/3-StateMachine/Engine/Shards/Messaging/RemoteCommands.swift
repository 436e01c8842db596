import RaftoralBase
import RaftoralEngineMessages

/// A feature that sends messages to other shards in its own name. They have no order, and their keys are never used again.
package protocol MessageSource: Component {
    /// The namespaces in which it has unanswered messages, in order. The leader asks with each tick.
    var sendingNamespaces: [Namespace.Number] { get }
    func openMessages(in namespace: Namespace) -> [RemoteMessage]
    /// Has to ignore an id that is not open.
    func didAnswer(_ answer: MessageAnswer, in namespace: Namespace, at milliseconds: Int64, _ engine: ExecutionMachine)
}

extension ExecutionCommand.ReceiveMessage: EngineCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var runTarget: Target { remote.receiverID.isEmpty ? .none : .workflow(id: remote.receiverID, runID: "") }

    var expectedTasks: ExpectedTasks {
        switch remote.message.content {
        case .startChild(let child) where !remote.sender.isUnconfirmed:
            .firstTask(.workflow, id: child.workflowID, queue: child.taskQueue.name)
        case .signal, .cancel, .childEnd, .childConfirmed: .workflowTask(of: .init(workflowID: remote.receiverID))
        default: .none
        }
    }

    func collectNeeds(in _: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs) {
        for name in remote.otherReceivers { engine.need(name, at: milliseconds, &needs) }
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.scope.number == namespace, engine.scope.owns(remote.key.receiverHash) else { throw .moved }
        var answer = try take(remote, in: engine, &change)
        for follower in remote.decodedFollowers {
            guard let next = try? take(follower, in: engine, &change) else { break }
            answer.followers.append(next.encoded())
        }
        return .answered(answer)
    }

    private func take(_ remote: RemoteMessage, in engine: ExecutionMachine, _ change: inout Change)
        throws(ExecutionRejection) -> MessageAnswer
    {
        if let answer = engine.answers[remote.key, in: namespace], !change.injectedBugs.contains(.forgetsAnswers) {
            return answer
        }
        guard sentMilliseconds >= engine.answers.watermark else { throw .outdated }
        try engine.answers.requireRoom()
        guard var answer = engine.deliveries.act(on: remote, &change) else {
            throw .notReady("the receiver cannot take the message yet")
        }
        answer.id = remote.key.id
        engine.answers.insert(StoredAnswer(namespace: namespace, key: remote.key, answer: answer))
        return answer
    }
}

extension ExecutionCommand.AnswerMessages: EngineCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var runTarget: Target { run == 0 ? .none : .own(run) }
    var expectedTasks: ExpectedTasks { run == 0 ? .none : .nextWorkflowTask(of: run) }
    func receivers(from run: Execution) -> [RunName] { run.outbox.turnTakers }
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard run > 0 else {
            engine.entryIndex = change.index
            for case let source as any MessageSource in engine.components {
                for answer in answers { source.didAnswer(answer, in: engine.scope, at: change.now, engine) }
            }
            return .done
        }
        guard let sender = engine.lookUp(.index(run)) else { return .done }
        for answer in answers.flatMap(\.withFollowers) {
            // The answer may be a repetition.
            guard let place = sender.outbox.remote.firstIndex(where: { $0.key.id == answer.id }) else { continue }
            let remote = sender.outbox.remote[place]
            engine.update(sender, &change) { run, _ in run.outbox.removeRemote(at: place) }
            engine.deliveries.conclude(remote, at: place, of: sender, answer, &change)
        }
        return .done
    }
}

extension ExecutionCommand.ForgetAnswers: GroupCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        // A sender that is refused reaches the time of this entry, which must let it pass.
        guard milliseconds < max(change.now, engine.answers.aheadMilliseconds) else { throw .outdated }
        engine.answers.forget(keys, in: namespace, sentUntil: milliseconds)
        return .done
    }
}
