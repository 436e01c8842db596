import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

// How tasks come to workers: by the command that schedules them when a worker waits already, else through `HandOutBatcher`. The
// worker is named by the request id of its poll, and gets the task when the entry is applied.
extension TaskDispatcher {
    /// Commands of one workflow task whose tasks are offered to waiting workers in the same entry.
    private static let offerCountMax = 16

    // MARK: - A task that has waited

    /// False: the task is gone, and the worker still waits.
    func handOut(_ entry: TaskQueue.Entry, to poller: Poller) -> Bool {
        if case .query(let number) = entry.task { return queries.handOut(number, to: poller) }
        // The entry refuses a task that is out of date, and has brought its run into memory by then.
        let run = entry.stored.position.run
        let cached = engine.run(run)
        guard let task = cached == nil && isUncached(run) ? entry.stored : cached?.waitingTask(entry.task) else {
            return false
        }
        guard task.sharesLane(with: entry.stored), destination(of: task).version == poller.version else {
            reached("a waiting task has changed its lane or its version")
            enqueueAgain(entry, mayStick: !poller.isSticky)
            return false
        }
        let (requestID, isForActivities) = (offered.add(poller, on: node), task.queue.kind != .workflow)
        let offer = TaskOffer(
            queue: isForActivities ? task.queue.name : "", isForActivities: isForActivities,
            isFromStickyQueue: poller.isSticky, identity: poller.identity, requestID: requestID, run: run,
            scheduledEventID: task.position.scheduledEventID, attempt: task.attempt, version: poller.version.text,
            sdkFormat: poller.sdkFormat)
        let release = promise(task)
        let paced = existingQueue(poller.key)
        let byteCount = paced?.pacing.begin(cached, sendsHistory: !isForActivities && !poller.hasCache(of: cached)) ?? 0
        batcher.propose(offer, of: cached) { [self] error in
            paced?.pacing.end(byteCount)
            release?()
            guard hasMissed(requestID, poller, error) else {
                // Until now the task has counted twice.
                if release != nil || byteCount > 0, let queue = queues[poller.key] { match(queue) }
                return
            }
            if isLeading { enqueueAgain(entry, mayStick: poller.isSticky, isFirst: true) }
            if error == nil { pollAgain(poller) }
        }
        return true
    }

    /// Ends the proposal of a hand-out, and returns whether the poll has got nothing. It still waits then, unless there is an error.
    private func hasMissed(_ requestID: String, _ poller: Poller, _ error: CommandError?) -> Bool {
        guard offered.takeWaiting(requestID) != nil else { return false }
        guard let error else { return true }
        reached("the proposal of a hand-out fails")
        // A forwarded poll comes again for its task, unless a slow disk outlasts its worker's patience.
        if poller.call.callID.isEmpty || group.isSlow { abandonOffer(requestID) }
        poller.end().fail(error)
        return true
    }

    /// The poll has got the task before, and has not heard of it. A former leader may yet find that poll dead, and give the task back.
    /// Reclaiming issues a new token, so returning the old one does nothing.
    /// - Parameter orElse: called when the task is over, and the poll still waits.
    func reclaim(_ token: TaskToken, for poller: Poller, orElse: @escaping () -> Void) {
        polls.reserveForReclaim(poller)
        let requestID = offered.add(poller, on: node)
        group.propose(.reclaimTask(token: token, requestID: requestID)) { [self] result in
            if case .success(.refused(let reason)) = result, !returns.passOn(token, in: poller.key.namespace),
                case .moved = reason
            {
                recentTasks.add(token, of: PollCopy(poller.call), now: now)
            }
            if hasMissed(requestID, poller, result.commandError), result.commandError == nil { orElse() }
        }
    }

    // MARK: - By the command that schedules it

    /// Proposes the command with the workers that wait for the tasks which it may bring.
    package func propose(
        _ asked: ExecutionCommand, in namespace: String = "", by principal: [UInt8] = [], wait: RoomWait = RoomWait(),
        completion: @escaping (Result<ExecutionResult, CommandError>) -> Void
    ) {
        let command = entries.isEmpty ? asked : withoutOvertaking(asked, in: namespace)
        let offers = takeOffers(for: command, in: namespace)
        let repeated = asked.traits.contains(.mayAwaitRoom) ? asked : nil
        guard !offers.isEmpty || repeated != nil else {
            return group.propose(command, in: namespace, by: principal, completion: completion)
        }
        group.propose(command, offers: offers, in: namespace, by: principal) { [self] result in
            if !offers.isEmpty { settle(offers, isKnown: result.commandError == nil) }
            guard let repeated, case .success(.refused(.awaitsRoom)) = result else { return completion(result) }
            let again = { self.propose(repeated, in: namespace, by: principal, wait: $0, completion: completion) }
            if !wait.repeats(on: node, again) { completion(result) }
        }
    }

    /// A worker takes no task eagerly while a more urgent one waits in the same queue.
    private func withoutOvertaking(_ command: ExecutionCommand, in name: String) -> ExecutionCommand {
        func overtakes(_ queue: Temporal.TaskQueue?, _ kind: TaskQueueKey.Kind, _ priority: TaskPriority) -> Bool {
            let key = TaskQueueKey(engine.namespaces[name]?.number ?? .max, name: queue?.name ?? "", kind: kind)
            if routing(of: key) == nil { return existingQueue(key)?.hasTasks(moreUrgentThan: priority.level) == true }
            return versions(of: key).contains { $0.hasTasks(moreUrgentThan: priority.level) }
        }
        func inTurn(_ asked: Temporal.RespondWorkflowTaskCompletedRequest, of run: Execution)
            -> Temporal.RespondWorkflowTaskCompletedRequest
        {
            var request = asked
            for place in asked.commands.indices {
                guard case .scheduleActivityTaskCommandAttributes(var activity) = asked.commands[place].attributes,
                    activity.requestEagerExecution,
                    overtakes(activity.taskQueue, .activity, run.priority(activity.priority))
                else { continue }
                activity.requestEagerExecution = false
                request.commands[place].attributes = .scheduleActivityTaskCommandAttributes(activity)
            }
            return request
        }
        switch command {
        case .start(var start) where start.request.requestEagerExecution:
            guard overtakes(start.request.taskQueue, .workflow, TaskPriority(start.request.priority)) else {
                return command
            }
            start.request.requestEagerExecution = false
            return .start(start)
        case .completeWorkflowTask(var completion):
            guard completion.request.commands.contains(where: \.asksForEagerActivity),
                let run = engine.run(completion.token.run)
            else { return command }
            completion.request = inTurn(completion.request, of: run)
            return .completeWorkflowTask(completion)
        case .finishStep(var finish):
            guard let run = engine.run(finish.token.run) else { return command }
            if overtakes(run.request.taskQueue, .workflow, run.priority()) { finish.stickyQueue = "" }
            finish.decisions = finish.stickyQueue.isEmpty ? nil : finish.decisions.map { inTurn($0, of: run) }
            return .finishStep(finish)
        default: return command
        }
    }

    /// The workers who wait for tasks that the command is about to bring. They are in no queue until `settle`.
    private func takeOffers(for command: ExecutionCommand, in name: String) -> [TaskOffer] {
        guard isLeading, let namespace = engine.namespaces[name]?.number else { return [] }
        var offers: [TaskOffer] = []
        switch command.expectedTasks {
        case .none: break
        case .firstTask(let kind, let id, let queue):
            let key = TaskQueueKey(namespace, name: queue, kind: kind == .activity ? .activity : .workflow)
            addOffer(from: destination(key, TaskRoute(workflowID: id, in: name)), to: &offers)
        case .workflowTask(let execution):
            let run = engine.run(workflowID: execution?.workflowID ?? "", runID: execution?.runID ?? "", in: namespace)
            addOffer(forTaskOf: run, to: &offers)
        case .nextWorkflowTask(let run): addOffer(forTaskOf: engine.run(run), to: &offers)
        case .activities(let run, let commands):
            if commands.last?.isClosing == true, let next = engine.run(run)?.call.nextInLine {
                addOffer(forTaskOf: engine.run(next), to: &offers)
            }
            var count = 0
            for place in commands.indices where count < Self.offerCountMax {
                guard let queue = commands[place].neededQueue else { continue }
                count += 1
                let key = TaskQueueKey(namespace, name: queue, kind: .activity)
                addOffer(from: destination(key, engine.run(run)?.version.route ?? .init()), to: &offers)
            }
        }
        return offers
    }

    private func addOffer(forTaskOf run: Execution?, to offers: inout [TaskOffer]) {
        guard let run, run.isRunning, run.kind == .workflow, run.workflowTask.phase == .idle else { return }
        addOffer(from: stickyQueue(of: run) ?? run.routedWorkflowQueue, to: &offers)
    }

    private func addOffer(from key: TaskQueueKey, to offers: inout [TaskOffer]) {
        guard let poller = takeFreePoller(of: key) else { return }
        offers.append(
            TaskOffer(
                queue: key.name, isForActivities: key.kind == .activity, isFromStickyQueue: poller.isSticky,
                identity: poller.identity, requestID: offered.add(poller, on: node), version: poller.version.text,
                sdkFormat: poller.sdkFormat))
    }

    /// The command has been applied, or nobody knows. Workers who got nothing wait on.
    private func settle(_ offers: [TaskOffer], isKnown: Bool) {
        for offer in offers {
            guard let poller = offered.takeWaiting(offer.requestID) else { continue }
            if !isKnown { abandonOffer(offer.requestID) }
            pollAgain(poller)
        }
    }

    // MARK: - When the entry is applied

    /// Answers a poll that waits here; otherwise keeps the task for its retry.
    func handOut(_ token: TaskToken, _ requestID: String) {
        switch offered.removeValue(forKey: requestID) {
        case .waiting(let poller)? where isOutlasted(poller):
            reached("a hand-out outlasts its poll")
            poller.end().respond([])
            // Another hand-out would take as long. No copy of the poll can come any more, and ask for this task.
            guard now >= poller.call.deadline ?? .max, let next = polls.reserve(succeeding: poller) else {
                return returns.requeue(token)
            }
            if !give(token, to: next) { pollAgain(next) }
        case .waiting(let poller)? where poller.call.isCancelled:
            reached("a task is handed to a poll that has died")
            if !injectedBugs.contains(.keepsTasksOfDeadPolls) { returns.requeue(token) }
        case .waiting(let poller)? where recentTasks.isOutdated(PollCopy(poller.call)):
            reached("a task is handed to an outdated copy of a poll")
            returns.requeue(token)
            poller.end().sendToLeader()
        // The same entry, or one that was applied with it, may have ended the task.
        case .waiting(let poller)?:
            if !give(token, to: poller), !injectedBugs.contains(.forgetsPolls) { pollAgain(poller) }
        case .released?:
            reached("a task is handed to an offer that was given up")
            returns.requeue(token)
        case nil:
            returns.foreign.add(token, for: requestID)
            claim(token, requestID)
        }
    }

    /// An answer that leaves later than this before the deadline of its poll may not arrive.
    private static let answerMilliseconds: UInt64 = 200

    private func isOutlasted(_ poller: Poller) -> Bool {
        now + .milliseconds(Self.answerMilliseconds) >= poller.call.deadline ?? .max && group.isSlow
    }

    /// Another node has handed the task out. If this one leads by now, the poll may have come here already.
    private func claim(_ token: TaskToken, _ requestID: String) {
        let poll = PollCopy(RecentTasks.poll(of: requestID))
        guard !poll.id.isEmpty else { return }
        for queue in queues.values {
            let waiting = queue.pollers.first { $0.call.callID == poll.id && $0.call.copy >= poll.copy }
            guard let poller = waiting else { continue }
            reached("a poll reaches the new leader before its task does")
            return reclaim(token, for: poller) { [weak weakTarget] in weakTarget?.object.pollAgain(poller) }
        }
        recentTasks.add(token, of: poll, now: now)
    }

    /// With the queries that wait for such a task. Nil: the task is over.
    func workflowTaskAnswer(
        _ token: TaskToken, hasCache: Bool, beside otherByteCount: Int = 0
    ) -> Temporal.PollWorkflowTaskQueueResponse? {
        engine.run(token.run)?.workflowTask.answer(
            token, hasCache: hasCache, queries: carriedQueries.queries(for: token), beside: otherByteCount)
    }

    /// False: the task is over.
    private func give(_ token: TaskToken, to poller: Poller) -> Bool {
        let (queue, now) = (existingQueue(poller.key), now)
        let answer: [UInt8]?
        if poller.key.kind == .workflow {
            var task = workflowTaskAnswer(token, hasCache: poller.hasCache(of: engine.run(token.run)))
            if poller.mayCache, task != nil, let run = engine.run(token.run),
                staleCaches.evicts(
                    run, from: poller,
                    resume: { [weak weakTarget] in
                        weakTarget?.object.returns.requeue(workflowTask: token)
                    })
            {
                return true
            }
            // A reclaimed task lacks the events since its first hand-out, so no query may travel with it.
            if poller.state.delivery == .reclaim { task?.queries = [:] }
            // SDKs poll their own queue more while it has a backlog. A shard could not take such a hint back.
            let backlogCount = poller.isSticky && poller.isVisit ? 0 : queue?.taskCount ?? 0
            task?.backlogCountHint = Int64(backlogCount)
            if poller.isSticky, backlogCount > 0 { queue?.hintedAt = now }
            task?.pollerScalingDecision = advice(for: poller, in: queue)
            answer = task?.encoded()
        } else {
            var task = engine.run(token.run)?.activities.taskAnswer(token)
            task?.pollerScalingDecision = advice(for: poller, in: queue)
            answer = task?.encoded()
        }
        guard let answer else { return false }
        queue?.pacing.didAnswer(byteCount: answer.count)
        queue?.dispatched.count(now: now)
        if poller.state.delivery == .offer { queue?.added.count(now: now) }
        if isLeading, !poller.call.callID.isEmpty {
            // One answer has one task: the worker has not heard of the other, which a former leader handed out.
            let poll = PollCopy(poller.call)
            if let other = recentTasks.take(poll), other != token {
                reached("a poll gets a second task from a new leader")
                returns.requeue(other)
            }
            recentTasks.add(token, of: poll, now: now)
        }
        if poller.isVisit, let queue { notices.didServe(poller, in: queue) }
        poller.end().respond(answer)
        return true
    }
}

extension Poller {
    /// The task of a stalled run comes through a sticky queue, too.
    fileprivate func hasCache(of run: @autoclosure () -> Execution?) -> Bool { isSticky && run()?.stall.isOn != true }
}

extension Temporal.Command {
    var asksForEagerActivity: Bool {
        guard case .scheduleActivityTaskCommandAttributes(let activity) = attributes else { return false }
        return activity.requestEagerExecution
    }

    /// The queue of the activity that it schedules, unless the worker begins with it itself.
    fileprivate var neededQueue: String? {
        guard case .scheduleActivityTaskCommandAttributes(let activity) = attributes, !activity.requestEagerExecution
        else { return nil }
        return activity.taskQueue?.name
    }
}
