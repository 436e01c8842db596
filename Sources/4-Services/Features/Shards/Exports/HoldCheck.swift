import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// What other shards have to confirm before a move holds a run.
///
/// An import sends each message again that has no answer in the sender's history. So an unanswered message must not have acted, and
/// must not act later. Both are sure if the move holds its receiver, and that shard has no answer to it.
///
/// - Each page of a move asks all shards about its families, because any shard may have the member that matches the
///   query.
/// - A move lists no runs while a paused schedule has a start in flight, because the schedule would repeat that start
///   in the other cluster.
///
/// A copy of a message that the network delays from before the hold until after `--finish` can still act in the old
/// cluster if the move has a query. Otherwise the closed namespace refuses it.
struct HoldCheck {
    private var questions: [CheckHoldRequest] = []
    /// The ids of the messages that the questions are about. The hold waits for the answers to all others.
    private(set) var messageIDs: [Int64] = []

    init(of run: Execution, for holder: String) {
        guard let namespace = run.namespace, !run.isHeld, run.isRunning else { return }
        // An earlier run also sends the messages that this one has inherited.
        let own = run.outbox.remote.filter { !$0.receiverID.isEmpty && $0.sender.run == run.id.index }
        messageIDs = own.map(\.key.id)
        questions = own.map {
            CheckHoldRequest(
                shardNamespace: namespace.name, holder: holder, workflowID: $0.receiverID, keys: [$0.key.encoded()])
        }.merged(by: { UTF8Key($0.workflowID) }) { $0.keys += $1.keys }
        guard let parent = run.state.parent, !namespace.owns(id: parent.execution.workflowID) else { return }
        questions.append(
            CheckHoldRequest(
                shardNamespace: namespace.name, workflowID: parent.execution.workflowID, parentRun: parent.run.rawValue,
                childID: run.request.workflowID))
    }

    /// Fails the call at the first obstacle.
    func ask(_ workflows: Workflows, for call: any ServiceCall, then proceed: @escaping () -> Void) {
        var rest = self
        guard let question = rest.questions.popLast() else { return proceed() }
        let name = question.shardNamespace
        let hash = workflows.engine.namespaces.hash(of: question.workflowID, in: name)
        workflows.router?.callGroup(.shard(name, hash: hash), question, timeout: workflows.patience(of: call)) {
            guard let answer = call.accept(ofPeer: $0), !call.isCancelled else { return }
            guard answer.obstacle.isEmpty else { return call.fail(.failedPrecondition, answer.obstacle) }
            rest.ask(workflows, for: call, then: proceed)
        }
    }

    // MARK: - In the other shard

    static func answer(_ call: any ServiceCall, _ request: CheckHoldRequest, _ workflows: Workflows) {
        guard let keys = try? request.keys.map({ try MessageKey(decoding: $0) }) else {
            return call.fail(.invalidArgument, "the key of a message cannot be read")
        }
        let (id, name, isParent) = (request.workflowID, request.shardNamespace, !request.childID.isEmpty)
        workflows.read(for: call) { _ in
            workflows.runs.lookUp(
                isParent ? .index(LogIndex(request.parentRun)) : .workflow(id: id, runID: ""), in: name, for: call
            ) { run in
                let engine = workflows.engine
                guard let shard = engine.namespaces[name], shard.owns(id: id) else { return call.failAsMoved() }
                var obstacle: String?
                if isParent {
                    obstacle = run?.obstacle(toHoldingChild: request.childID)
                } else if run?.hold.current?.holder != request.holder
                    || keys.contains(where: { engine.answers[$0, in: shard.number] != nil })
                {
                    obstacle = "its message to workflow '\(id)' in another group has no answer yet"
                }
                call.respond(CheckHoldResponse(obstacle: obstacle ?? ""))
            }
        }
    }
}

extension Execution {
    /// No export has the messages of an ended run, and the answer to a start may bring a parent close policy.
    fileprivate func obstacle(toHoldingChild id: String) -> String? {
        if isRunning { return isHeld ? nil : "its parent '\(request.workflowID)' is not held yet" }
        let isClosing = state.undeliveredMessages.contains {
            switch $0.content {
            case .parentClosed(let closed): closed.child.workflowID.isExactly(id)
            case .startChild(let child): child.workflowID.isExactly(id)
            default: false
            }
        }
        return isClosing ? "its parent '\(request.workflowID)' is applying its close policies" : nil
    }
}
