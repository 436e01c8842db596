import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages

// Which task leaves next. The engine refuses what would exceed a limit, so the dispatcher only has to avoid proposing that.
extension TaskDispatcher {
    /// Runs of one type, or steps of one queue, whose admissions are proposed at the same time.
    private static let admissionCountMax = 256

    func match(_ queue: TaskQueue) {
        var wakeAt = queue.stalls.map { stalled.retry(in: queue, $0) } ?? .max
        while let entry = next(of: queue, &wakeAt) {
            if let until = choosePoller(for: entry, in: queue) {
                wakeAt = min(wakeAt, until)
                break
            }
            if queue.watches != nil, queue.pollers.isEmpty {
                wakeAt = min(wakeAt, notices.announce(priority: entry.stored.priority.level, in: queue))
                break
            }
            if queue.key.kind.isAdmitted { admit(entry, of: queue) } else { handOut(entry, of: queue) }
            // A proposal that fails at once has put its task back. The next one would fail likewise.
            if entries[entry.task]?.queue === queue {
                watched.insert(queue.key)
                break
            }
        }
        if let turns = queue.rates.turns { rateSharing?.ask(for: queue, turns) }
        readBacklog(of: queue)
        queue.timer?.cancel()
        queue.timer = nil
        queue.wakeAt = wakeAt
        guard wakeAt < .max else { return }
        queue.timer = node.clock.schedule(after: wakeAt - min(wakeAt, now) + delay(of: queue)) {
            [weak weakTarget, weak queue] in
            if let queue { weakTarget?.object.match(queue) }
        }
    }

    private func handOut(_ entry: TaskQueue.Entry, of queue: TaskQueue) {
        guard let poller = polls.reserve(in: queue, for: .backlog) else { return }
        remove(entry.task, hasLeft: true)
        let age = group.milliseconds - entry.stored.position.dueMilliseconds
        poller.meetTask(ageMilliseconds: age, of: queue, now: now)
        let isHandedOut = handOut(entry, to: poller)
        if isHandedOut || injectedBugs.contains(.keepsDeadTasks) { spend(entry.stored.priority, of: queue) }
        if !isHandedOut { returnToQueue(poller) }
    }

    /// Whether a task could leave but for its fairness key.
    func isOpen(_ queue: TaskQueue) -> Bool {
        if !queue.key.kind.isAdmitted, !queue.hasWorkers { return false }
        if !queue.range.isWhole, queue.key.kind.hasRates,
            engine.namespaces[number: queue.key.namespace]?.awaitsLimits == true
        {
            watched.insert(queue.key)
            return false
        }
        let promised = queue.promised.isEmpty ? 0 : queue.promised.values.reduce(0, +)
        return (!queue.key.kind.isAdmitted || promised < Self.admissionCountMax)
            && hasRoom(in: queue, key: nil, promised: promised)
    }

    /// - Parameter wakeAt: is lowered to the time at which a rate lets a task leave.
    private func next(of queue: TaskQueue, _ wakeAt: inout Nanoseconds) -> TaskQueue.Entry? {
        guard queue.taskCount > 0, isOpen(queue) else { return nil }
        let now = now
        guard now >= queue.rates.whole.nextTaskAt else {
            wakeAt = queue.rates.whole.nextTaskAt
            return nil
        }
        guard queue.pacing.hasRoom, queue.skipCongestedPollers() else {
            wakeAt = now + .milliseconds(TaskPacing.pacingMilliseconds)
            return nil
        }
        func hasCome(_ time: Nanoseconds) -> Bool {
            if time > now { wakeAt = min(wakeAt, time) }
            return time <= now
        }
        let entry = queue.next { hasCome(nextTaskAt(of: $0, in: queue)) && hasCome(queue.turn(of: $0, now: now)) }
        return entry != nil && hasCome(queue.turn(of: nil, now: now)) ? entry : nil
    }

    /// When the rate of its key lets a task leave; `.max` while its limit does not.
    func nextTaskAt(of lane: TaskLane, in queue: TaskQueue) -> Nanoseconds {
        guard queue.settings != nil else { return 0 }
        guard hasRoom(in: queue, key: lane.key, promised: queue.promised[lane.key] ?? 0) else { return .max }
        guard let rate = queue.settings?.tasksPerSecondPerKey else { return 0 }
        return rate > 0 ? queue.rates.ofKeys.nextTaskAt(of: lane.key, now: now) : .max
    }

    private func hasRoom(in queue: TaskQueue, key: UTF8Key?, promised: Int) -> Bool {
        guard let settings = queue.settings, let namespace = engine.namespaces[number: queue.key.namespace] else {
            return true
        }
        // Then the end of something in another queue may make room.
        if namespace.slotCounts.isFull { watched.insert(queue.key) }
        return namespace.hasRoom(settings, key: key?.text, promised: promised)
    }

    private func spend(_ priority: TaskPriority, of queue: TaskQueue) {
        queue.servedAt = now
        queue.rates.whole.spend(now: queue.servedAt)
        queue.rates.turns?.spend(priority.fairnessKey)
        guard let rate = queue.settings?.tasksPerSecondPerKey else { return }
        let share = rate * queue.weight(of: priority) * queue.rates.whole.fraction
        queue.rates.ofKeys.spend(priority.fairnessKey, perSecond: share, now: now)
    }

    /// The task counts for the limits of its queue until the returned function is called.
    func promise(_ task: StoredTask) -> (() -> Void)? {
        guard let queue = existingQueue(destination(of: task)),
            queue.settings?.isLimited == true || queue.key.kind.isAdmitted
        else {
            return nil
        }
        queue.promised.add(1, to: task.priority.fairnessKey)
        queue.promisedMilliseconds = group.milliseconds
        return { queue.promised.add(-1, to: task.priority.fairnessKey) }
    }

    func followSettings(of key: TaskQueueKey) {
        let (settings, all) = (engine.settings(of: key), sharers(of: key))
        for queue in all {
            if settings?.tasksPerSecondPerKey != queue.settings?.tasksPerSecondPerKey {
                queue.rates.ofKeys = KeyRates()
            }
            queue.settings = settings
            for level in queue.levels { level?.resumeSearch() }
        }
        // A free slot goes to the queue that has waited longest. The others would only race it for the same slot.
        var isTaken = false
        for queue in all.count > 1 ? all.ordered(by: { $0.servedAt < $1.servedAt }) : all {
            if isTaken { watched.insert(queue.key) } else { match(queue) }
            isTaken = isTaken || !queue.promised.isEmpty
        }
    }

    // MARK: - Runs and Swift steps that wait for a slot

    /// No worker polls these queues, so a new leader checks them at its next tick.
    func resumeAdmissions() {
        for namespace in engine.namespaces.all {
            for type in namespace.slotCounts.waiting.keys.ordered() {
                watched.insert(queue(TaskQueueKey(namespace.number, name: type.text, kind: .admission)).key)
            }
            for name in namespace.slotCounts.waitingSteps.keys.ordered() {
                watched.insert(queue(TaskQueueKey(namespace.number, name: name.text, kind: .step)).key)
            }
        }
    }

    func followAdmission(of index: LogIndex) {
        withdraw(.admission(index))
        enqueue(.admission(index))
        guard let run = engine.run(index), run.slot.waitsBehindAncestor else { return }
        node.log(
            .warning, "a child waits for a limit that its ancestor counts for: if that waits for it, raise the limit",
            [
                "workflow": "\(run.request.workflowID)", "parent": "\(run.state.parent?.execution.workflowID ?? "")",
                "type": "\(run.request.workflowType.name)",
            ])
    }

    private var stepQueues: [TaskQueue] { queues.values.filter { $0.key.kind == .step }.ordered { $0.key < $1.key } }

    /// For the clock of tests. Nil: no step waits for a rate.
    var timeToNextStep: Nanoseconds? { stepQueues.map(\.wakeAt).filter { $0 < .max }.min().map { $0 - min($0, now) } }

    /// Lets time pass for the rates of Swift steps.
    func leap(_ duration: Nanoseconds) {
        for queue in stepQueues {
            queue.rates.whole.leap(duration)
            queue.rates.ofKeys.leap(duration)
            match(queue)
        }
    }

    private func admit(_ entry: TaskQueue.Entry, of queue: TaskQueue) {
        remove(entry.task, hasLeft: true)
        let release = promise(entry.stored)
        var command = ExecutionCommand.admit(run: entry.stored.position.run)
        if case .step(let run, let position) = entry.task {
            command = .admitStep(run: run, position: position)
            spend(entry.stored.priority, of: queue)
        }
        group.propose(command) { [weak weakTarget] result in
            release?()
            guard let tasks = weakTarget?.object, tasks.queues[queue.key] === queue else { return }
            if (try? result.get()) != .done { tasks.enqueueAgain(entry, mayStick: false, isFirst: true) }
            if case .success = result { return tasks.match(queue) }
            if !tasks.injectedBugs.contains(.forgetsFailedAdmissions) { tasks.watched.insert(queue.key) }
        }
    }
}
