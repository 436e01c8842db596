import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import RaftoralTransport

/// Brings tasks and workers together. Lives on the leader of the group; what waits is found again in the state by the next one.
///
/// A task is handed out by a command of the log, so that it belongs to one worker whatever becomes of the leader. A worker that
/// has gone meanwhile never keeps it: the task goes back at once.
final class TaskDispatcher {
    unowned let node: Node
    unowned let group: RaftGroup
    var queues: [TaskQueueKey: TaskQueue] = [:]
    var pollerCount = 0
    /// The term in which this node leads and knows the open tasks; 0 when it does not lead.
    private var term: UInt64 = 0
    /// Workers that may get a task by a command under way, by the request ids of their polls.
    var offered: [String: OfferedPoller] = [:]
    /// Of polls that come through other nodes, which ask again when the answer is lost, or the leader.
    var recentTasks = RecentTasks()
    lazy var workers = WorkerList(limits: node.limits.node)
    private(set) lazy var queries = PendingQueries(node: node, dispatcher: self)

    init(node: Node, group: RaftGroup) {
        self.node = node
        self.group = group
    }

    var isLeading: Bool { term > 0 }
    var machine: ExecutionMachine? { group.executions }
    var keepsTasksOfDeadPolls: Bool { node.configuration.injectedBugs.contains(.keepsTasksOfDeadPolls) }
    var now: Nanoseconds { node.environment.clock.now }

    // MARK: - Leading

    /// Called in every turn: becomes the leader's dispatcher, or stops being it.
    func followLeader() {
        let leading = group.isLeader ? group.core.term.rawValue : 0
        guard leading != term else { return }
        let wasLeading = isLeading
        term = leading
        if wasLeading { release() }
        if isLeading { rebuild() }
    }

    /// One pass over what is open.
    private func rebuild() {
        for run in machine?.allRuns() ?? [] where run.isRunning {
            if let task = run.state.workflowTask {
                if task.startedIndex == 0 {
                    enqueue(workflowTaskOf: run)
                } else {
                    recentTasks.add(run.token(of: task), of: RecentTasks.poll(of: task.requestID), now: now)
                }
            }
            for activity in run.state.activities where activity.isQueued {
                if activity.startedIndex == 0 {
                    enqueue(activity, of: run)
                } else {
                    recentTasks.add(run.token(of: activity), of: RecentTasks.poll(of: activity.requestID), now: now)
                }
            }
        }
    }

    /// The new leader has the tasks. The workers find it by themselves.
    private func release() {
        let waiting = queues.ordered { $0.key < $1.key }.flatMap { Array($0.value.pollers) }
        queues = [:]
        recentTasks = RecentTasks()
        pollerCount = 0
        for poller in waiting {
            poller.timer?.cancel()
            poller.call.fail(.unavailable, "another node leads: ask again")
        }
        queries.release()
    }

    func handle(_ effects: [ExecutionEffect]) {
        for case .handedOut(let requestID, let token) in effects { handOut(token, requestID) }
        guard isLeading, let machine else { return }
        for effect in effects {
            switch effect {
            case .workflowTaskQueued(let index):
                if let run = machine.run(index) { enqueue(workflowTaskOf: run) }
            case .activityQueued(let index, let scheduledEventID):
                guard let run = machine.run(index),
                    let activity = run.state.activities.first(where: { $0.scheduledEventID == scheduledEventID })
                else { continue }
                enqueue(activity, of: run)
            case .changed(let index), .closed(let index): queries.runChanged(index)
            case .handedOut, .forgotten, .updateRejected: continue
            }
        }
    }

    private func enqueue(_ activity: PendingActivity, of run: Execution) {
        add(
            .activity(run.id.index, scheduledEventID: activity.scheduledEventID),
            to: TaskQueueKey(name: activity.attributes.taskQueue?.name ?? "", kind: .activity))
    }

    private func enqueue(workflowTaskOf run: Execution) { add(.workflow(run.id.index), to: workflowQueue(of: run)) }

    /// The queue of the worker that has the run in its cache, as long as that worker polls.
    func workflowQueue(of run: Execution) -> TaskQueueKey {
        let sticky = run.state.sticky?.workerTaskQueue?.name ?? ""
        let normal = TaskQueueKey(name: run.request.taskQueue?.name ?? "", kind: .workflow)
        guard !sticky.isEmpty else { return normal }
        let key = TaskQueueKey(name: sticky, kind: .workflow)
        return isPolled(key) ? key : normal
    }

    private func isPolled(_ key: TaskQueueKey) -> Bool {
        guard let queue = queues[key], queue.polledAt > 0 else { return false }
        return !queue.pollers.isEmpty
            || now < queue.polledAt + .milliseconds(node.limits.node.stickyQueueMilliseconds)
    }

    func add(_ task: QueuedTask, to key: TaskQueueKey) {
        queues[key, default: TaskQueue()].add(task)
        match(key)
    }

    // MARK: - Polls

    func poll(_ key: TaskQueueKey, _ poller: Poller, ratePerSecond: Double? = nil) {
        guard !poller.call.isCancelled else { return }
        if let token = recentTasks.take(poller.call.callID) {
            return reclaim(token, for: poller, key) { [weak self] in
                self?.poll(key, poller, ratePerSecond: ratePerSecond)
            }
        }
        guard pollerCount < node.limits.node.pollCountMax else {
            return poller.call.fail(
                .resourceExhausted, "\(pollerCount) polls are waiting here: ask another node, or later")
        }
        let patience = pollTime(of: poller.call)
        poller.timer = node.environment.clock.schedule(after: patience) { [weak self] in self?.giveUp(poller, key) }
        poller.call.onCancel = { [weak self] in self?.pollerLeft(poller, key) }
        if key.kind == .activity { queues[key, default: TaskQueue()].limit(perSecond: ratePerSecond) }
        queues[key, default: TaskQueue()].add(poller, now: now)
        pollerCount += 1
        match(key)
    }

    /// An empty answer comes before the caller gives up, and after a minute at most.
    private func pollTime(of call: any ServiceCall) -> Nanoseconds {
        let longest = Nanoseconds.milliseconds(node.limits.node.pollMilliseconds)
        guard let deadline = call.deadline else { return longest }
        let left = deadline - min(deadline, now)
        return min(longest, max(left - min(left, .seconds(1)), left / 2))
    }

    private func giveUp(_ poller: Poller, _ key: TaskQueueKey) {
        guard remove(poller, key) else {
            poller.isOverdue = true
            return
        }
        poller.call.respond([])
    }

    /// A worker of its own queue that goes leaves its runs to the others at once.
    private func pollerLeft(_ poller: Poller, _ key: TaskQueueKey) {
        poller.timer?.cancel()
        guard remove(poller, key), poller.isSticky, queues[key]?.pollers.isEmpty == true else { return }
        abandon(key)
    }

    private func remove(_ poller: Poller, _ key: TaskQueueKey) -> Bool {
        guard queues[key]?.remove(poller) == true else { return false }
        pollerCount -= 1
        return true
    }

    /// Nobody polls this worker's queue any more: its tasks go to the queue that all poll.
    func abandon(_ key: TaskQueueKey) {
        for task in queues[key]?.abandon() ?? [] {
            switch task {
            case .workflow(let index): if let run = machine?.run(index) { enqueue(workflowTaskOf: run) }
            case .query(let number): queries.dispatch(number)
            case .activity: add(task, to: key)
            }
        }
    }

    /// Looks after queues that nobody polls, and after rates. Called with every tick.
    func tick() {
        followLeader()
        guard isLeading else { return }
        for (key, queue) in queues where queue.isUnused && now > queue.polledAt + .seconds(300) { queues[key] = nil }
        for (key, queue) in queues.filter({ !$0.value.tasks.isEmpty }).ordered(by: { $0.key < $1.key }) {
            if !queue.pollers.isEmpty {
                // Tasks that could not be handed out have stayed.
                match(key)
            } else if queue.isSticky, !isPolled(key) {
                abandon(key)
            }
        }
        recentTasks.forget(now: now)
        queries.tick()
    }

    // MARK: - Handing out

    func match(_ key: TaskQueueKey) {
        while let (task, poller) = queues[key]?.match(now: now) {
            pollerCount -= 1
            if !handOut(task, to: poller, key) { returnToQueue(poller, key) }
        }
        guard let until = queues[key]?.waitsUntil, until > now, queues[key]?.hasTimer == false else { return }
        queues[key]?.hasTimer = true
        _ = node.environment.clock.schedule(after: until - now) { [weak self] in
            self?.queues[key]?.hasTimer = false
            self?.match(key)
        }
    }

    func returnToQueue(_ poller: Poller, _ key: TaskQueueKey) {
        // A former leader has handed it a task, as was learned while it was in no queue.
        if let token = recentTasks.take(poller.call.callID) {
            return reclaim(token, for: poller, key) { [weak self] in
                self?.returnToQueue(poller, key)
                self?.match(key)
            }
        }
        guard !poller.call.isCancelled else { return }
        guard !poller.isOverdue else { return poller.call.respond([]) }
        queues[key, default: TaskQueue()].addFirst(poller)
        pollerCount += 1
    }

    /// Proposes a command until it is applied or another node leads. Applied a second time it does nothing.
    func insist(on command: ExecutionCommand) {
        node.propose(command, to: group) { [weak self] result in
            guard case .failure = result, let self, node.phase == .running else { return }
            _ = node.environment.clock.schedule(after: .milliseconds(200)) { [weak self] in self?.insist(on: command) }
        }
    }

    // MARK: - What is known of a queue

    func description(of key: TaskQueueKey) -> Temporal.DescribeTaskQueueResponse {
        queues[key]?.forgetPollers(before: now - min(now, .seconds(300)))
        let queue = queues[key]
        let wall = node.environment.clock.wallMilliseconds
        let pollers = (queue?.identities ?? [:]).ordered { $0.key < $1.key }.map { identity, time in
            Temporal.PollerInfo(
                lastAccessTime: Temporal.Timestamp(milliseconds: wall - Int64((now - time) / 1_000_000)),
                identity: identity, ratePerSecond: 100_000)
        }
        let stats = Temporal.TaskQueueStats(approximateBacklogCount: Int64(queue?.tasks.count ?? 0))
        return Temporal.DescribeTaskQueueResponse(pollers: pollers, stats: stats)
    }
}
