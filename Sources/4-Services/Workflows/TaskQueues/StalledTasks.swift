import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages

/// What the leader knows beside the stalled tasks of one task queue.
final class StallLine {
    /// The retries of one cause for which nothing has changed that the leader could see.
    fileprivate struct Probe {
        var pause: Nanoseconds
        var dueAt: Nanoseconds
        /// The retries that successes have earned. They need no pause.
        var earnedCount = 0
    }

    /// The sticky queues of the workers, the oldest first.
    fileprivate var workers: [TaskQueue] = []
    /// By the keys of the lanes.
    fileprivate var probes: [UTF8Key: Probe] = [:]
    /// Of the namespace, as last seen.
    var limits: RunLimits?
    /// When the limits or the routing last changed.
    fileprivate var changedMilliseconds: Int64 = 0
    /// A queue may forget a task that has left this line, because the store has it only here. So the store is read again.
    fileprivate var rereadAt = Nanoseconds.max
}

/// Decides when the task of a stalled run is tried again, and by which worker. Nothing of that is replicated.
///
/// - After the first failure, and after new events, the task goes round the workers.
/// - Then it waits in a queue that nobody polls, with a lane for each cause, in the order of the last tries.
/// - A worker that has begun to poll since gets it, as fast as it takes tasks. So does any worker after a change of the limits or
///   of the routing. For a new leader all workers are new.
/// - A cause may also pass by itself, as an outage does. So one task of each lane is tried at growing intervals, and each success
///   earns further tries. The cost of waiting does not grow with the number of runs, but for one try of each in an hour.
///
/// A task reaches a certain worker through its sticky queue.
struct StalledTasks {
    /// The workers that get the task of a run at once when it stalls.
    static let roundCountMax = 8
    /// Stalled runs are retried only while fewer tasks than this wait for the worker.
    private static let backlogCountMax = 64
    /// The first pause between the retries of runs that have stalled for one cause.
    private static let probeMillisecondsMin: UInt64 = 1_000
    /// The longest pause between the retries of runs that have stalled for one cause.
    private static let probeMillisecondsMax: UInt64 = 60_000
    /// Each stalled run is retried after this time, however many others have its cause.
    private static let restMillisecondsMax: Int64 = 3_600_000
    private static let triesPerSuccess = 4

    let dispatcher: TaskDispatcher

    private var now: Nanoseconds { dispatcher.now }
    private var limits: NodeLimits { dispatcher.node.limits.node }

    private func isPolled(_ queue: TaskQueue) -> Bool {
        queue.isPolled(within: .milliseconds(limits.stickyQueueMilliseconds), now: now)
    }

    // MARK: - Reasons for retries

    /// A poll or a watch has come for workflow tasks.
    func notice(_ poller: Poller) {
        guard poller.sdkFormat > 0 || !poller.isSticky && !dispatcher.knowsAllQueues,
            let polled = dispatcher.existingQueue(poller.key), now >= polled.noticeAt
        else { return }
        polled.noticeAt = now + .seconds(1)
        let name = poller.isSticky ? poller.normalQueue : poller.key.name
        guard !name.isEmpty else { return }
        let queue = dispatcher.queue(TaskQueueKey(poller.key.namespace, name: name, kind: .stalled))
        queue.polledAt = now
        if !queue.isEmpty { dispatcher.watched.insert(queue.key) }
        guard poller.isSticky, polled.worker == nil, let line = queue.stalls else { return }
        polled.worker = (poller.sdkFormat, dispatcher.group.milliseconds)
        line.workers = line.workers.filter { dispatcher.queues[$0.key] === $0 } + [polled]
        line.probes = [:]
    }

    func retryAll(of key: TaskQueueKey) {
        guard let line = dispatcher.existingQueue(key)?.stalls else { return }
        line.changedMilliseconds = dispatcher.group.milliseconds
        line.probes = [:]
    }

    /// A run has changed whose task may be a probe.
    func follow(_ index: LogIndex) {
        guard let probed = dispatcher.probed[index], let run = dispatcher.engine.run(index), !run.stall.isOn else {
            return
        }
        dispatcher.probed[index] = nil
        guard run.trouble.current == nil, let line = dispatcher.existingQueue(probed.queue)?.stalls else { return }
        var probe = firstProbe
        let earnedCount = (line.probes[probed.priority.fairnessKey]?.earnedCount ?? 0) + Self.triesPerSuccess
        probe.earnedCount = min(earnedCount, Self.backlogCountMax)
        line.probes[probed.priority.fairnessKey] = probe
        dispatcher.watched.insert(probed.queue)
    }

    // MARK: - A task that has just been queued

    /// - Parameter isFirst: it comes back from a worker's queue, and gets the place that it had.
    func place(_ stalled: StoredTask, of run: Execution, isFirst: Bool) {
        guard let trouble = run.stall.trouble, let task = run.waitingWorkflowTask else { return }
        dispatcher.remove(stalled.task)
        dispatcher.remove(task.task)
        dispatcher.probed[run.id.index] = nil
        let workers = workers(for: task, format: run.sdk.format, in: dispatcher.queue(stalled.queue))
        let roundCount = min(workers.count, Self.roundCountMax)
        if let worker = newcomer(among: workers, for: stalled) {
            send(task, to: worker, from: stalled.queue, matches: !isFirst)
        } else if Int(trouble.retryCount) < max(1, roundCount) {
            // In a deploy, the newest and the oldest worker have different code.
            let turn = Int(max(0, trouble.count - 1)) % max(1, roundCount)
            let place = turn % 2 == 0 ? workers.count - 1 - turn / 2 : turn / 2
            send(task, to: workers.isEmpty ? nil : workers[place], from: stalled.queue, matches: !isFirst)
        } else {
            dispatcher.add(.init(stalled.task, stalled), to: stalled.queue, isFirst: isFirst)
        }
    }

    private func workers(for task: StoredTask, format: UInt32, in queue: TaskQueue) -> [TaskQueue] {
        let version = dispatcher.destination(of: task).version
        return (queue.stalls?.workers ?? []).filter { worker in
            worker.stickyVersion == version && (worker.worker?.sdkFormat ?? 0) >= format && isPolled(worker)
                && dispatcher.queues[worker.key] === worker
        }
    }

    /// Returns the least busy worker for which something has changed since the last try.
    private func newcomer(among workers: [TaskQueue], for stalled: StoredTask) -> TaskQueue? {
        let tried = stalled.position.dueMilliseconds
        let changed = dispatcher.existingQueue(stalled.queue)?.stalls?.changedMilliseconds ?? 0
        let isForAll = tried < max(changed, dispatcher.group.milliseconds - Self.restMillisecondsMax)
        return workers.filter { isForAll || tried < ($0.worker?.sinceMilliseconds ?? 0) }.min {
            $0.taskCount - $0.pollers.count < $1.taskCount - $1.pollers.count
        }
    }

    /// - Parameter worker: nil for the queue that all poll.
    private func send(_ task: StoredTask, to worker: TaskQueue?, from line: TaskQueueKey, matches: Bool = true) {
        let target = worker ?? dispatcher.queue(dispatcher.destination(of: task))
        let expires: Nanoseconds? = worker == nil ? nil : now + .milliseconds(limits.stickyTaskMilliseconds)
        if let stalls = dispatcher.existingQueue(line)?.stalls, stalls.rereadAt == .max {
            stalls.rereadAt = now + .milliseconds(Self.probeMillisecondsMax)
            dispatcher.watched.insert(line)
        }
        // A task that only the store has would not be found in that queue.
        dispatcher.add(.init(task.task, task, expires: expires), to: target.key, isFirst: worker == nil || !matches)
        if matches, worker == nil { dispatcher.match(target) }
    }

    // MARK: - Tasks that wait

    /// Sends the tasks whose time has come. Returns when to look again.
    func retry(in queue: TaskQueue, _ line: StallLine) -> Nanoseconds {
        let runLimits = dispatcher.engine.namespaces[number: queue.key.namespace]?.runLimits
        if runLimits != line.limits {
            line.limits = runLimits
            retryAll(of: queue.key)
        }
        if now >= line.rereadAt { reread(queue, line) }
        var wakeAt = line.rereadAt
        for lane in queue.lanes {
            while let entry = lane.entries.first {
                guard let time = retry(entry.stored, in: queue, line) else { continue }
                wakeAt = min(wakeAt, time)
                break
            }
        }
        return wakeAt
    }

    /// Returns nil if the task has left its lane, and otherwise when to look again.
    private func retry(_ stalled: StoredTask, in queue: TaskQueue, _ line: StallLine) -> Nanoseconds? {
        let (index, cause) = (stalled.position.run, stalled.priority.fairnessKey)
        let run = dispatcher.engine.run(index)
        let waiting = dispatcher.isUncached(index) ? stalled.unstalled : run?.waitingWorkflowTask
        guard let task = waiting, run?.stall.isOn != false, dispatcher.entries[task.task] == nil else {
            dispatcher.remove(stalled.task)
            return nil
        }
        let (soon, later) = (now + .milliseconds(TaskPacing.pacingMilliseconds), now + .seconds(1))
        let workers = workers(for: task, format: run?.sdk.format ?? 0, in: queue)
        if let worker = newcomer(among: workers, for: stalled) {
            guard worker.taskCount < Self.backlogCountMax else { return soon }
            dispatcher.remove(stalled.task)
            send(task, to: worker, from: queue.key)
            return nil
        }
        guard let shared = dispatcher.existingQueue(dispatcher.destination(of: task)), isPolled(shared) else {
            return later
        }
        // A cause that has had no runs for a while begins anew.
        let known = line.probes[cause].flatMap { $0.dueAt + .milliseconds(Self.probeMillisecondsMax) > now ? $0 : nil }
        var probe = known ?? firstProbe
        line.probes[cause] = probe
        if now >= probe.dueAt {
            probe.pause = min(2 * probe.pause, .milliseconds(Self.probeMillisecondsMax))
            probe.dueAt = now + probe.pause
        } else {
            guard probe.earnedCount > 0 else { return min(probe.dueAt, later) }
            guard shared.taskCount < Self.backlogCountMax else { return soon }
            probe.earnedCount -= 1
        }
        line.probes[cause] = probe
        dispatcher.remove(stalled.task)
        dispatcher.probed[index] = stalled
        send(task, to: nil, from: queue.key)
        return nil
    }

    private var firstProbe: StallLine.Probe {
        let pause = Nanoseconds.milliseconds(Self.probeMillisecondsMin)
        return StallLine.Probe(pause: pause, dueAt: now + pause)
    }

    private func reread(_ queue: TaskQueue, _ line: StallLine) {
        line.rereadAt = .max
        dispatcher.probed = dispatcher.probed.filter { $0.value.queue != queue.key }
        for entry in queue.entries { dispatcher.remove(entry.task) }
        queue.forgetTasks()
    }
}
