import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralRouter

/// How calls name a run without a workflow. Without a run id: the newest run.
package struct StandaloneName {
    let kind: RunKind
    let id: String
    let runID: String
    let namespace: String

    package init(_ kind: RunKind, id: String, runID: String, in namespace: String) {
        (self.kind, self.id, self.runID, self.namespace) = (kind, id, runID, namespace)
    }
}

// The long polls for runs without a workflow. When its time is up, a poll gets an empty answer, and its caller asks again.
extension Workflows {
    /// Answers with `response` once the run has ended.
    package func awaitEnd(
        of name: StandaloneName, for call: any ServiceCall, response: @escaping (Execution) -> any WireMessage
    ) {
        func wait(for run: Execution) { poll(run, followsChanges: false, call) { $0.isRunning ? nil : response($0) } }
        // A run that this node knows as running needs no read barrier: its end comes with a later entry.
        if !name.runID.isEmpty, !name.id.isEmpty, let number = engine.namespaces[name.namespace]?.number,
            let run = engine.run(workflowID: name.id, runID: name.runID, in: name.kind.section(of: number)),
            run.isRunning
        {
            return wait(for: run)
        }
        find(name, for: call, wait)
    }

    /// Answers with `response` once that is not nil.
    package func awaitState(
        of name: StandaloneName, for call: any ServiceCall, response: @escaping (Execution) -> (any WireMessage)?
    ) {
        find(name, for: call) { [self] in poll($0, followsChanges: true, call, response: response) }
    }

    /// Answers with `response` at once, or with a token of an earlier answer when the run has changed since.
    /// - Parameter response: gets the token for the next such call.
    package func awaitChange(
        of name: StandaloneName, after token: [UInt8], for call: any ServiceCall,
        response: @escaping (Execution, _ token: [UInt8]) -> any WireMessage
    ) {
        guard token.isEmpty || !name.runID.isEmpty else {
            return call.fail(.invalidArgument, "run id is required when long poll token is provided")
        }
        find(name, for: call) { [self] run in
            let seen = token.isEmpty ? HistoryPosition(run: run.id.index) : try? HistoryPosition(decoding: token)
            guard let seen, seen.run == run.id.index else {
                return call.fail(.invalidArgument, "long_poll_token is not of this run: ask without a token first")
            }
            poll(run, followsChanges: true, call) { run in
                let count = run.state.transitionCount
                guard count != seen.nextEventID || !run.isRunning else { return nil }
                return response(run, HistoryPosition(run: run.id.index, nextEventID: count).encoded())
            }
        }
    }

    private func find(_ name: StandaloneName, for call: any ServiceCall, _ body: @escaping (Execution) -> Void) {
        guard call.accept(unless: name.kind.problem(id: name.id)) else { return }
        read(for: call) { [runs] _ in
            runs.lookUp(.standalone(name.kind, id: name.id, runID: name.runID), in: name.namespace, for: call) { run in
                if let run { body(run) } else { ExecutionRejection.unknown(name.kind, id: name.id).fail(call) }
            }
        }
    }

    /// - Parameter response: nil as long as the call has to wait.
    private func poll(
        _ run: Execution, followsChanges: Bool, _ call: any ServiceCall,
        response: @escaping (Execution) -> (any WireMessage)?
    ) {
        func answer(_ run: Execution) -> Bool {
            guard let message = response(run) else { return false }
            call.respond(message.encoded())
            return true
        }
        guard !answer(run) else { return }
        let giveNothing = { call.respond([]) }
        runs.wait(for: run, followsChanges: followsChanges, call, timeout: (runs.longPoll(for: call), giveNothing)) {
            run, _ in answer(run)
        }
    }
}

extension RunKind {
    package func problem(id: String) -> String? { id.isEmpty ? "\(noun) ID is required" : nil }
}
