import RaftoralTemporalMessages

/// The workflows of `Families`. A parent has four children:
/// - One times out at once, so its end races with the answer to its start.
/// - Two execute an activity, await two signals, signal the parent, continue as new, and return the signals.
/// - The last one begins just before the parent ends, and has to be terminated.
enum Family {
    static let limitedType = "limited"
    static let lateType = "late"
    /// The runs of the first three children.
    static let awaitedRunCount: Int64 = 5

    private typealias Commands = [Temporal.Command.Attributes]
    private static let (workers, signals) = (["a", "b"], ["1", "2"])

    static func decide(_ task: Exercise.WorkflowTask, queue: String) -> [Temporal.Command.Attributes] {
        let (id, events) = (task.workflowExecution?.workflowID ?? "", task.events)
        let parts = id.split(separator: "/").map(String.init)
        // The input varies the hashes of the children between seeds.
        guard parts.count > 1 else { return parent(events, prefix: "\(id)/\(Temporal.text(of: events.start.input))/") }
        return child(events, of: parts[0], role: parts[parts.count - 1], queue: queue)
    }

    /// Judges the history of a parent that has completed.
    static func problem(in events: [Temporal.HistoryEvent]) -> String? {
        let expected: [(Temporal.EventType, Int)] = [
            (.childWorkflowExecutionTimedOut, 1), (.childWorkflowExecutionCompleted, workers.count),
            (.externalWorkflowExecutionSignaled, workers.count * signals.count),
            (.startChildWorkflowExecutionFailed, 0),
        ]
        for (type, count) in expected where events.count(of: type) != count {
            return "has \(events.count(of: type)) times \(type)"
        }
        var started: Set<Int64> = []
        for event in events {
            switch event.attributes {
            case .childWorkflowExecutionStartedEventAttributes?: started.insert(event.eventID)
            case .childWorkflowExecutionTimedOutEventAttributes(let end)?:
                if !started.contains(end.startedEventID) { return "has the end of a child before its start" }
            case .childWorkflowExecutionCompletedEventAttributes(let end)?:
                let result = Temporal.text(of: end.result)
                if result != signals.joined() { return "has a child that got the signals '\(result)'" }
            default: break
            }
        }
        let names = events.compactMap(\.signalName).sorted()
        return names == workers ? nil : "has the signals \(names)"
    }

    private static func parent(_ events: [Temporal.HistoryEvent], prefix: String) -> Commands {
        func start(_ role: String, type: String, timeout: Temporal.Duration? = nil) -> Temporal.Command.Attributes {
            .startChildWorkflowExecutionCommandAttributes(
                .init(
                    workflowID: prefix + role, workflowType: .init(name: type),
                    taskQueue: type == limitedType ? nil : .init(name: "unserved"), workflowRunTimeout: timeout,
                    workflowTaskTimeout: Exercise.taskTimeout))
        }
        guard events.has(.startChildWorkflowExecutionInitiated) else {
            return [start("brief", type: "brief", timeout: .init(milliseconds: 1))]
                + workers.map { start($0, type: limitedType) }
        }
        guard events.count(of: .childWorkflowExecutionStarted) > workers.count else { return [] }
        guard events.has(.signalExternalWorkflowExecutionInitiated) else {
            return signals.flatMap { name in workers.map { signal(name, to: prefix + $0, isChild: true) } }
        }
        guard events.count(of: .childWorkflowExecutionCompleted) >= workers.count,
            events.has(.childWorkflowExecutionTimedOut),
            events.count(of: .externalWorkflowExecutionSignaled) >= workers.count * signals.count
        else { return [] }
        guard events.has(.timerStarted) else {
            return [
                start("late", type: lateType),
                .startTimerCommandAttributes(.init(timerID: "end", startToFireTimeout: .init(milliseconds: 1))),
            ]
        }
        return [.completeWorkflowExecutionCommandAttributes(.init())]
    }

    private static func child(_ events: [Temporal.HistoryEvent], of parent: String, role: String, queue: String)
        -> Commands
    {
        let received = events.compactMap(\.signalName).joined()
        guard events.start.continuedExecutionRunID.isEmpty else {
            let result = Temporal.payloads(text: Temporal.text(of: events.start.input) + received)
            return [.completeWorkflowExecutionCommandAttributes(.init(result: result))]
        }
        guard events.has(.activityTaskScheduled) else {
            return [.scheduleActivityTaskCommandAttributes(.init(retried: "work", queue: queue))]
        }
        guard events.has(.activityTaskCompleted), received.count >= signals.count else { return [] }
        guard events.has(.signalExternalWorkflowExecutionInitiated) else {
            return [signal(role, to: parent, isChild: false)]
        }
        guard events.has(.externalWorkflowExecutionSignaled) else { return [] }
        return [.continueAsNewWorkflowExecutionCommandAttributes(.init(input: Temporal.payloads(text: received)))]
    }

    private static func signal(_ name: String, to id: String, isChild: Bool) -> Temporal.Command.Attributes {
        .signalExternalWorkflowExecutionCommandAttributes(
            .init(execution: .init(workflowID: id), signalName: name, childWorkflowOnly: isChild))
    }
}
