import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralTemporalMessages

/// Brings tasks and workers together. Lives on the leader of the group; what waits is found again in the state store by the next one.
///
/// A task is handed out by a command of the log, so that it belongs to one worker whatever becomes of the leader. A worker that
/// has gone meanwhile never keeps it: the task goes back at once.
///
/// The leader alone orders tasks. It keeps the head of each lane (a priority and a fairness key) in memory, and chooses
/// among lanes by stride scheduling. A stored turn for each task, as in Temporal, would make the turns replicated
/// state, and a changed weight would not reach the tasks that wait. So a new leader begins turns and rates anew, and no
/// task of a queue with a rate is handed out eagerly.
package final class TaskDispatcher {
    package let node: NodeContext
    package let group: any Group
    private let machine: EngineMachine
    private(set) var queues: [TaskQueueKey: TaskQueue] = [:]
    /// The queues that were looked up last, by `TaskQueueKey.slot`. A workflow looks up the same few a dozen times.
    private var recentQueues = [TaskQueue?](repeating: nil, count: TaskQueueKey.slotCount)
    /// The tasks that wait in memory, in one queue each.
    private(set) var entries: [QueuedTask: TaskQueue.Entry] = [:]
    /// Queues to check on the next tick: sticky queues with tasks, and queues in which a task's proposal failed.
    var watched: Set<TaskQueueKey> = []
    /// A queue that is not among `queues` has no tasks.
    var knowsAllQueues = false
    /// The cluster has had no other leader, and no runs before this one.
    private(set) var isFirstLeader: Bool
    private var sweepAt: Nanoseconds = 0
    private(set) lazy var polls = Polls(
        on: node, refusal: "polls are waiting here: ask another node, or later"
    ) { [unowned self] in queue($0) }
    /// Workers that have shut down. A follower knows only its own callers.
    var endedWorkers: EndedWorkers
    /// The term in which this node leads and knows the open tasks; 0 when it does not lead.
    private var term: UInt64 = 0
    /// Workers that may get a task by a command under way, by the request ids of their polls.
    var offered = OfferedPollers()
    var nextWithdrawalAt: Nanoseconds = 0
    var completions = UnappliedCompletions()
    /// The tasks of forwarded polls. A node forwards a poll again when it loses the answer or the leader.
    var recentTasks = RecentTasks()
    package lazy var workers = WorkerList(limits: node.limits.node)
    private(set) lazy var queries = PendingQueries(node: node, dispatcher: self)
    var carriedQueries: CarriedQueries
    private(set) lazy var staleCaches = StaleCaches(self)
    private(set) lazy var weakTarget = WeakTarget(self)
    private(set) lazy var notices = TaskNotices(self)
    /// The stalled tasks whose success would earn further retries.
    var probed: [LogIndex: StoredTask] = [:]
    var rateSharing: RateSharing?
    let returns: TaskReturns
    let batcher: HandOutBatcher
    let startedAt: Nanoseconds

    init(_ group: any Group, _ machine: EngineMachine) {
        node = group.node
        self.machine = machine
        self.group = group
        batcher = HandOutBatcher(group, machine)
        returns = TaskReturns(group, machine)
        startedAt = group.node.clock.now
        endedWorkers = EndedWorkers(limits: group.node.limits.node)
        carriedQueries = CarriedQueries(limits: group.node.limits.node)
        isFirstLeader = node.incarnation <= 1 && machine.engine.runningCount == 0
        takeHandOuts()
    }

    /// Every node notes the tasks of forwarded polls, because it may be the next leader. The store has those of earlier entries.
    func takeHandOuts() {
        for handOut in machine.handOuts { recentTasks.add(handOut.token, of: PollCopy(handOut.poll), now: now) }
        machine.handOuts = []
    }

    var stalled: StalledTasks { StalledTasks(dispatcher: self) }
    package var isLeading: Bool { term > 0 }
    package var engine: ExecutionMachine { machine.engine }
    var injectedBugs: InjectedBugs { node.configuration.injectedBugs }
    package var now: Nanoseconds { node.clock.now }

    // MARK: - Leading

    /// Called in every turn: becomes the leader's dispatcher, or stops being it.
    func followLeader() {
        let leading = group.isInCharge ? group.term.rawValue : 0
        if isFirstLeader, leading == 0, isLeading || group.leader != .none { isFirstLeader = false }
        guard leading != term else { return }
        let wasLeading = isLeading
        term = leading
        if wasLeading { stepDown() }
        knowsAllQueues = engine.runningCount == 0
        if isLeading { resumeAdmissions() }
    }

    /// The new leader has the tasks. The workers find it by themselves.
    private func stepDown() {
        for call in drop(queues.values.ordered { $0.key < $1.key }) { call.sendToLeader() }
        watched = []
        probed = [:]
        queries.failAll()
    }

    /// Polls and queries follow their namespace. The store has the tasks of one that the group owns again.
    private func followOwnership() {
        knowsAllQueues = false
        let left = queues.values.filter { hasMoved($0.key.namespace, from: $0.range) }
        for call in drop(left.ordered { $0.key < $1.key }) { call.failAsMoved() }
        queries.failMoved()
        resumeAdmissions()
    }

    /// A whole split may be applied before its effects are handled, so the dispatcher may never see the freeze.
    private func hasMoved(_ namespace: Namespace.Number, from range: HashRange) -> Bool {
        engine.namespaces[number: namespace].map { $0.range != range } ?? engine.mayHaveMoved(namespace)
    }

    /// A poll of a spread namespace has to come from a lobby, or it would miss the tasks of the other shards.
    private func isMisplaced(_ poller: Poller) -> Bool {
        poller.isVisit ? engine.mayHaveMoved(poller.key.namespace) : hasMoved(poller.key.namespace, from: .whole)
    }

    /// Returns the calls of the polls that have waited in these queues.
    private func drop(_ old: [TaskQueue]) -> [any ServiceCall] {
        let calls = polls.removeAll(from: old) + notices.removeAll(from: old)
        for queue in old {
            queue.timer?.cancel()
            for entry in queue.entries { remove(entry.task) }
            queues[queue.key] = nil
            recentQueues[queue.key.slot] = nil
        }
        return calls
    }

    // MARK: - Tasks

    func handle(_ effects: [ExecutionEffect]) {
        carriedQueries.handle(effects, now: now)
        for case .handedOut(let requestID, let token) in effects { handOut(token, requestID) }
        guard isLeading else { return }
        for effect in effects {
            switch effect {
            case .workflowTaskQueued(let index):
                withdraw(.stalled(index))
                enqueue(.workflow(index))
            case .activityQueued(let index, let scheduledEventID):
                enqueue(.activity(index, scheduledEventID: scheduledEventID))
            case .activityWithdrawn(let index, let scheduledEventID):
                withdraw(.activity(index, scheduledEventID: scheduledEventID))
            case .handedOut(_, let token):
                // A former leader may have done it.
                withdraw(.workflow(token.run))
                withdraw(.stalled(token.run))
                withdraw(.activity(token.run, scheduledEventID: token.scheduledEventID))
            case .closed(let index), .workflowTaskWithdrawn(let index):
                withdraw(.workflow(index))
                withdraw(.stalled(index))
            case .admissionChanged(let index): followAdmission(of: index)
            case .queuedStepChanged(let index, let position):
                withdraw(.step(index, position: position))
                enqueue(.step(index, position: position))
            case .queueChanged(let namespace, let kind, let name):
                followSettings(
                    of: TaskQueueKey(namespace, name: name, kind: .init(rawValue: kind.rawValue) ?? .workflow))
            case .routingChanged(let namespace, let names): followRouting(of: names, in: namespace)
            case .changed(let index):
                queries.runChanged(index)
                if !probed.isEmpty { stalled.follow(index) }
            case .queriesAnswered(let index, let results): queries.answer(results, of: index)
            case .queriesTooLarge(let index): queries.failCarried(of: index)
            case .ownershipChanged: followOwnership()
            case .namespaceDeleted(let number):
                if case .ownershipChanged? = effects.last { continue }
                for call in drop(queues.values.filter { $0.key.namespace == number }.ordered { $0.key < $1.key }) {
                    call.fail(.notFound, "the namespace has been deleted")
                }
            case .updateRejected, .updateAborted, .queryAnnounced, .nexusChanged, .hasRemoteMessages: continue
            }
        }
    }

    /// Queues the task if it waits. Its run is in memory.
    func enqueue(_ task: QueuedTask, mayStick: Bool = true, isFirst: Bool = false) {
        guard let run = task.run.flatMap(engine.run), let stored = run.waitingTask(task) else { return }
        if stored.queue.kind == .workflow, let waiting = run.stalledTask {
            return stalled.place(waiting, of: run, isFirst: isFirst || !mayStick)
        }
        enqueue(task, stored, of: run, mayStick: mayStick && stored.queue.kind == .workflow, isFirst: isFirst)
    }

    /// - Parameter mayStick: the worker that has the run in its cache comes first, for as long as it has asked.
    func enqueue(_ task: QueuedTask, _ stored: StoredTask, of run: Execution, mayStick: Bool, isFirst: Bool = false) {
        guard mayStick, let sticky = stickyQueue(of: run) else {
            return add(.init(task, stored), to: destination(of: stored), isFirst: isFirst)
        }
        let asked = run.workflowTask.sticky?.scheduleToStartTimeout?.milliseconds ?? 0
        let timeout = asked > 0 ? UInt64(min(asked, 86_400_000)) : node.limits.node.stickyTaskMilliseconds
        let expires = injectedBugs.contains(.ignoresStickyTimeouts) ? .max : now + .milliseconds(timeout)
        add(.init(task, stored, expires: expires), to: sticky, isFirst: isFirst)
    }

    /// The task has not reached a worker, or not the one that has its run in the cache.
    func enqueueAgain(_ entry: TaskQueue.Entry, mayStick: Bool, isFirst: Bool = false) {
        if case .query(let number) = entry.task { return queries.dispatch(number, mayStick: mayStick) }
        guard isUncached(entry.stored.position.run) else {
            return enqueue(entry.task, mayStick: mayStick, isFirst: isFirst)
        }
        guard entries[entry.task] == nil, !engine.mayHaveMoved(entry.stored.queue.namespace) else { return }
        add(.init(entry.task, entry.stored), to: destination(of: entry.stored), isFirst: isFirst)
    }

    /// Whether only the store knows the run.
    package func isUncached(_ run: LogIndex) -> Bool { engine.cache[run] == nil && !engine.cache.isAbsent(.index(run)) }

    /// The queue of the worker that has the run in its cache, as long as that worker polls and no more urgent task waits for it.
    func stickyQueue(of run: Execution) -> TaskQueueKey? {
        guard let name = run.workflowTask.sticky?.workerTaskQueue?.name, !name.isEmpty,
            entries.isEmpty
                || existingQueue(run.routedWorkflowQueue)?.hasTasks(moreUrgentThan: run.priority().level) != true
        else { return nil }
        let key = TaskQueueKey(run.state.namespace, name: name, kind: .workflow)
        guard let queue = existingQueue(key), queue.stickyVersion == run.version.ofNextTask else { return nil }
        return queue.isPolled(within: .milliseconds(node.limits.node.stickyQueueMilliseconds), now: now) ? key : nil
    }

    func isPolled(_ key: TaskQueueKey, within span: Nanoseconds) -> Bool {
        queues[key]?.isPolled(within: span, now: now) == true
    }

    func existingQueue(_ key: TaskQueueKey) -> TaskQueue? {
        let slot = key.slot
        if let queue = recentQueues[slot], queue.key == key { return queue }
        recentQueues[slot] = queues[key]
        return recentQueues[slot]
    }

    func queue(_ key: TaskQueueKey) -> TaskQueue {
        if let queue = existingQueue(key) { return queue }
        let queue = TaskQueue(key, isUnread: !knowsAllQueues)
        if let other = sharers(of: key).first { queue.rates = other.rates }
        queue.settings = engine.settings(of: key)
        queue.stalls?.limits = engine.namespaces[number: key.namespace]?.runLimits
        queue.range = engine.namespaces[number: key.namespace]?.range ?? .whole
        queues[key] = queue
        return queue
    }

    /// - Parameter isFirst: it was the first one already, and its hand-out has failed. The caller decides when to try again.
    func add(_ entry: TaskQueue.Entry, to key: TaskQueueKey, isFirst: Bool) {
        let queue = queue(key)
        if let known = entries[entry.task] {
            if known.queue === queue, known.stored.sharesLane(with: entry.stored) { return }
            known.queue?.remove(known)
        }
        entries[entry.task] = nil
        if !isFirst { queue.added.count(now: now) }
        if isFirst || !leavesToStore(entry, queue) { keep(entry, in: queue, isFirst: isFirst) }
        if !isFirst { match(queue) }
        if entry.queue != nil, isFirst || entry.expires != nil { watched.insert(key) }
    }

    func keep(_ entry: TaskQueue.Entry, in queue: TaskQueue, isFirst: Bool = false) {
        let priority = entry.stored.priority
        guard let lane = queue.level(priority.level).lane(priority.fairnessKey, isForced: true) else { return }
        entries[entry.task] = entry
        queue.add(entry, to: lane, isFirst: isFirst)
    }

    /// Takes a task out of its queue that waits no more. Effects come late: it may wait again by now.
    func withdraw(_ task: QueuedTask) {
        guard !entries.isEmpty, entries[task] != nil, !injectedBugs.contains(.keepsDeadTasks) else { return }
        guard task.run.flatMap(engine.run)?.waitingTask(task) == nil else { return }
        // The tasks behind it may be only in the store, and a shard asks for slots only for those in memory.
        if let queue = entries[task]?.queue, queue.hasUnread { watched.insert(queue.key) }
        remove(task)
    }

    func remove(_ task: QueuedTask, hasLeft: Bool = false) {
        if let entry = entries.removeValue(forKey: task) { entry.queue?.remove(entry, hasLeft: hasLeft) }
    }

    // MARK: - Polls

    func poll(_ poller: Poller, ratePerSecond: Double? = nil) {
        guard !poller.call.isCancelled else { return }
        if isMisplaced(poller) { return poller.end().failAsMoved() }
        let copy = PollCopy(poller.call)
        if let token = recentTasks.take(copy) {
            return reclaim(token, for: poller) { [weak weakTarget] in
                weakTarget?.object.release(poller, ratePerSecond: ratePerSecond)
            }
        }
        guard isLeading, !recentTasks.isOutdated(copy) else { return poller.end().sendToLeader() }
        if poller.isVisit, let visit = poller.call.visit, visit.isWatch {
            notices.watch(poller, visit, ratePerSecond: ratePerSecond)
            if poller.key.kind == .workflow { stalled.notice(poller) }
            return
        }
        guard let queue = polls.add(poller, onCancel: { [weak weakTarget] in weakTarget?.object.pollerLeft(poller) })
        else { return }
        if poller.key.kind == .activity { queue.rates.whole.set(ratePerSecond, now: now) }
        if poller.key.kind == .workflow { stalled.notice(poller) }
        match(queue)
    }

    /// When the last poll of a sticky queue is cancelled, other workers get its tasks at once.
    private func pollerLeft(_ poller: Poller) {
        guard polls.remove(poller), poller.isSticky, queues[poller.key]?.hasWorkers == false else { return }
        abandon(poller.key)
    }

    /// Reserves a poll for an offer. Returns nil when tasks wait for workers, or may have to.
    func takeFreePoller(of key: TaskQueueKey) -> Poller? {
        guard let queue = existingQueue(key), queue.isEmpty, !queue.holdsTasksBack, queue.skipCongestedPollers() else {
            return nil
        }
        if !queue.hasWorkers { queue.lackedPollAt = now }
        return polls.reserve(in: queue, for: .offer)
    }

    func advice(for poller: Poller, in queue: TaskQueue?) -> Temporal.PollerScalingDecision? {
        queue.flatMap { polls.advice(for: poller, in: $0, hasBacklog: $0.taskCount > 0, reservedCount: offered.count) }
    }

    /// The poll has not got the task for which it was reserved. It waits again, or is answered.
    func returnToQueue(_ poller: Poller) {
        guard !poller.call.isCancelled else { return }
        if isMisplaced(poller) { return poller.end().failAsMoved() }
        guard isLeading else { return poller.end().sendToLeader() }
        // An entry of a former leader may have handed it a task while it was reserved.
        guard let token = recentTasks.take(PollCopy(poller.call)) else { return release(poller) }
        reclaim(token, for: poller) { [weak weakTarget] in weakTarget?.object.pollAgain(poller) }
    }

    private func release(_ poller: Poller, ratePerSecond: Double? = nil) {
        if polls.release(poller) == .arriveAgain { poll(poller, ratePerSecond: ratePerSecond) }
    }

    func pollAgain(_ poller: Poller) {
        returnToQueue(poller)
        if let queue = queues[poller.key] { match(queue) }
    }

    /// Nobody polls this worker's queue any more: its tasks go to the queue that all poll.
    func abandon(_ key: TaskQueueKey) {
        queues[key]?.polledAt = 0
        unstickTasks(of: key, expiredAt: .max)
    }

    private func unstickTasks(of key: TaskQueueKey, expiredAt time: Nanoseconds) {
        for lane in queues[key]?.lanes ?? [] {
            while let entry = lane.entries.first, let expires = entry.expires, expires <= time {
                remove(entry.task)
                enqueueAgain(entry, mayStick: false)
            }
        }
    }

    func endPolls(of workerKey: String, identity: String, in keys: [TaskQueueKey]) {
        var reserved: [Poller] = []
        for case .waiting(let poller) in offered.values where poller.key.namespace == keys.first?.namespace {
            reserved.append(poller)
        }
        notices.end(of: workerKey, in: keys.flatMap(versions))
        polls.end(of: workerKey, identity: identity, in: keys.flatMap(versions), reserved: reserved)
    }

    // MARK: - Time

    /// Called with every tick. Its work does not grow with the number of queues.
    func tick() {
        followLeader()
        batcher.flush()
        carriedQueries.dropExpired(now: now)
        guard isLeading else {
            repeatStrandedCompletions()
            return withdrawStrandedOffers()
        }
        let stickySpan = Nanoseconds.milliseconds(node.limits.node.stickyQueueMilliseconds)
        for key in watched.ordered() {
            watched.remove(key)
            if let queue = queues[key] { match(queue) }
            unstickTasks(of: key, expiredAt: isPolled(key, within: stickySpan) ? now : .max)
            if queues[key]?.lanes.contains(where: { $0.entries.first?.expires != nil }) == true { watched.insert(key) }
        }
        recentTasks.forget(now: now)
        guard now >= sweepAt else { return }
        sweepAt = now + .seconds(30)
        for queue in queues.values where queue.settings != nil {
            queue.rates.ofKeys.prune(now: now)
            // So no task depends on an effect alone to be found.
            for case let level? in queue.levels where level.isSearchedOut {
                level.repeatRound()
                watched.insert(queue.key)
            }
        }
        // The store has the tasks of a queue that nobody polls. They stay in memory as long as there are few such queues.
        let isCrowded = queues.count > node.limits.node.queuedTaskCountMax / 8
        let unused = queues.values.filter { queue in
            !queue.hasWorkers && (queue.polledAt == 0 || now > queue.polledAt + Self.pollerMemory)
                && (queue.key.kind.isAdmitted ? queue.isEmpty : isCrowded || queue.taskCount == 0)
                && (queue.key.kind != .step || queue.rates.areIdle(now: now))
                && queue.promised.isEmpty
        }
        if unused.contains(where: { !$0.isEmpty }) { knowsAllQueues = false }
        _ = drop(unused)
    }

    /// For so long a queue shows a worker that has polled it.
    package static let pollerMemory = Nanoseconds.seconds(300)
}
