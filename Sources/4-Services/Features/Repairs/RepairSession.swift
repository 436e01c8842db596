import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

/// Plans and carries out one repair. The planner reads only this group's store, so it runs again once other shards have answered
/// its questions about children and parents. No completion is called if the call fails.
struct RepairSession {
    enum Outcome: Sendable {
        case planned(PlannedRepair)
        case repeated(runID: String)
    }

    /// How often one repair asks other shards about further children and parents.
    static let inquiryRoundCountMax = 16

    let workflows: Workflows
    let namespace: String
    var call: any ServiceCall
    var options = RepairOptions()
    /// Has the reason, the identity and the request id of all resets.
    var request = Temporal.ResetWorkflowExecutionRequest()

    // MARK: - Planning

    /// - Parameter completion: gets nil if there is no such run.
    func plan(_ workflowID: String, run id: String, eventID: Int64 = 0, completion: @escaping (Outcome?) -> Void) {
        inquire { planner throws(StorageError) -> Outcome? in
            guard let run = try planner.family.listedRun(id, of: workflowID) else { return nil }
            if let result = try planner.result(for: run) { return .repeated(runID: result.state.runID) }
            return .planned(try planner.plan(run, eventID: eventID))
        } completion: {
            completion($0)
        }
    }

    func inquire<Output: Sendable>(
        knowing answers: [[UInt8]: ExamineRelativeResponse] = [:], round: Int = 0,
        _ query: @escaping @Sendable (RepairPlanner) throws(StorageError) -> Output,
        completion: @escaping (Output) -> Void
    ) {
        guard round <= Self.inquiryRoundCountMax else {
            return call.fail(.unavailable, "the workflow has kept changing while its repair was planned: try again")
        }
        VisibilityCalls(workflows: workflows).search(FilterSyntax(), in: namespace, for: call) {
            [options, request] search, _ throws(StorageError) -> (Output, [ExamineRelativeRequest]) in
            let planner = RepairPlanner(search, options, request: request)
            planner.family.answers = answers
            return (try query(planner), planner.family.questions)
        } completion: { output, questions in
            guard !questions.isEmpty else { return completion(output) }
            ask(questions[...], knowing: answers) {
                inquire(knowing: $0, round: round + 1, query, completion: completion)
            }
        }
    }

    /// Asks one question at a time, and none beyond the limits of a repair.
    private func ask(
        _ questions: ArraySlice<ExamineRelativeRequest>, knowing answers: [[UInt8]: ExamineRelativeResponse],
        completion: @escaping ([[UInt8]: ExamineRelativeResponse]) -> Void
    ) {
        var (answers, runCount, byteCount) = (answers, 0, 0)
        func ask(_ rest: ArraySlice<ExamineRelativeRequest>) {
            guard let question = rest.first, runCount <= RepairPlanner.repairedRunCountMax,
                byteCount <= RepairPlanner.repairedByteCountMax
            else { return completion(answers) }
            send(question) { answer in
                answers[question.encoded()] = answer
                (runCount, byteCount) = (runCount + Int(answer.runCount), byteCount + Int(answer.byteCount))
                ask(rest.dropFirst())
            }
        }
        ask(questions)
    }

    private func send(_ question: ExamineRelativeRequest, completion: @escaping (ExamineRelativeResponse) -> Void) {
        guard !question.filter.isEmpty else {
            return send(question, about: question.workflowID, completion: completion)
        }
        call.onCancel = workflows.router?.callShards(of: namespace, keepsTime: true, timeout: timeout) { _ in
            question
        } completion: { result in
            guard let shards = accept(result, about: "the runs of its schedule") else { return }
            completion(.init(mayHaveReacted: shards.contains { $0.answer.mayHaveReacted }))
        }
    }

    // MARK: - Resetting

    /// The repair has already reset a child.
    var isHalfway = false

    private var halfwayCall: AmendedCall {
        AmendedCall(call) { outcome, _ in
            // Callers repeat an unavailable call by themselves.
            guard let status = outcome.status, status.code != .unavailable else { return nil }
            let cause = status.message.dropLast(status.message.hasSuffix(".") ? 1 : 0)
            let text = "the repair has stopped halfway, and some child workflows are running again: \(cause). "
            let code = status.code == .resourceExhausted ? status.code : .failedPrecondition
            return .failure(GRPCStatus(code, text + "Repeat it to continue"), nil)
        }
    }

    /// If the call ends between two resets, the next one finds those children repaired, and continues with the rest.
    /// - Parameter completion: gets a session whose call says that it has stopped halfway, if it fails.
    func reset(
        children: ArraySlice<ExecutionCommand.Reset>, by principal: [UInt8], completion: @escaping (Self) -> Void
    ) {
        guard let next = children.first else { return completion(self) }
        var later = self
        if !isHalfway { (later.call, later.isHalfway) = (halfwayCall, true) }
        let proceed = { later.reset(children: children.dropFirst(), by: principal, completion: completion) }
        let id = next.request.workflowExecution?.workflowID ?? ""
        guard workflows.engine.namespaces[namespace]?.owns(id: id) == false else {
            return reset(next, by: principal) { _ in proceed() }
        }
        let command = ExecutionCommand.reset(next).encoded()
        send(ResetRelativeRequest(namespace: namespace, command: command, principal: principal), about: id) {
            _ in proceed()
        }
    }

    /// - Parameter completion: gets the id of the new run.
    func reset(_ planned: ExecutionCommand.Reset, by principal: [UInt8], completion: @escaping (String) -> Void) {
        ResetProposal(planned, in: namespace, for: call, workflows) { reset in
            workflows.dispatcher.propose(.reset(reset), in: namespace, by: principal) { result in
                if case .success(.started(_, let runID, _, _)) = result { return completion(runID) }
                call.respond(to: result) { _ in nil }
            }
        }.begin()
    }

    private func send<Request: MethodRequest>(
        _ request: Request, about workflowID: String, completion: @escaping (Request.Answer) -> Void
    ) {
        guard !call.isCancelled else { return }
        let target = GroupTarget.shard(namespace, hash: workflows.engine.namespaces.hash(of: workflowID, in: namespace))
        call.onCancel = workflows.router?.callGroup(target, request, timeout: timeout) { result in
            if let answer = accept(result, about: "workflow '\(workflowID)'") { completion(answer) }
        }
    }

    private var timeout: Nanoseconds { .milliseconds(workflows.node.limits.node.listMillisecondsMax) }

    private func accept<Answer>(_ result: Result<Answer, GRPCStatus>, about subject: String) -> Answer? {
        guard case .failure(let status) = result else { return try? result.get() }
        let isLost = status.code == .deadlineExceeded || status.code == .cancelled
        call.fail(isLost ? .unavailable : status.code, "\(subject): \(status.message)")
        return nil
    }
}

extension ExecutionCommand.Reset {
    /// Returns nil unless the bytes are the command of a reset.
    init?(command: [UInt8]) {
        guard case .reset(let reset)? = try? ExecutionCommand(stored: command) else { return nil }
        self = reset
    }
}
