import RaftoralBase
import RaftoralTemporalMessages

/// The polls that have stayed open for long in a plan without faults. A backlog may delay a task, but not beside such a poll.
struct IdlePolls {
    private let polls: [(queue: Temporal.TaskQueue?, record: Traffic.Record)]
    private let span: Nanoseconds

    init(_ all: [(Temporal.TaskQueue?, Traffic.Record)], _ calm: Calm?) {
        let span = calm.map { $0.slack * 3 / 2 } ?? .max
        self.span = span
        polls = all.filter { $0.1.response != nil && $0.1.answeredAt - $0.1.sentAt > span }
    }

    /// Whether a poll was idle during a wait of this length.
    func overlap(_ milliseconds: Int64, before end: Nanoseconds, on queue: String) -> Bool {
        let begin = end - min(end, .milliseconds(UInt64(clamping: milliseconds)))
        return polls.contains {
            min(end, $0.record.answeredAt) > max(begin, $0.record.sentAt) + span && $0.queue?.name == queue
        }
    }
}

/// A workflow task shows the stored history. Without faults, timers, tasks and the responses to waiting clients come at once.
struct TaskPredictions {
    let all: Predictions

    func check() {
        for run in all.runs {
            checkTimers(of: run)
            checkEvents(of: run)
        }
        let polls = all.traffic.all(Temporal.PollWorkflowTaskQueueRequest.self)
        let idle = IdlePolls(polls.map { ($0.request.taskQueue, $0.record) }, all.auditor.calm)
        for poll in polls { check(poll, idle) }
        guard let calm = all.auditor.calm else { return }
        checkWaitingClients(calm)
        let queues = Set(
            all.completions.values.compactMap(\.request.stickyAttributes?.workerTaskQueue).flatMap {
                [$0.name, $0.normalName]
            })
        for query in all.traffic.all(Temporal.QueryWorkflowRequest.self) {
            let (id, call) = (query.request.execution?.workflowID ?? "", query.record)
            guard id.hasPrefix(Predictions.samplePrefix), call.answeredAt - call.sentAt > 3 * calm.slack,
                queues.allSatisfy({ idle.overlap(5 * calm.slackMilliseconds / 2, before: call.answeredAt, on: $0) })
            else { continue }
            all.auditor.report(.nothingIsLate, of: id, "a query of \(id) has waited while all workers were idle")
        }
    }

    private func checkTimers(of run: Run) {
        for step in run.steps {
            guard let timer = step.timer, let end = step.end, end.eventType == .timerFired, !run.isInherited(end) else {
                continue
            }
            all.expect(.fieldsAreKept, end, of: run).attributes(
                end, .timerFiredEventAttributes(.init(timerID: timer.timerID)))
            let due = max(run.beginTime, step.begin.time + timer.startToFireTimeout.inMilliseconds)
            all.expect("timer \(timer.timerID)", of: run, at: end.time, soonAfter: due)
        }
    }

    private func checkEvents(of run: Run) {
        // The worker of such a sample fails or drops a task on purpose.
        let stumbles = run.isSample && Temporal.text(of: run.start.input).split(separator: " ").contains("stumble")
        var (isIdle, unseen) = (false, Int64?.none)
        for event in run.events where !run.isCopied(event) {
            let expect = all.expect(.fieldsAreKept, event, of: run)
            if let time = unseen {
                all.expect("the task before event \(event.eventID)", of: run, at: event.time, soonAfter: time)
            }
            switch event.attributes {
            case .workflowTaskScheduledEventAttributes(let task):
                // Queries and rejected updates may change the queue without an event. Samples with activities get none.
                let isSticky = isIdle && run.steps.contains { $0.activity != nil }
                (isIdle, unseen) = (false, nil)
                expect.equal("timeout", task.startToCloseTimeout, run.start.workflowTaskTimeout)
                guard run.isSample, all.auditor.calm != nil, let before = run[event.eventID - 1], !run.isCopied(before)
                else { continue }
                if isSticky, let sticky = all.completion(upTo: event.eventID, in: run)?.request.stickyAttributes {
                    expect.equal("attempt", task.attempt, 1)
                    expect.equal("queue", task.taskQueue?.name, sticky.workerTaskQueue?.name)
                } else if [.workflowTaskFailed, .workflowTaskTimedOut].contains(before.eventType) {
                    expect.equal("queue", task.taskQueue, run.start.taskQueue)
                    expect.that(!stumbles || task.attempt > 1, else: "does not count the failed attempt")
                }
            case .workflowTaskCompletedEventAttributes: isIdle = !run.effects.contains { $0.kind == .pause }
            case .workflowTaskTimedOutEventAttributes(let task):
                let due = run.start.workflowTaskTimeout.deadline(from: run[task.startedEventID]?.time ?? 0)
                expect.equal("type of timeout", task.timeoutType, .startToClose)
                all.expect("the timeout of task \(task.scheduledEventID)", of: run, at: event.time, notBefore: due)
                all.expect("the timeout of task \(task.scheduledEventID)", of: run, at: event.time, soonAfter: due)
                guard let calm = all.calm(for: run),
                    run.start.workflowTaskTimeout.inMilliseconds > 3 * calm.slackMilliseconds
                else { continue }
                all.expect(.nothingIsLate, event, of: run).that(stumbles, else: "is a timeout without a fault")
            case .workflowTaskFailedEventAttributes(let task) where run.isSample:
                if task.cause == .workflowWorkerUnhandledFailure {
                    expect.equal("failure", task.failure, Temporal.Failure(message: "of \(task.identity)").encoded())
                } else if all.auditor.calm != nil, !stumbles {
                    expect.that(
                        [.unhandledCommand, .forceCloseCommand].contains(task.cause),
                        else: "fails a task for \(task.cause)")
                }
            default:
                guard isIdle, unseen == nil, event.needsWorkflowTask else { continue }
                // An event that has waited for the end of a task keeps its earlier time.
                unseen = run.events.prefix(Int(event.eventID)).map(\.time).max()
            }
        }
    }

    /// Only a task whose completion is stored has lasting event ids.
    private func check(_ poll: Traffic.Exchange<Temporal.PollWorkflowTaskQueueRequest>, _ idle: IdlePolls) {
        guard let task = poll.response, let run = all.evidence[task.workflowExecution?.runID ?? ""],
            all.auditor.predicts(run),
            all.completion(upTo: task.startedEventID + 1, in: run)?.request.taskToken == task.taskToken,
            let started = run[task.startedEventID],
            case .workflowTaskStartedEventAttributes(let start) = started.attributes,
            let scheduled = run[start.scheduledEventID],
            case .workflowTaskScheduledEventAttributes(let asked) = scheduled.attributes
        else { return }
        let expect = all.expect(.fieldsAreKept, started, of: run)
        let previous = run.events.prefix(Int(started.eventID)).last { $0.eventType == .workflowTaskCompleted }
        expect.equal("previous task", task.previousStartedEventID, (previous?.eventID ?? 1) - 1)
        var head = task
        head.history = []
        expect.fields(
            head,
            .init(
                workflowType: run.start.workflowType, attempt: asked.attempt,
                workflowExecutionTaskQueue: run.start.taskQueue,
                startedTime: started.eventTime))
        if run.isSample {
            let events = Temporal.events(of: task.history)
            expect.that(
                events.allSatisfy { $0.attributes == run[$0.eventID]?.attributes },
                else: "has shown its worker other events")
            expect.that(!start.suggestContinueAsNew, else: "suggests to continue a short run as new")
            if poll.request.taskQueue?.kind != .sticky { expect.equal("first event", events.first?.eventID, 1) }
        }
        guard all.calm(for: run) != nil else { return }
        expect.equal("worker", start.identity, poll.request.identity)
        let hasWaited = [asked.taskQueue, poll.request.taskQueue].allSatisfy {
            idle.overlap(started.time - scheduled.time, before: poll.record.answeredAt, on: $0?.name ?? "")
        }
        // A task that has left its sticky queue has waited in two queues, each of which may have been busy at its time.
        let isCertain = run.isSample || asked.taskQueue?.name == poll.request.taskQueue?.name
        all.expect(.nothingIsLate, started, of: run).that(
            !hasWaited || !isCertain, else: "has waited beside an open poll")
    }

    private func checkWaitingClients(_ calm: Calm) {
        func expect(_ wait: Traffic.Record, endsAfter event: Temporal.HistoryEvent?, of run: Run) {
            guard let event, run.isSample,
                let time = all.completion(upTo: event.eventID, in: run)?.record.acknowledgedAt
            else { return }
            all.expect(.nothingIsLate, event, of: run).that(
                wait.answeredAt <= max(time, wait.sentAt) + calm.slack,
                else: "has not woken the client that waits for it")
        }
        for call in all.traffic.all(Temporal.GetWorkflowExecutionHistoryRequest.self) where call.request.waitNewEvent {
            guard let run = all.evidence[call.request.execution?.runID ?? ""],
                ![.timedOut, .terminated].contains(run.status)
            else { continue }
            expect(call.record, endsAfter: run.end, of: run)
        }
        for call in all.traffic.all(Temporal.UpdateWorkflowExecutionRequest.self) {
            let id = call.request.request?.meta?.updateID ?? ""
            guard let trace = all.evidence.traces(of: Effect(.update, id)).first(where: { $0.run.origin == nil }) else {
                continue
            }
            let completed = trace.run.events.first {
                guard case .workflowExecutionUpdateCompletedEventAttributes(let update) = $0.attributes else {
                    return false
                }
                return update.meta?.updateID == id
            }
            expect(
                call.record, endsAfter: call.request.waitPolicy?.lifecycleStage == .accepted ? trace.event : completed,
                of: trace.run)
        }
    }
}
