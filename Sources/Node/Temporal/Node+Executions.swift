import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRaft
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflow

// The way of the runs that SDK workers advance through the node.

extension RaftGroup {
    var executions: ExecutionMachine? { workflows?.executions }
}

extension Node {
    /// Completes with what the machine answered.
    func propose(
        _ command: ExecutionCommand, to group: RaftGroup?,
        completion: @escaping (Result<ExecutionResult, CommandError>) -> Void
    ) {
        guard let group else { return completion(.failure(.shuttingDown)) }
        let offers = dispatcher?.takeOffers(for: command) ?? []
        propose(ProposedCommand(.execution(command, offers: offers)), to: group) { [weak self] outcome in
            self?.dispatcher?.settle(offers, isKnown: (try? outcome.get()) != nil)
            switch outcome {
            case .success(.execution(let result)): completion(.success(result))
            case .success(.workflow(let result)): completion(.failure(.outcomeUnknown("\(result)")))
            case .success(.undecodable(let reason)): completion(.failure(.outcomeUnknown(reason)))
            case .success(.membership): completion(.failure(.outcomeUnknown("answered by another machine")))
            case .failure(let error): completion(.failure(error))
            }
        }
    }

    /// What the applied commands have led to since the last time.
    func performExecutionEffects(of group: RaftGroup) {
        guard let workflows = group.workflows else { return }
        dispatcher?.followLeader()
        leaderChannels.follow(group.leader)
        workflows.takeExecutionEffects { effects in
            if effects.contains(where: \.isForgotten) { group.forgottenAt = group.appliedIndex }
            dispatcher?.handle(effects)
            runWaiters.handle(effects)
            advanceExecutions(of: group)
        }
    }

    /// The leader proposes that runs advance in which something is due.
    func advanceExecutions(of group: RaftGroup) {
        guard group.isLeader, group.advancesUnderWay == 0, let machine = group.executions else { return }
        if let due = group.workflows?.housekeepingMilliseconds, due <= stampMilliseconds(for: group) {
            // No run has the index 0: the command only tells the time.
            advance(0, afterLookingUp: nil, in: group)
        }
        guard let next = machine.nextDeadlineMilliseconds else { return }
        let time = stampMilliseconds(for: group)
        guard next <= time else { return }
        let countMax = limits.node.timerBatchCountMax
        for run in machine.dueRuns(at: time, limit: countMax) {
            // Each child begins with an entry of its own.
            let messageCount = machine.run(run)?.state.outboxWaitMilliseconds == 0 ? countMax : 1
            let ids = machine.run(run)?.state.outbox.prefix(messageCount).map(machine.idToLookUp) ?? []
            // The store answers in order, but later than entries without a lookup are proposed.
            for id in ids.isEmpty ? [nil] : ids.prefix(while: { ($0 == nil) == (ids[0] == nil) }) {
                advance(run, afterLookingUp: id, in: group)
            }
        }
    }

    private func advance(_ run: LogIndex, afterLookingUp workflowID: String?, in group: RaftGroup) {
        group.advancesUnderWay += 1
        let advance = { [weak self, weak group] (former: FormerRun?) -> Void in
            self?.propose(.advance(.init(run: run, former: former)), to: group) { [weak group] _ in
                group?.advancesUnderWay -= 1
            }
        }
        guard let workflowID else { return advance(nil) }
        formerRun(workflowID, of: group) { [clock = environment.clock] result in
            if case .success(let former) = result { return advance(former) }
            // The child waits for another lookup. The timers of its parent still have to fire.
            _ = clock.schedule(after: .milliseconds(100)) { advance(nil) }
        }
    }

    // MARK: - Calls that the leader answers

    /// Has the leader of the group answer the call. Asks again when there is another one, as long as the caller waits.
    func forwardToLeader(_ call: any ServiceCall, _ path: String, _ request: [UInt8], in group: RaftGroup) {
        guard !call.isCancelled else { return }
        guard phase == .running else { return call.fail(CommandError.shuttingDown) }
        let leader = group.leader
        guard leader != .none, leader != id, let address = address(of: leader) else {
            return forwardLater(call, path, request, in: group)
        }
        let now = environment.clock.now
        let timeout = call.deadline.map { $0 - min($0, now) } ?? .milliseconds(2 * limits.node.pollMilliseconds)
        let call = call.callID.isEmpty ? RelayedCall(call, id: makeRequestID(), isForwarded: false) : call
        let message = ForwardedCall(method: path, request: request, callID: call.callID)
        let forwarded = leaderChannels.call(message, at: address, timeout: max(1, timeout)) { [weak self] result in
            switch result {
            case .success(let bytes):
                guard let answer = try? ForwardedAnswer(decoding: bytes) else {
                    return call.fail(.internalError, "the leader's answer cannot be read")
                }
                if call.isCancelled { self?.dispatcher?.release(path, answer.response) }
                answer.give(to: call)
            case .failure(let status) where status.code == .unavailable:
                self?.forwardLater(call, path, request, in: group)
            case .failure(let status): call.fail(status)
            }
        }
        call.onCancel = { [weak forwarded] in forwarded?.cancel() }
    }

    private func forwardLater(_ call: any ServiceCall, _ path: String, _ request: [UInt8], in group: RaftGroup) {
        _ = environment.clock.schedule(after: .milliseconds(20)) { [weak self] in
            guard let self, !call.isCancelled else { return }
            answerTemporalCall(call, path, request)
        }
    }

    /// A call that another node has got and that this one is to answer.
    func answerForwarded(_ call: any ServiceCall, _ forwarded: ForwardedCall) {
        let call = RelayedCall(call, id: forwarded.callID, isForwarded: true)
        answerTemporalCall(call, forwarded.method, forwarded.request)
    }
}

extension ForwardedAnswer {
    fileprivate func give(to call: any ServiceCall) {
        guard let code = GRPCCode(rawValue: UInt8(clamping: code)), code != .ok else { return call.respond(response) }
        call.fail(GRPCStatus(code, message), details: details.isEmpty ? nil : StatusDetails(encoded: details))
    }
}

/// A call that one node has got and the leader answers, seen from either of them.
private final class RelayedCall: ServiceCall {
    private let call: any ServiceCall
    let callID: String
    let isForwarded: Bool

    init(_ call: any ServiceCall, id: String, isForwarded: Bool) {
        self.call = call
        callID = id
        self.isForwarded = isForwarded
    }

    var onCancel: (() -> Void)? {
        get { call.onCancel }
        set { call.onCancel = newValue }
    }
    var isCancelled: Bool { call.isCancelled }
    var deadline: Nanoseconds? { call.deadline }
    var trace: TraceContext? { call.trace }
    var obstacleToWaiting: GRPCStatus? { call.obstacleToWaiting }
    var supportedFeatures: String { call.supportedFeatures }

    func respond(_ bytes: [UInt8]) {
        if isForwarded { call.respond(ForwardedAnswer(response: bytes)) } else { call.respond(bytes) }
    }

    func fail(_ status: GRPCStatus) { fail(status, details: nil) }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        // After `UNAVAILABLE` the asking node looks for the leader again.
        guard isForwarded, status.code != .unavailable else { return call.fail(status, details: details) }
        call.respond(
            ForwardedAnswer(
                code: UInt32(status.code.rawValue), message: status.message, details: details?.encoded ?? []))
    }
}

extension Node {
    /// The calls of the public API that only the leader answers.
    func answerTemporalCall(_ call: any ServiceCall, _ path: String, _ bytes: [UInt8]) {
        guard let group = groups[.firstWorkflows] else {
            return call.fail(.unimplemented, "there are no workflows here")
        }
        // The leader changed on the way: the node that was asked looks for the new one.
        if call.isForwarded, !group.isLeader { return call.fail(.unavailable, "node \(id) does not lead any more") }
        let service = TemporalService(node: self, group: group)
        func decode<Request: WireMessage>(_ answer: (any ServiceCall, Request) -> Void) {
            do { answer(call, try Request(decoding: bytes)) } catch { call.fail(.invalidArgument, "\(error)") }
        }
        switch path {
        case TemporalWorkflowServicePath.pollWorkflowTaskQueue: decode(service.pollWorkflowTaskQueue)
        case TemporalWorkflowServicePath.pollActivityTaskQueue: decode(service.pollActivityTaskQueue)
        case TemporalWorkflowServicePath.shutdownWorker: decode(service.shutdownWorker)
        case TemporalWorkflowServicePath.recordWorkerHeartbeat: decode(service.recordWorkerHeartbeat)
        case TemporalWorkflowServicePath.listWorkers: decode(service.listWorkers)
        case TemporalWorkflowServicePath.countWorkers: decode(service.countWorkers)
        case TemporalWorkflowServicePath.describeWorker: decode(service.describeWorker)
        case TemporalWorkflowServicePath.respondQueryTaskCompleted: decode(service.respondQueryTaskCompleted)
        case TemporalWorkflowServicePath.queryWorkflow: decode(service.queryWorkflow)
        case TemporalWorkflowServicePath.describeTaskQueue: decode(service.describeTaskQueue)
        default: call.fail(.unimplemented, "\(path) is answered by every node")
        }
    }
}
