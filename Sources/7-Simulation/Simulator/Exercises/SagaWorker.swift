import RaftoralAuditor
import RaftoralBase
import RaftoralTemporalMessages

/// The worker of an `EndExercise`. It reads format 3, and its functions do what the words of their inputs say.
final class SagaWorker {
    enum Order: String {
        /// The function begins its step, and undoes it when it is cancelled.
        case books
        /// It awaits a child that books, and cancels it when it is cancelled itself.
        case delegates
        /// It starts a timer, which is no step.
        case sleeps
        /// Its code raises an exception until `isFixed`: in its first task, or in each later one.
        case breaksFirst, breaksLater
        /// It catches its cancellation until `isFixed`.
        case lingers
    }

    /// The delay of each child.
    var delayMilliseconds: Int64 = 0
    var isFixed = false
    private let client: Exercise

    init(_ client: Exercise) { self.client = client }

    static func childID(of id: String) -> String { id + "-child" }

    func begin() {
        client.serveActivities { [client] task in _ = try await client.complete(task) }
        client.serveWorkflows(key: FunctionCode.workerKey) { [self] id, task in
            guard let commands = commands(of: id, task.events) else {
                reportFailure(of: task)
                throw Exercise.Over()
            }
            var completion = task.completion(commands)
            completion.sdkMetadata = FunctionCode.metadata
            return completion
        }
    }

    /// As the SDKs do, it lets further attempts time out.
    private func reportFailure(of task: Exercise.WorkflowTask) {
        guard task.attempt == 1 else { return }
        let failure = Temporal.RespondWorkflowTaskFailedRequest(
            taskToken: task.taskToken, cause: .workflowWorkerUnhandledFailure, namespace: client.namespace)
        client.spawn { [client] in _ = try await client.answer(failure) }
    }

    /// Nil: the code raises an exception.
    private func commands(of id: String, _ events: [Temporal.HistoryEvent]) -> [Temporal.Command.Attributes]? {
        guard case .workflowExecutionStartedEventAttributes(let start)? = events.first?.attributes else { return [] }
        let orders = Temporal.text(of: start.input).split(separator: " ").compactMap { Order(rawValue: String($0)) }
        let isFirst = !events.has(.workflowTaskCompleted)
        if !isFixed, orders.contains(isFirst ? .breaksFirst : .breaksLater) { return nil }
        guard events.has(.workflowExecutionCancelRequested) else {
            return isFirst ? orders.compactMap { command(for: $0, of: id) } : []
        }
        if !isFixed, orders.contains(.lingers) { return [] }
        return unwinding(id, events)
    }

    private func command(for order: Order, of id: String) -> Temporal.Command.Attributes? {
        switch order {
        case .books: return step(EndModel.step)
        case .sleeps: return .startTimerCommandAttributes(.init(timerID: "sleep", startToFireTimeout: .forever))
        case .delegates:
            var child = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: Self.childID(of: id), workflowType: .init(name: client.name),
                input: Temporal.payloads(text: Order.books.rawValue), workflowTaskTimeout: Exercise.taskTimeout,
                parentClosePolicy: .requestCancel)
            // A header has the encoding of a memo.
            let delay = Temporal.Payload(data: Array("\(delayMilliseconds)".utf8))
            child.header = FunctionCode.header + Temporal.Memo(fields: ["raftoral-delay": delay.encoded()]).encoded()
            return .startChildWorkflowExecutionCommandAttributes(child)
        case .breaksFirst, .breaksLater, .lingers: return nil
        }
    }

    private func unwinding(_ id: String, _ events: [Temporal.HistoryEvent]) -> [Temporal.Command.Attributes] {
        if events.has(.startChildWorkflowExecutionInitiated), !events.has(.childWorkflowExecutionCanceled) {
            guard events.has(.childWorkflowExecutionStarted),
                !events.has(.requestCancelExternalWorkflowExecutionInitiated)
            else { return [] }
            let cancel = Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes(
                workflowID: Self.childID(of: id), childWorkflowOnly: true)
            return [.requestCancelExternalWorkflowExecutionCommandAttributes(cancel)]
        }
        let model = EndModel(Run(workflowID: id, runID: "", events: events))
        if !model.hasScheduled(EndModel.step) || model.hasCompleted(EndModel.compensation) {
            return [.cancelWorkflowExecutionCommandAttributes(.init())]
        }
        let mayUndo = model.hasCompleted(EndModel.step) && !model.hasScheduled(EndModel.compensation)
        return mayUndo ? [step(EndModel.compensation)] : []
    }

    private func step(_ id: String) -> Temporal.Command.Attributes {
        .scheduleActivityTaskCommandAttributes(.init(retried: id, queue: client.name))
    }
}
