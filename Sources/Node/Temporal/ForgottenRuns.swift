import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflow

// Ended runs that the machine has forgotten. The state store of every node has them, with their histories.
extension Node {
    /// Completes with nil when no such run was forgotten.
    func forgottenRun(
        _ wanted: WantedExecution, of group: RaftGroup,
        completion: @escaping (Result<Execution?, StorageError>) -> Void
    ) {
        guard let store = stores[group.id], group.hasForgottenRuns else { return completion(.success(nil)) }
        store.execution(wanted, after: group.forgottenAt) { result in
            completion(
                result.flatMap { row in
                    guard let row else { return .success(nil) }
                    return Result { () throws(ImpossibleContent) in
                        try Execution(StoredExecution(row), group: group.id)
                    }.mapError { .damaged(file: "the state store", offset: 0, reason: $0.description) }
                })
        }
        requestTurn()
    }

    /// The last run of a workflow id of which the machine has none.
    func formerRun(
        _ id: String, for start: ExecutionCommand.Start? = nil, of group: RaftGroup,
        completion: @escaping (Result<FormerRun, StorageError>) -> Void
    ) {
        let (known, rules) = (group.appliedIndex, group.executions?.rules ?? Rules(level: 0))
        forgottenRun(.workflow(id: id, runID: ""), of: group) { result in
            completion(
                result.map { run in
                    FormerRun(
                        knownIndex: known, run: run?.id.index ?? 0, status: run?.state.status ?? .unspecified,
                        runID: run?.state.runID ?? "", requestID: run?.request.requestID ?? "", workflowID: id,
                        isJoined: start.flatMap { run?.wasJoined(by: $0, rules) } ?? false)
                })
        }
    }

    /// Forgotten runs that began before `index`, newest first, without their histories.
    func forgottenRuns(
        before index: LogIndex?, limit: Int, of group: RaftGroup,
        completion: @escaping (Result<[ListedRun], StorageError>) -> Void
    ) {
        guard let store = stores[group.id], group.hasForgottenRuns else { return completion(.success([])) }
        store.forgottenExecutions(before: index, limit: limit, after: group.forgottenAt) { result in
            completion(
                result.map { rows in
                    rows.compactMap { row in
                        (try? ExecutionState(stored: row.state)).map {
                            .execution(Execution(of: $0, index: row.index, group: group.id))
                        }
                    }
                })
        }
        requestTurn()
    }
}

extension RaftGroup {
    var hasForgottenRuns: Bool { (executions?.newestForgotten ?? 0) > 0 }
}

extension TemporalService {
    /// Gives the run to `body`, remembered or not. The call fails when there is none.
    func find(
        _ execution: Temporal.WorkflowExecution?, _ machine: ExecutionMachine, _ call: any ServiceCall,
        _ body: @escaping (Execution) -> Void
    ) {
        let execution = execution ?? Temporal.WorkflowExecution()
        if let run = machine.run(workflowID: execution.workflowID, runID: execution.runID) { return body(run) }
        find(.workflow(id: execution.workflowID, runID: execution.runID), call, body)
    }

    /// Gives a run that the machine does not know to `body`.
    func find(_ wanted: WantedExecution, _ call: any ServiceCall, _ body: @escaping (Execution) -> Void) {
        node.forgottenRun(wanted, of: group) { result in
            switch result {
            case .success(let run?): body(run)
            case .success(nil):
                let id = if case .workflow(let id, _) = wanted { id } else { "" }
                call.fail(.notFound, "workflow not found for ID: \(id)")
            case .failure(let error): call.fail(.unavailable, "the workflow cannot be read: \(error)")
            }
        }
    }

    /// Proposes the start. When what has become of earlier runs decides about it, the machine hears of those that it has forgotten.
    func propose(
        _ start: ExecutionCommand.Start, for call: any ServiceCall,
        completion: @escaping (Result<ExecutionResult, CommandError>) -> Void
    ) {
        guard let start = withFunction(start, call) else { return }
        let id = start.request.workflowID
        guard group.executions?.needsFormerRun(start) == true
        else { return propose(start, orAgainFor: call, completion) }
        node.formerRun(id, for: start, of: group) { result in
            switch result {
            case .success(let former):
                var start = start
                start.former = former
                propose(start, orAgainFor: call, completion)
            case .failure(let error):
                call.fail(.unavailable, "earlier runs of the workflow cannot be looked up: \(error)")
            }
        }
    }

    private func propose(
        _ start: ExecutionCommand.Start, orAgainFor call: any ServiceCall,
        _ completion: @escaping (Result<ExecutionResult, CommandError>) -> Void
    ) {
        node.propose(ExecutionCommand.start(start), to: group) { result in
            // Runs were forgotten in the meantime, this one's predecessor perhaps among them.
            if case .success(.refused(.outdated)) = result, !call.isCancelled {
                return propose(start, for: call, completion: completion)
            }
            completion(result)
        }
    }
}
