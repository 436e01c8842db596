import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Runs `ObjectCode`. With `workerFaults` in the plan it drops some tasks, and answers others after their timeouts.
final class ObjectWorker {
    private typealias Completion = Temporal.RespondWorkflowTaskCompletedRequest

    private unowned let app: ObjectApp
    private let mishapsPerMille: Int
    private var random: SeededRandom
    /// The events up to the last task of each run with an activity, and those that the task has caused.
    private var assumptions: [String: (seen: [Temporal.HistoryEvent], history: AssumedHistory)] = [:]

    private static let stickyQueue = Temporal.TaskQueue(
        name: "objects-sticky", kind: .sticky, normalName: ObjectCode.queue.name)

    init(_ app: ObjectApp, hasMishaps: Bool) {
        self.app = app
        mishapsPerMille = hasMishaps ? 15 : 0
        random = app.outside.world.random("worker of objects")
    }

    private var caller: Caller { app.clients.caller }

    func begin() {
        for queue in [ObjectCode.queue, ObjectCode.queue, Self.stickyQueue] {
            serve(Temporal.PollWorkflowTaskQueueRequest(namespace: ObjectCode.namespace, taskQueue: queue)) {
                await self.take($0)
            }
        }
        serve(Temporal.PollActivityTaskQueueRequest(namespace: ObjectCode.namespace, taskQueue: ObjectCode.queue)) {
            await self.execute($0)
        }
    }

    private func serve<Poll: MethodRequest>(_ poll: Poll, _ handle: @escaping (Poll.Answer) async -> Void) {
        let loop = app.clients.machine.loop
        loop.run { [self] in
            while loop.isAlive, !app.isOver {
                let task = try? await caller.send(poll, timeout: 10).get()
                if let task { loop.run { await handle(task) } }
                await caller.sleep(milliseconds: task == nil ? 500 : 1)
            }
        }
    }

    /// Returns false if the task gets no answer.
    private func work() async -> Bool {
        let isLate = random.chance(perMille: mishapsPerMille)
        await caller.sleep(milliseconds: isLate ? 3_500 : random.drawLogarithmic(1...60))
        return !random.chance(perMille: mishapsPerMille)
    }

    func take(_ task: Temporal.PollWorkflowTaskQueueResponse) async {
        guard !task.taskToken.isEmpty, let run = task.workflowExecution, await work() else { return }
        guard !task.isEviction else {
            await caller.send(
                Temporal.RespondWorkflowTaskFailedRequest(taskToken: task.taskToken, namespace: ObjectCode.namespace))
            return
        }
        var events = Temporal.events(of: task.history)
        if events.count < task.startedEventID {
            guard let stored = await caller.history(of: run, in: ObjectCode.namespace) else { return }
            events = stored.filter { $0.eventID <= task.startedEventID }
        }
        guard events.count == task.startedEventID, events.last?.eventType == .workflowTaskStarted else { return }
        var request = decide(ObjectCode(run: run, events: events, callsSwift: app.isOfSwift))
        request.taskToken = task.taskToken
        if let history = AssumedHistory(after: task.startedEventID, request.commands.compactMap(\.attributes)) {
            assumptions[run.runID] = (events, history)
            request.stickyAttributes = .init(
                workerTaskQueue: Self.stickyQueue, scheduleToStartTimeout: .init(seconds: 2))
        }
        let answers = app.answers
        guard let response = try? await caller.send(request).get() else { return }
        await didStore(request, of: run, answers)
        for activity in response.activityTasks { await execute(activity) }
    }

    private func decide(_ code: ObjectCode) -> Completion {
        let request = Completion(commands: code.commands.map { .init(attributes: $0) }, namespace: ObjectCode.namespace)
        if request.completesRun, let objectID = ObjectID.text(ofCall: code.run.workflowID) {
            app.notes.noteOffer(by: code.run.runID, to: objectID, clears: code.method == .wipe, at: app.outside.now)
        }
        return request
    }

    private func didStore(_ request: Completion, of run: Temporal.WorkflowExecution, _ answers: ObjectNotes.Answers)
        async
    {
        guard request.completesRun else { return }
        answers.noteEnd(of: run.runID, at: app.outside.now)
        if app.notes.mayLoseCalls { _ = await app.read(run) }
    }

    private func execute(_ task: Temporal.PollActivityTaskQueueResponse) async {
        guard !task.taskToken.isEmpty, let run = task.workflowExecution, await work() else { return }
        guard app.outside.finishesSteps, let known = assumptions[run.runID],
            let history = known.history.adding([], of: task.activityID)
        else {
            await caller.send(
                Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: ObjectCode.namespace)
            )
            return
        }
        let decisions = decide(ObjectCode(run: run, events: known.seen + history.events, callsSwift: app.isOfSwift))
        let request = FinishStepRequest(
            taskToken: task.taskToken, namespace: ObjectCode.namespace, stickyQueue: Self.stickyQueue.name,
            decisions: decisions.encoded(), lastEventID: history.lastEventID)
        let answers = app.answers
        guard let response = try? await caller.send(request).get() else { return }
        if response.isDecided { await didStore(decisions, of: run, answers) }
        if let next = response.tasks.workflowTask { await take(next) }
    }
}

extension Temporal.RespondWorkflowTaskCompletedRequest {
    fileprivate var completesRun: Bool {
        if case .completeWorkflowExecutionCommandAttributes = commands.last?.attributes { true } else { false }
    }
}
