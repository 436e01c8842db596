import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter

/// Requeues tasks that were handed out and have not reached a worker, also after a split has taken their run to another group.
/// A second return of a token does nothing.
final class TaskReturns {
    weak var router: Router?
    var foreign = ForeignHandOuts()
    private let group: any Group
    private let machine: EngineMachine

    init(_ group: any Group, _ machine: EngineMachine) { (self.group, self.machine) = (group, machine) }

    func requeue(workflowTask token: TaskToken) { propose(.returnWorkflowTask(token: token), token) }
    func requeue(activity token: TaskToken) { propose(.returnActivity(token: token), token) }

    /// A token does not say which kind of task it has, so one of the two commands does nothing.
    func requeue(_ token: TaskToken) {
        requeue(workflowTask: token)
        requeue(activity: token)
    }

    /// For the answer to a forwarded poll that has come after its worker has gone.
    func requeue(encoded bytes: [UInt8]?) {
        // Queries have tokens of another kind, without a run.
        guard let bytes, !bytes.isEmpty, let token = try? TaskToken(decoding: bytes), token.run > 0 else { return }
        requeue(token)
    }

    /// Precondition: this node will deliver no task of these offers.
    func askLeader(toRequeue requestIDs: [String]) {
        let request = ReturnTaskRequest(requestIDs: requestIDs.suffix(ForeignHandOuts.countMax))
        router?.call(request, timeout: .seconds(1)) { _ in }
    }

    func returnTask(_ call: any ServiceCall, _ request: ReturnTaskRequest) {
        requeue(encoded: request.taskToken)
        if !request.requestIDs.isEmpty { for token in foreign.take(Set(request.requestIDs)) { requeue(token) } }
        call.respond(MessageResponse(success: true))
    }

    /// Returns false unless another group has the task's run. If that one is down, the task times out.
    func passOn(_ token: TaskToken, in namespace: Namespace.Number) -> Bool {
        let engine = machine.engine
        let hasMoved =
            engine.hasMoved(namespace) && !group.node.configuration.injectedBugs.contains(.keepsTasksOfMovedRuns)
        let isHere = engine.namespaces[held: namespace]?.owns(token.workflowHash) ?? !hasMoved
        guard token.workflowHash != 0, !isHere else { return false }
        let target = GroupTarget.shardOfNumber(namespace, hash: token.workflowHash)
        let timeout = Nanoseconds.milliseconds(group.node.limits.node.proposalTimeoutMilliseconds)
        router?.call(ReturnTaskRequest(taskToken: token.encoded()), at: target, timeout: timeout) { _ in }
        return true
    }

    /// Proposes the command until it is applied.
    private func propose(_ command: ExecutionCommand, _ token: TaskToken, in namespace: Namespace.Number? = nil) {
        group.propose(command) { [weak self] result in
            guard let self else { return }
            let namespace = namespace ?? machine.engine.cache[token.run]?.state.namespace
            if let namespace, passOn(token, in: namespace) { return }
            // A frozen run takes it after the split.
            if case .success(let outcome) = result, outcome != .refused(.moved) { return }
            guard group.node.phase == .running else { return }
            _ = group.node.clock.schedule(after: .milliseconds(200)) { [weak self] in
                self?.propose(command, token, in: namespace)
            }
        }
    }
}
