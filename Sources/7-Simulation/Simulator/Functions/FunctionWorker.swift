import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A worker that behaves as those of Raftoral's own SDKs do (SDKs/Python/raftoral/_worker). It keeps runs only to decide after a step.
final class FunctionWorker {
    let machine: ClientMachine
    let channel: AppChannel
    let rules: FunctionRules
    unowned let outside: Outside
    private var random: SeededRandom
    private let finisher: StepFinisher
    /// The events of each run's last task, and what follows from its command.
    private var assumptions: [String: (events: [Temporal.HistoryEvent], history: AssumedHistory)] = [:]

    private var bugEndsAt: Nanoseconds = 0

    /// Nobody polls it, so the tasks that no response carries take the normal queue.
    private static let stickyQueue = Temporal.TaskQueue(
        name: "app-sticky", kind: .sticky, normalName: FunctionCode.queue.name)
    private static let key = FunctionCode.workerKey
    private static let pollCount = 4

    init(_ outside: Outside, _ rules: FunctionRules, _ network: SimulatedNetwork) {
        (self.outside, self.rules) = (outside, rules)
        random = outside.world.random("function worker")
        machine = ClientMachine("f1", network, seed: random.next())
        finisher = StepFinisher(outside, on: machine, delaysTasks: false)
        channel = AppChannel(outside, rules, machine.environment)
    }

    func begin() {
        for _ in 0..<Self.pollCount {
            poll(Self.workflowPoll(Self.key)) { [self] task, _, _ in machine.loop.run { await self.decide(task) } }
            poll(Self.stepPoll(Self.key), take: execute)
        }
    }

    /// A worker that reads only the formats before 3 polls the same queue for this time.
    func addOlderWorker(for time: Nanoseconds) {
        poll(Self.workflowPoll("older/raftoral-2"), until: outside.now + time) { [rules] task, _, _ in
            if !task.isEviction { rules.olderWorkerGot(taskOf: task.workflowExecution) }
        }
        poll(Self.stepPoll("older"), until: outside.now + time) { [rules] task, _, _ in
            rules.olderWorkerGot(taskOf: task.workflowExecution)
        }
    }

    /// For this time, the code fails every workflow task, and a further worker has that code. Then one with the fix starts.
    func deployBug(_ name: String, for time: Nanoseconds) {
        let end = outside.now + time
        bugEndsAt = max(bugEndsAt, end)
        addWorker(name, until: end)
        machine.loop.run { [self] in
            await channel.sleep(time)
            addWorker("fixed-\(name)", until: outside.now + FunctionCode.lease)
        }
    }

    /// It gets tasks only through its sticky queue.
    private func addWorker(_ name: String, until end: Nanoseconds) {
        var request = Self.workflowPoll("\(name)/raftoral-3")
        request.taskQueue = .init(name: name, kind: .sticky, normalName: FunctionCode.queue.name)
        poll(request, until: end) { [self] task, _, _ in machine.loop.run { await self.decide(task) } }
    }

    func end() { machine.loop.crash(endWork: { _ in }, lastRites: channel.close) }

    private static func workflowPoll(_ key: String) -> Temporal.PollWorkflowTaskQueueRequest {
        .init(namespace: FunctionCode.namespace, taskQueue: FunctionCode.queue, identity: key, workerInstanceKey: key)
    }

    private static func stepPoll(_ key: String) -> Temporal.PollActivityTaskQueueRequest {
        .init(namespace: FunctionCode.namespace, taskQueue: FunctionCode.queue, identity: key, workerInstanceKey: key)
    }

    private func poll<Request: MethodRequest>(
        _ request: Request, until end: Nanoseconds = .max,
        take: @escaping (Request.Answer, _ sentAt: Nanoseconds, _ era: Int) -> Void
    ) {
        machine.loop.run { [self] in
            var pause = Nanoseconds.milliseconds(50)
            while outside.now < end {
                let (sentAt, era) = (outside.now, outside.era)
                if let task = try? await channel.send(request, as: .longPoll, timeout: FunctionCode.lease / 2).get() {
                    take(task, sentAt, era)
                    pause = .milliseconds(50)
                } else {
                    // The SDKs back off between connections instead.
                    pause = min(2 * pause, .seconds(1))
                }
                await channel.sleep(pause - min(pause, outside.now - sentAt))
            }
        }
    }

    private func execute(_ task: Temporal.PollActivityTaskQueueResponse, sentAt: Nanoseconds, era: Int) {
        if !task.taskToken.isEmpty { StepAttempt(task, sentAt: sentAt, era: era, on: self).begin() }
    }

    private func decide(_ task: Temporal.PollWorkflowTaskQueueResponse) async {
        guard !task.taskToken.isEmpty, let run = task.workflowExecution else { return }
        let hasBug = outside.now < bugEndsAt
        if hasBug { rules.didFail(taskOf: run) }
        let read = hasBug ? nil : await events(of: task)
        guard let events = read else {
            let failure = Temporal.RespondWorkflowTaskFailedRequest(
                taskToken: task.taskToken, cause: .workflowWorkerUnhandledFailure, namespace: FunctionCode.namespace)
            await channel.insist(failure) { false }
            return
        }
        let command = FunctionCode(events).nextCommand(of: run, isEager: random.chance(perMille: 500))
        var request = Temporal.RespondWorkflowTaskCompletedRequest(
            taskToken: task.taskToken, commands: command.map { [.init(attributes: $0)] } ?? [], identity: Self.key,
            namespace: FunctionCode.namespace, sdkMetadata: FunctionCode.metadata)
        if outside.finishesSteps, case .scheduleActivityTaskCommandAttributes = command {
            request.stickyAttributes = .init(
                workerTaskQueue: Self.stickyQueue, scheduleToStartTimeout: .init(seconds: 1))
        }
        let (sentAt, era) = (outside.now, outside.era)
        let answer = await channel.insist(request) { outside.now < sentAt + 2 * FunctionCode.lease }
        if case .success = answer { assume(command, after: events, in: run.runID) }
        for step in (try? answer.get())?.activityTasks ?? [] { execute(step, sentAt: sentAt, era: era) }
    }

    private func assume(
        _ command: Temporal.Command.Attributes?, after events: [Temporal.HistoryEvent], in runID: String
    ) {
        assumptions[runID] = command.flatMap { AssumedHistory(after: Int64(events.count), [$0]) }.map { (events, $0) }
    }

    /// Returns false if the cluster refuses the result.
    func report(_ result: [UInt8], of attempt: StepAttempt) async -> Bool {
        let (task, run) = (attempt.task, attempt.run)
        guard outside.finishesSteps, attempt.batches.isEmpty else {
            let request = Temporal.RespondActivityTaskCompletedRequest(
                taskToken: task.taskToken, result: result, namespace: FunctionCode.namespace)
            return (try? await channel.insist(request).get()) != nil
        }
        var request = FinishStepRequest(
            taskToken: task.taskToken, result: result, identity: outside.nextTag(), namespace: FunctionCode.namespace,
            stickyQueue: Self.stickyQueue.name)
        var events: [Temporal.HistoryEvent] = []
        var command: Temporal.Command.Attributes?
        if task.attempt == 1, task.retryPolicy?.maximumAttempts != 1, let known = assumptions[run.runID],
            let history = known.history.adding(result, of: task.activityID)
        {
            events = known.events + history.events
            command = FunctionCode(events).nextCommand(of: run, isEager: random.chance(perMille: 500))
            request.decisions = Worker.Completion(commands: [.init(attributes: command)]).encoded()
            request.lastEventID = history.lastEventID
        }
        let (sentAt, era) = (outside.now, outside.era)
        let response = await finisher.finish(request, in: run.runID) { [channel] in await channel.insist($0) }
        guard let response, case let tasks = response.tasks else { return false }
        if response.isDecided { assume(command, after: events, in: run.runID) }
        for step in tasks.activityTasks { execute(step, sentAt: sentAt, era: era) }
        if let next = tasks.workflowTask { machine.loop.run { await self.decide(next) } }
        return true
    }

    private func events(of task: Temporal.PollWorkflowTaskQueueResponse) async -> [Temporal.HistoryEvent]? {
        guard !task.isEviction else { return nil }
        var events = Temporal.events(of: task.history)
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: FunctionCode.namespace, execution: task.workflowExecution, nextPageToken: task.nextPageToken)
        // The task in the response to a result has only the new events.
        if events.first?.eventID != 1 {
            request.nextPageToken = []
            guard let page = try? await channel.insist(request).get() else { return nil }
            events = Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        }
        while !request.nextPageToken.isEmpty {
            guard let page = try? await channel.insist(request).get() else { return nil }
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        }
        return events.filter { $0.eventID <= task.startedEventID }
    }
}
