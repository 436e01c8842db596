import RaftoralTemporalMessages

/// A parent signals one child, cancels another one, and sees a third one fail. Then it completes, and leaves a child with each
/// parent close policy.
enum ChildScenario {
    static let rule = "each child starts once, and ends as its parent decides"

    private static let children: [(role: String, Temporal.ParentClosePolicy, Temporal.WorkflowExecutionStatus)] = [
        ("signalled", .abandon, .completed), ("cancelled", .abandon, .canceled), ("failing", .abandon, .failed),
        ("terminated", .terminate, .terminated), ("asked", .requestCancel, .canceled), ("left", .abandon, .running),
    ]
    private static let ends: [Temporal.EventType] = [
        .childWorkflowExecutionCompleted, .childWorkflowExecutionCanceled, .childWorkflowExecutionFailed,
    ]

    static func write(_ script: Script) {
        let name = script.name
        script.call(script.client.startRequest(name))
        script.serveWorkflows { $0.workflowExecution?.workflowID == name ? parent($0.events, name) : child($0.events) }
        script.wait(for: name, toBe: .completed)
        for (role, _, status) in children { script.wait(for: "\(name)-\(role)", toBe: status) }
        script.readHistory(of: name) { events in
            let once = ends + [.externalWorkflowExecutionSignaled, .externalWorkflowExecutionCancelRequested]
            for type in once { script.require(events.count(of: type) == 1, "\(events.count(of: type)) times \(type)") }
            script.require(events.count(of: .childWorkflowExecutionStarted) == children.count, "a child starts twice")
            for case .childWorkflowExecutionCompletedEventAttributes(let end)? in events.map(\.attributes) {
                script.require(Temporal.text(of: end.result) == "go", "the signalled child has another result")
            }
        }
        script.readHistory(of: "\(name)-left") {
            script.require(!$0.has(.workflowExecutionCancelRequested), "the abandoned child is cancelled")
        }
        script.terminate("\(name)-left")
    }

    private static func parent(_ events: [Temporal.HistoryEvent], _ name: String) -> [Temporal.Command.Attributes] {
        guard events.has(.startChildWorkflowExecutionInitiated) else {
            return children.map { role, policy, _ in
                .startChildWorkflowExecutionCommandAttributes(
                    .init(
                        workflowID: "\(name)-\(role)", workflowType: .init(name: role),
                        workflowTaskTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
                        parentClosePolicy: policy))
            }
        }
        guard events.count(of: .childWorkflowExecutionStarted) >= children.count else { return [] }
        guard events.has(.signalExternalWorkflowExecutionInitiated) else {
            return [
                .signalExternalWorkflowExecutionCommandAttributes(
                    .init(execution: .init(workflowID: "\(name)-signalled"), signalName: "go", childWorkflowOnly: true)),
                .requestCancelExternalWorkflowExecutionCommandAttributes(
                    .init(workflowID: "\(name)-cancelled", childWorkflowOnly: true)),
            ]
        }
        return ends.allSatisfy(events.has) ? [.completeWorkflowExecutionCommandAttributes(.init())] : []
    }

    private static func child(_ events: [Temporal.HistoryEvent]) -> [Temporal.Command.Attributes] {
        if events.start.workflowType?.name == "failing" {
            return [.failWorkflowExecutionCommandAttributes(.init(failure: Temporal.Failure(message: "no").encoded()))]
        }
        if events.has(.workflowExecutionCancelRequested) { return [.cancelWorkflowExecutionCommandAttributes(.init())] }
        let signals = events.compactMap(\.signalName).joined()
        guard !signals.isEmpty else { return [] }
        return [.completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: signals)))]
    }
}
