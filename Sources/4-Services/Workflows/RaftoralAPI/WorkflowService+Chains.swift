import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter

// A call for a Swift run that has continued as new is for the newest run of its chain.
extension WorkflowService {
    /// As `find`, but gives `body` the newest run of the chain.
    package func findCurrent(
        _ request: any RunRequest, _ call: any ServiceCall, _ body: @escaping (Execution) -> Void
    ) {
        find(request, call) { follow($0, call, body) }
    }

    /// Gives `body` the newest run of the chain: this one, unless it has continued.
    func follow(_ run: Execution, _ call: any ServiceCall, _ body: @escaping (Execution) -> Void) {
        guard run.swift.hasContinued, let next = run.nextRunID else { return body(run) }
        runs.lookUp(.workflow(id: run.request.workflowID, runID: ""), in: namespace, for: call) { newest in
            if let newest, newest.state.firstRunID == run.state.firstRunID, !newest.swift.hasContinued {
                return body(newest)
            }
            // Another workflow has the id by now.
            find(next, beside: run, call) { follow($0, call, body) }
        }
    }

    /// Finds another run of the workflow id in a later turn, so that a long chain neither blocks the loop nor fills the stack.
    package func find(
        _ runID: String, beside run: Execution, _ call: any ServiceCall, _ body: @escaping (Execution) -> Void
    ) {
        _ = node.clock.schedule(after: 0) {
            guard !call.isCancelled else { return }
            runs.find(.workflow(id: run.request.workflowID, runID: runID), in: namespace, for: call, body)
        }
    }

    /// Gives `body` the run that a Swift run continues, if that is needed and still there, and the run itself as it is then.
    func findPrevious(
        of run: Execution, if isNeeded: Bool, _ call: any ServiceCall,
        _ body: @escaping (_ previous: Execution?, _ run: Execution) -> Void
    ) {
        guard isNeeded, run.isSwiftWorkflow, let runID = run.swift.previousRunID else { return body(nil, run) }
        runs.lookUp(.workflow(id: run.request.workflowID, runID: runID), in: namespace, for: call) { previous in
            // The run may have left memory during the read.
            runs.find(.index(run.id.index), in: namespace, for: call) { body(previous, $0) }
        }
    }

    /// Proposes a command for the run. If the run has continued before the command is applied, `again` gets the newest run.
    package func propose(
        _ command: ExecutionCommand, to run: Execution, _ call: any ServiceCall, again: @escaping (Execution) -> Void,
        applied: @escaping (ExecutionResult) -> Void
    ) {
        dispatcher.propose(command, in: namespace, by: call.principal) { result in
            guard run.isSwiftWorkflow, case .success(.refused(.notFound(let reason))) = result else {
                if let result = call.succeeded(result) { applied(result) }
                return
            }
            runs.find(.index(run.id.index), in: namespace, for: call) { ended in
                ended.swift.hasContinued ? follow(ended, call, again) : call.fail(.notFound, reason)
            }
        }
    }
}
