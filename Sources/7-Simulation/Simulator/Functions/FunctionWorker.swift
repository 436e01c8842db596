import RaftoralAuditor
import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A worker that behaves as those of Raftoral's own SDKs do (SDKs/Python/raftoral/_worker), without a cache of runs.
final class FunctionWorker {
    let machine: ClientMachine
    let channel: AppChannel
    let rules: FunctionRules
    unowned let outside: Outside
    private var random: SeededRandom

    private static let key = "app/raftoral-2"
    private static let pollCount = 4

    init(_ outside: Outside, _ rules: FunctionRules, _ network: SimulatedNetwork) {
        (self.outside, self.rules) = (outside, rules)
        random = outside.world.random("function worker")
        machine = ClientMachine("f1", network, seed: random.next())
        channel = AppChannel(outside, rules, machine.environment)
    }

    func begin() {
        for _ in 0..<Self.pollCount {
            poll(Self.workflowPoll(Self.key)) { [self] task, _, _ in machine.loop.run { await self.decide(task) } }
            poll(Self.stepPoll(Self.key), take: execute)
        }
    }

    /// A worker of release 0.5.0 polls the same queue for this time.
    func addOlderWorker(for time: Nanoseconds) {
        poll(Self.workflowPoll("older"), until: outside.now + time) { [rules] task, _, _ in
            if !task.isEviction { rules.olderWorkerGot(taskOf: task.workflowExecution) }
        }
        poll(Self.stepPoll("older"), until: outside.now + time) { [rules] task, _, _ in
            rules.olderWorkerGot(taskOf: task.workflowExecution)
        }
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
        guard let events = await events(of: task) else {
            let failure = Temporal.RespondWorkflowTaskFailedRequest(
                taskToken: task.taskToken, cause: .workflowWorkerUnhandledFailure, namespace: FunctionCode.namespace)
            await channel.insist(failure) { false }
            return
        }
        let command = FunctionCode(events).nextCommand(of: run, isEager: random.chance(perMille: 500))
        let request = Temporal.RespondWorkflowTaskCompletedRequest(
            taskToken: task.taskToken, commands: command.map { [.init(attributes: $0)] } ?? [], identity: Self.key,
            namespace: FunctionCode.namespace, sdkMetadata: FunctionCode.metadata)
        let (sentAt, era) = (outside.now, outside.era)
        let answer = await channel.insist(request) { outside.now < sentAt + 2 * FunctionCode.lease }
        for step in (try? answer.get())?.activityTasks ?? [] { execute(step, sentAt: sentAt, era: era) }
    }

    private func events(of task: Temporal.PollWorkflowTaskQueueResponse) async -> [Temporal.HistoryEvent]? {
        guard !task.isEviction else { return nil }
        var events = Temporal.events(of: task.history)
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: FunctionCode.namespace, execution: task.workflowExecution, nextPageToken: task.nextPageToken)
        while !request.nextPageToken.isEmpty {
            guard let page = try? await channel.insist(request).get() else { return nil }
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        }
        return events.filter { $0.eventID <= task.startedEventID }
    }
}
