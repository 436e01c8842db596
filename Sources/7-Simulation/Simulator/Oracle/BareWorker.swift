import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The worker of bare engines. Its choices follow from the seed and from the order of the tasks, which no shard changes.
final class BareWorker {
    struct QueuedTask: Hashable {
        let run: BareCluster.RunKey
        /// The event that has scheduled an activity; 0 for a workflow task.
        var eventID: Int64 = 0
    }

    var queued: Set<QueuedTask> = []
    /// The plan is over.
    var isWindingDown = false
    private unowned let cluster: BareCluster
    private var random: SeededRandom
    private let workMillisecondsMax: UInt64
    /// After several spoilt tasks, a run makes signals wait. That is a delay, so without delays the second task takes no time.
    private let hurriesAfterRefusals: Bool
    private var refusedRuns: Set<BareCluster.RunKey> = []
    private var cache: [BareCluster.RunKey: WorkflowCode] = [:]
    private var failedActivityIDs: Set<String> = []
    private var tagCount = 0

    init(_ cluster: BareCluster, seed: UInt64, hurriesAfterRefusals: Bool) {
        (self.cluster, self.hurriesAfterRefusals) = (cluster, hurriesAfterRefusals)
        random = SeededRandom(seed: seed)
        workMillisecondsMax = random.pick([5, 30, 200]) ?? 1
    }

    /// Polls for the tasks that were queued since the last time.
    func poll() {
        for task in queued.sorted(by: { ($0.run, $0.eventID) < ($1.run, $1.eventID) }) where start(of: task) != nil {
            later { [self] in take(task) }
        }
        queued = []
    }

    private func later(_ action: @escaping () -> Void) {
        cluster.agenda.add(after: random.drawLogarithmic(1...workMillisecondsMax), action)
    }

    private func nextTag() -> String {
        tagCount += 1
        return "w\(tagCount)"
    }

    /// Returns nil if the task waits no more.
    private func start(of task: QueuedTask) -> ExecutionCommand? {
        let (run, index) = (cluster[task.run], task.run.index)
        guard task.eventID == 0 else {
            guard let activity = run.activities.element(ofEvent: task.eventID), activity.isWaiting else { return nil }
            return .startActivity(.init(run: index, scheduledEventID: task.eventID, attempt: activity.attempt))
        }
        guard let pending = run.workflowTask.pending, !pending.isStarted else { return nil }
        return .startWorkflowTask(
            .init(run: index, scheduledEventID: pending.scheduledEventID, attempt: pending.attempt))
    }

    private func take(_ task: QueuedTask) {
        let id = task.run.workflowID
        guard let start = start(of: task), case .task(let token) = cluster.call("a poll for \(id)", start, for: id)
        else { return }
        if task.eventID == 0 { decide(token, of: task.run) } else { execute(token, of: task.run) }
    }

    // MARK: - Workflow tasks

    private func decide(_ token: TaskToken, of run: BareCluster.RunKey) {
        let cached = cache.removeValue(forKey: run)
        guard let task = cluster[run].workflowTask.answer(token, hasCache: cached != nil) else { return }
        var code = cached ?? WorkflowCode()
        for event in Temporal.events(of: task.history) { code.apply(event) }
        let answer = { [self, code] in complete(task, token, of: run, code) }
        if refusedRuns.remove(run) != nil, hurriesAfterRefusals { answer() } else { later(answer) }
    }

    private func complete(
        _ task: Worker.WorkflowTask, _ token: TaskToken, of run: BareCluster.RunKey, _ replayed: WorkflowCode
    ) {
        var code = replayed
        let (id, tag) = (run.workflowID, nextTag())
        // The sequencing id would put a task boundary into the history.
        let messages = code.accept(
            task.messages.map { .init(id: $0.id, protocolInstanceID: $0.protocolInstanceID, body: $0.body) })
        let commands = code.commands(of: id, repeatsCron: !isWindingDown, tag: nextTag)
        cluster.auditor.note(Decision(digest: code.digest, commands: commands), tag: tag)
        let answers: [WorkflowCode.Command] = messages.map {
            .protocolMessageCommandAttributes(.init(messageID: $0.id))
        }
        let request = Temporal.RespondWorkflowTaskCompletedRequest(
            commands: (answers + commands).map { .init(attributes: $0) }, identity: tag, messages: messages)
        let call = cluster.auditor.call(.decision, tag, on: id)
        // A task that leaves no event need not be stored.
        call.mustAct = !request.commands.isEmpty
        let result = cluster.call(
            "decision \(tag) of \(id)", .completeWorkflowTask(.init(token: token, request: request)), for: id,
            noting: [call])
        guard case .completed(_, let activities, let resetEventID) = result else {
            refusedRuns.insert(run)
            return
        }
        if resetEventID == 0 { cache[run] = replayed }
        for activity in activities { execute(activity, of: run) }
    }

    // MARK: - Activities

    private func execute(_ token: TaskToken, of run: BareCluster.RunKey) {
        guard let task = cluster[run].activities.taskAnswer(token) else { return }
        cluster.auditor.note(Attempt(task))
        later { [self] in
            work(on: task, token, of: run.workflowID, beatCount: task.activityType?.name == "slow" ? 3 : 0)
        }
    }

    private func work(on task: Worker.ActivityTask, _ token: TaskToken, of id: String, beatCount: Int) {
        let (name, target) = ("activity \(task.activityID) of \(id)", ActivityTarget(token: token))
        func end(_ outcome: ActivityOutcome, _ content: [UInt8], noting calls: [Call] = []) {
            let end = ExecutionCommand.EndActivity(target: target, outcome: outcome, content: content)
            cluster.call(name, .endActivity(end), for: id, noting: calls)
        }
        guard beatCount == 0 else {
            if case .heartbeat(true, _, _) = cluster.call(name, .heartbeat(.init(target: target)), for: id) {
                return end(.canceled, [])
            }
            return cluster.agenda.add(after: 500) { [self] in work(on: task, token, of: id, beatCount: beatCount - 1) }
        }
        let isDoomed = task.activityType?.name == "doomed" && failedActivityIDs.insert(task.activityID).inserted
        if isDoomed || random.chance(perMille: 100) {
            let info = Temporal.ApplicationFailureInfo(nonRetryable: isDoomed)
            return end(
                .failed, Temporal.Failure(message: "no luck", failureInfo: .applicationFailureInfo(info)).encoded())
        }
        let tag = nextTag()
        end(.completed, Temporal.payloads(text: tag), noting: [cluster.auditor.call(.result, tag, on: id)])
    }
}
