import RaftoralBase
@_spi(Injected) import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

// A freeze ends the waits for updates, and SDKs send those again that are not accepted yet. The worker's answer has waited too. If it
// comes first and continues the workflow as new, the next run would take the repetition for another update.
extension UpdateCalls {
    /// For this long after the pause of a split, an update is also looked for in the runs that have continued as new since.
    private static let repeatedUpdateMilliseconds: UInt64 = 10_000
    /// The runs of one workflow in which an update is looked for after a split.
    static let repeatedUpdateRunCountMax = 16

    var expectsRepetitions: Bool {
        engine.split != nil
            && workflows.lastFreeze.hasHeld(
                namespaceNumber, within: Self.repeatedUpdateMilliseconds, now: node.clock.now)
    }

    var forgetsInterrupted: Bool { node.configuration.injectedBugs.contains(.forgetsInterruptedUpdates) }

    /// Gives `body` the run that has the update, once that has the callbacks of this request too. Nil: the update is new.
    func joinInterrupted(
        _ request: Temporal.UpdateWorkflowExecutionRequest, of workflowID: String, _ call: any ServiceCall,
        _ body: @escaping (Execution?) -> Void
    ) {
        findInterrupted(request.updateID, of: workflowID, call) { found in
            // An ended run answers with the outcome, which takes the place of the callbacks.
            guard let run = found, run.isRunning, !request.callbacks.isEmpty else { return body(found) }
            // The entry names the run, because that may continue as new first.
            var pinned = request
            pinned.workflowExecution = run.execution
            dispatcher.propose(.update(request: pinned), in: namespace, by: call.principal) { result in
                if case .success(.refused(.notFound)) = result { return body(nil) }
                if call.succeeded(result) != nil { body(run) }
            }
        }
    }

    /// Gives `body` the newest run that has the update; nil unless the run that was frozen has it too.
    private func findInterrupted(
        _ updateID: String, of workflowID: String, _ call: any ServiceCall, _ body: @escaping (Execution?) -> Void
    ) {
        let splitIndex: LogIndex = engine.split?.source?.splitIndex ?? 0
        func search(_ runID: String, count: Int, found: Execution?) {
            runs.lookUp(.workflow(id: workflowID, runID: runID), in: namespace, for: call) { run in
                guard let run, count <= Self.repeatedUpdateRunCountMax else { return body(nil) }
                let isKnown =
                    !run.history.has(run.updates.outcomeEventID(ofUpdate: updateID, engine.rules))
                    || run.updates.stage(ofUpdate: updateID, engine.rules) != .unknown
                let newest: Execution? = found ?? (isKnown ? run : nil)
                guard run.id.index > splitIndex else { return body(isKnown ? newest : nil) }
                let proceed: () -> Void = {
                    guard let previous = run.swift.previousRunID else { return body(nil) }
                    search(previous, count: count + 1, found: newest)
                }
                if run.history.has(1) { return proceed() }
                runs.withEvents(of: run, from: 1, byteCountMax: 0, for: call, proceed)
            }
        }
        workflows.read(for: call) { _ in search("", count: 1, found: nil) }
    }
}
