import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Serves the leaders of other shards: it takes their messages, and says which of their answers have arrived.
struct MessageCalls {
    let workflows: Workflows

    func deliver(_ call: any ServiceCall, _ request: DeliverMessagesRequest) {
        guard (1...MessageLine.carriedMessageCountMax).contains(request.messages.count),
            let messages = try? request.messages.map({ try RemoteMessage(decoding: $0) })
        else {
            return call.fail(
                .invalidArgument, "a call has 1 to \(MessageLine.carriedMessageCountMax) readable messages")
        }
        guard let name = workflows.engine.namespaces[number: request.namespaceNumber]?.name else {
            reached("messages arrive at a group that has lost their namespace")
            return call.failAsMoved()
        }
        var response = DeliverMessagesResponse(answers: messages.map { _ in [] })
        var openCount = messages.count
        for (place, remote) in messages.enumerated() {
            let command = ExecutionCommand.ReceiveMessage(
                namespace: request.namespaceNumber, remote: owned(remote), sentMilliseconds: request.sentMilliseconds)
            receive(command, in: name, for: call) { answer in
                response.answers[place] = answer?.encoded() ?? []
                openCount -= 1
                if openCount == 0 { call.respond(response) }
            }
        }
    }

    /// A Swift run needs an owner in its own group. One that was meant for workers waits for those of this group.
    private func owned(_ remote: RemoteMessage) -> RemoteMessage {
        guard remote.message.function?.owner.isNode != false else { return remote }
        var owned = remote
        owned.message.function?.owner = workflows.node.id
        owned.message.function?.ownerIncarnation = workflows.node.incarnation
        return owned
    }

    /// Gives `completion` nil if the message has to be sent again.
    private func receive(
        _ command: ExecutionCommand.ReceiveMessage, in namespace: String, for call: any ServiceCall,
        completion: @escaping (MessageAnswer?) -> Void
    ) {
        // A repeated batch needs entries only for its rest, so it ends in time even in a slow group.
        let engine = workflows.engine
        if command.remote.followers.isEmpty, let known = engine.answers[command.remote.key, in: command.namespace],
            !workflows.node.configuration.injectedBugs.contains(.forgetsAnswers)
        {
            reached("a message from another shard arrives twice")
            return completion(known)
        }
        func propose() {
            workflows.dispatcher.propose(.receiveMessage(command), in: namespace) { result in
                if case .success(.answered(let answer)) = result { completion(answer) } else { completion(nil) }
            }
        }
        guard case .startChild(let child)? = command.remote.message.content,
            let zone = CronSchedule.zoneName(in: child.cronSchedule)
        else { return propose() }
        workflows.zones.load(zone, for: call) { problem in
            guard let problem else { return propose() }
            workflows.node.log(
                .warning, "a child workflow waits for its time zone",
                ["namespace": "\(namespace)", "workflow": "\(child.workflowID)", "reason": "\(problem)"])
            completion(nil)
        }
    }

    /// A message is committed before it is sent. So one that a later read does not find has had its answer.
    func confirm(_ call: any ServiceCall, _ request: ConfirmAnswersRequest) {
        guard request.keys.count <= AnswerSweeper.confirmedAnswerCountMax,
            let keys = try? request.keys.map({ try MessageKey(decoding: $0) })
        else {
            return call.fail(
                .invalidArgument, "a call has up to \(AnswerSweeper.confirmedAnswerCountMax) readable keys")
        }
        let number = request.namespaceNumber
        workflows.read(for: call) { _ in
            guard !keys.isEmpty else { return call.respond(ConfirmAnswersResponse()) }
            workflows.runs.scan(for: call, of: number) { database throws(StorageError) in
                try MessageRow.absent(keys, of: number, in: database)
            } completion: { absent in
                let engine = workflows.engine
                guard let namespace = engine.namespaces[number: number] else { return call.failAsMoved() }
                let open = Set(workflows.messageSources.flatMap { $0.openMessages(in: namespace) }.map(\.key.id))
                let confirmed = absent.filter { namespace.owns($0.senderHash) && !open.contains($0.id) }
                call.respond(
                    ConfirmAnswersResponse(
                        keys: confirmed.map { $0.encoded() }, milliseconds: workflows.machine.logMilliseconds))
            }
        }
    }

    func findPartners(_ call: any ServiceCall, _ request: FindPartnersRequest) {
        guard let partners = try? request.partners.map({ try Partner(decoding: $0) }) else {
            return call.fail(.invalidArgument, "the partners cannot be read")
        }
        workflows.read(for: call) { engine in
            guard let namespace = engine.namespaces[request.namespace] else {
                return call.failForUnknownNamespace(request.namespace)
            }
            // A child may have yet to arrive.
            guard namespace.record.journal?.isUnfinished != true else { return call.respond(FindPartnersResponse()) }
            let chains = StoredChains(
                namespace: namespace.number, expiry: namespace.expiry(at: engine.newestMilliseconds))
            // A caller that has missed a halving also asks about the other half, whose absence here says nothing.
            let (owned, rewind) = (partners.map { namespace.owns(id: $0.workflowID) }, engine.rewinds.last)
            workflows.runs.scan(for: call, of: namespace.number) { database throws(StorageError) in
                try zip(partners, owned).map { asked, isOwned throws(StorageError) in
                    var partner = isOwned ? try chains.find(asked, in: database) : asked
                    partner.isRewound = rewind != nil
                    partner.rewind = isOwned ? rewind : nil
                    return partner.encoded()
                }
            } completion: {
                call.respond(FindPartnersResponse(partners: $0))
            }
        }
    }
}
