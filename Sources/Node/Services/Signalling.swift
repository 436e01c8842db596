import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflow

// Signals and requests to cancel. They become the same commands as those of Temporal's clients.
extension WorkflowService {
    func signal(_ call: any ServiceCall, _ request: SignalWorkflowRequest) {
        guard !request.name.isEmpty else { return call.fail(.invalidArgument, "the signal's name is empty") }
        let texts = [request.name, request.requestID]
        guard fits(texts, request.value, call) else { return }
        send(to: request.workflowID, request.runID, texts, call, SignalWorkflowResponse()) { execution in
            .signal(
                .init(
                    request: Temporal.SignalWorkflowExecutionRequest(
                        workflowExecution: execution, signalName: request.name,
                        input: (request.value ?? .null).list, identity: "raftoral", requestID: request.requestID)))
        }
    }

    func cancel(_ call: any ServiceCall, _ request: CancelWorkflowRequest) {
        guard fits([request.reason], nil, call) else { return }
        send(to: request.workflowID, request.runID, [request.reason], call, CancelWorkflowResponse()) { execution in
            .cancel(
                .init(
                    request: Temporal.RequestCancelWorkflowExecutionRequest(
                        workflowExecution: execution, identity: "raftoral", reason: request.reason)))
        }
    }

    /// Temporal's commands may be larger than this API allows. False: the call has failed.
    func fits(_ texts: [String], _ payload: Payload?, _ call: any ServiceCall) -> Bool {
        let byteCount = texts.reduce(payload.map { $0.data.count + $0.encoding.utf8.count } ?? 0) { $0 + $1.utf8.count }
        let byteCountMax = node.limits.node.commandByteCountMax
        if byteCount > byteCountMax {
            call.fail(CommandError.tooLarge(byteCount: byteCount, byteCountMax: byteCountMax))
        }
        return byteCount <= byteCountMax
    }

    private func send(
        to workflowID: String, _ runID: RunID?, _ texts: [String], _ call: any ServiceCall, _ answer: any WireMessage,
        _ command: @escaping (Temporal.WorkflowExecution) -> ExecutionCommand
    ) {
        find(workflowID, runID, texts, call) { execution in
            TemporalService(node: node, group: group).execute(command(execution), for: call) { _ in answer }
        }
    }

    /// Calls `body` with the run as the public contract names it.
    /// - Parameter texts: what a command takes from the request.
    func find(
        _ workflowID: String, _ runID: RunID?, _ texts: [String], _ call: any ServiceCall,
        _ body: @escaping (Temporal.WorkflowExecution) -> Void
    ) {
        // Only calls from within the process can have them. The log would cut the text there, and this node's machine would not.
        guard !texts.contains(where: { $0.utf8.contains(0) }) else {
            return call.fail(.invalidArgument, "a text of the request has a NUL character in it")
        }
        node.read(group, stale: false, for: call) { machine throws(GRPCStatus) in
            let execution: Execution?
            if let runID {
                execution = runID.group == group.id ? machine.executions.run(runID.index) : nil
            } else {
                execution = machine.executions.run(workflowID: workflowID)
            }
            guard let execution, workflowID.isEmpty || execution.request.workflowID == workflowID else {
                // Throws when there is none at all.
                let run = try find(machine, workflowID: workflowID, runID: runID)
                throw run.isTooOld
            }
            body(execution.execution)
            return nil
        }
    }
}

extension WorkflowRun {
    /// What a call gets that only runs with a history of events can answer.
    var isTooOld: GRPCStatus {
        GRPCStatus(
            code: .failedPrecondition,
            message: "run '\(id)' is kept in its former format, which knows no signals, updates and progress: run "
                + "'raftoral cluster upgrade'")
    }
}
