import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

/// More starts than a quota allows come through several nodes at once. Then a signal fills the namespace, and a deletion frees it.
enum QuotaScenario {
    static let rule = "a quota refuses exactly the starts beyond it"

    private enum Outcome: Equatable {
        case started(runID: String)
        case tooMany, full
    }

    private static let (quota, startCount, byteCount) = (2, 5, 4 << 10)

    static func write(_ script: Script) {
        let name = script.name
        let limits: [String: Int64] = [
            NamespaceLimit.running.rawValue: Int64(quota), NamespaceLimit.storedBytes.rawValue: Int64(byteCount),
            NamespaceLimit.signals.rawValue: 1,
        ]
        script.call(
            Temporal.RegisterNamespaceRequest(
                namespace: name, workflowExecutionRetentionPeriod: Script.forever, data: script.client.placement),
            repeated: .alreadyExists)
        script.call(SetNamespaceLimitsRequest(namespace: name, limits: limits))
        var (started, answerCount): ([Temporal.WorkflowExecution], Int) = ([], 0)
        script.run {
            script.client.declareLimit(quota, of: .quota(namespace: name))
            for id in (1...startCount).map({ "run-\($0)" }) {
                start(id, script, over: script.client.connect()) { outcome in
                    if case .started(let runID) = outcome { started.append(.init(workflowID: id, runID: runID)) }
                    answerCount += 1
                }
            }
        }
        script.wait(for: "the answers to the starts", until: { answerCount == startCount })
        // Without a retention, a node that knows no leader answers from its own state.
        script.call(GetNamespaceUsageRequest(namespace: name, retentionSeconds: 1)) {
            script.require(
                started.count == quota && $0.runningCount == quota,
                "\(started.count) have started, \($0.runningCount) run")
        }
        script.add { next in
            let first = started.first ?? .init()
            start(first.workflowID, script) {
                script.require($0 == .started(runID: first.runID), "a repeated start gets \($0)")
                next()
            }
        }
        fillAndFree(script) { started.first }
        script.call(Temporal.DeleteNamespaceRequest(namespace: name), repeated: .notFound)
    }

    private static func fillAndFree(_ script: Script, run: @escaping () -> Temporal.WorkflowExecution?) {
        func signal(_ id: String) -> Temporal.SignalWorkflowExecutionRequest {
            .init(
                namespace: script.name, workflowExecution: run(), signalName: "fill",
                input: Temporal.payloads(text: String(repeating: "x", count: byteCount)), requestID: id)
        }
        script.call(signal("first"))
        script.expectRefusal(of: signal("second"), with: .invalidArgument)
        script.wait(for: "a full namespace", look: { report in start("late", script) { report($0 == .full) } })
        script.call(
            Temporal.DeleteWorkflowExecutionRequest(namespace: script.name, workflowExecution: run()),
            repeated: .notFound)
        // A late copy of an earlier start may take the place of the deleted run.
        script.wait(for: "free space", look: { report in start("late", script) { report($0 != .full) } })
    }

    /// An overloaded node refuses with the same code, so only the message tells a quota.
    private static func start(
        _ id: String, _ script: Script, over connection: NodeConnection? = nil, completion: @escaping (Outcome) -> Void
    ) {
        var request = script.client.startRequest(id)
        request.namespace = script.name
        script.client.call(
            ScenarioClient.Path.startWorkflowExecution, request, Temporal.StartWorkflowExecutionResponse.self,
            over: connection, expects: { $0.code == .resourceExhausted && $0.message.contains("its quota") },
            completion: { result in
                switch result {
                case .success(let response): completion(.started(runID: response.runID))
                case .failure(let status): completion(status.message.contains("stored") ? .full : .tooMany)
                }
            })
    }
}
