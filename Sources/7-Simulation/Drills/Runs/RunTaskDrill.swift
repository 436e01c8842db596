import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Workflow tasks fail, time out, are refused and stick to their worker. Timers fire around them.
struct RunTaskDrill: RunDrilling {
    let client: Exercise

    func play() async throws {
        try await failRepeatedly()
        try await refuseCommands()
        try await stick()
        try await fireTimers()
        let run = try await started("slow") { $0.workflowTaskTimeout = .init(seconds: 1) }
        try await run.poll()
        let late = run.completion()
        try await run.poll(attempt: 2)
        try await client.expectRefusal(of: late, with: .notFound)
        try await run.check(.workflowTaskTimedOut(scheduledEventID: 2, startedEventID: 3, timeoutType: .startToClose))
        try await run.terminate()
    }

    /// Only a first attempt leaves events.
    private func fail(_ run: DrilledRun) async throws {
        let worker = HandPlayedWorker(client: client, identity: draw.word())
        let cause: Temporal.WorkflowTaskFailedCause = client.pick(
            .nonDeterministicError, .workflowWorkerUnhandledFailure)
        let failure = failure()
        try await worker.fail(run.task, cause, failure)
        if run.task.attempt == 1 { run.noteFailedTask(cause, failure, by: worker.identity) }
    }

    private func failRepeatedly() async throws {
        let run = try await started("failing")
        var original: Temporal.Timestamp?
        for attempt: Int32 in 1...2 {
            let waiting = try await run.describe().pendingWorkflowTask
            try await run.poll(attempt: attempt)
            original = original ?? run.task.scheduledTime
            var info = Temporal.PendingWorkflowTaskInfo(
                state: .scheduled, scheduledTime: run.task.scheduledTime, originalScheduledTime: original,
                attempt: attempt)
            try client.expect("the waiting task", waiting, is: info)
            (info.state, info.startedTime) = (.started, run.task.startedTime)
            try client.expect("the started task", await run.describe().pendingWorkflowTask, is: info)
            try await fail(run)
        }
        try client.expect("the lasting events", await run.describe().workflowExecutionInfo?.historyLength, is: 4)
        try await client.expectRefusal(of: run.update("refused"), with: .failedPrecondition)
        try await client.expectRefusal(
            of: Temporal.QueryWorkflowRequest(
                namespace: namespace, execution: run.target, query: .init(queryType: "any")), with: .failedPrecondition)
        try await run.poll(attempt: 3)
        try await run.complete { $0.forceCreateNewWorkflowTask = true }
        try await run.poll()
        run.noteFailedTask(.unhandledCommand)
        try await run.signal()
        try await client.expectRefusal(
            of: run.completion([.completeWorkflowExecutionCommandAttributes(.init())]), with: .invalidArgument)
        try await run.poll()
        try await client.expectRefusal(
            of: Temporal.SignalWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: run.target, signalName: "busy"), with: .resourceExhausted)
        try await run.complete { $0.forceCreateNewWorkflowTask = true }
        try await run.poll()
        run.noteFailedTask(.forceCloseCommand, by: "poller")
        try await run.signal()
        try await run.terminate()
        try await run.checkAll(.terminated)
    }

    /// The sound command before each mistake must not act either.
    private func refuseCommands() async throws {
        let sound = timer("sound", milliseconds: 90_000)
        let mistyped = Temporal.SearchAttributes(indexedFields: ["Urgent": json("1", type: "Bool")])
        let cases: [(RunCommand, Temporal.WorkflowTaskFailedCause)] = [
            (sound, .startTimerDuplicateID), (timer("", milliseconds: 1), .badStartTimerAttributes),
            (.cancelTimerCommandAttributes(.init(timerID: "none")), .badCancelTimerAttributes),
            (.recordMarkerCommandAttributes(.init()), .badRecordMarkerAttributes),
            (.failWorkflowExecutionCommandAttributes(.init()), .badFailWorkflowExecutionAttributes),
            (
                .requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: 1)),
                .badRequestCancelActivityAttributes
            ),
            (
                .startChildWorkflowExecutionCommandAttributes(.init(workflowID: "untyped")),
                .badStartChildExecutionAttributes
            ),
            (.signalExternalWorkflowExecutionCommandAttributes(.init()), .badSignalWorkflowExecutionAttributes),
            (.upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: mistyped)), .badSearchAttributes),
            (.protocolMessageCommandAttributes(.init(messageID: "none")), .badUpdateWorkflowExecutionMessage),
        ]
        let run = try await started("refused")
        for (command, cause) in cases.shuffled(using: &client.random) {
            try await run.poll()
            try await client.expectRefusal(of: run.completion([sound, command]), with: .invalidArgument)
            run.noteFailedTask(cause)
            // A new event makes the next attempt a first one.
            try await run.signal()
        }
        try await run.check()
    }

    private func stick() async throws {
        let run = try await started("sticky")
        let queue = Temporal.TaskQueue(name: "cache", kind: .sticky, normalName: run.request.taskQueue?.name ?? "")
        func complete(returnsTask: Bool = false, milliseconds: Int64 = 60_000) async throws {
            let response = try await run.complete {
                $0.stickyAttributes = .init(
                    workerTaskQueue: queue, scheduleToStartTimeout: .init(milliseconds: milliseconds))
                ($0.forceCreateNewWorkflowTask, $0.returnNewWorkflowTask) = (true, returnsTask)
            }
            try client.expect("whether a task is returned", response.workflowTask != nil, is: returnsTask)
            run.task = response.workflowTask ?? run.task
        }
        try await run.poll()
        try await complete(returnsTask: true)
        try await run.checkTask(isWhole: false, of: "worker")
        // A queue without polls gets no task.
        let cached = begin(
            Temporal.PollWorkflowTaskQueueRequest(namespace: namespace, taskQueue: queue, identity: "poller"))
        try await client.sleep(milliseconds: 500)
        try await complete()
        run.task = try await cached() ?? .init()
        try await run.checkTask(isWhole: false)
        // A failure, a request and a timeout each bring the run back to its own queue.
        try await fail(run)
        try await run.poll()
        try await complete()
        try await client.send(Temporal.ResetStickyTaskQueueRequest(namespace: namespace, execution: run.target))
        try await run.poll()
        try await complete(milliseconds: 100)
        try await run.poll()
        try await run.check()
    }

    /// The timers become due while the worker has a task, in which it cancels one of them and reuses its id.
    private func fireTimers() async throws {
        let run = try await started("timers")
        func start(_ id: String, _ milliseconds: Int64) -> Temporal.Command {
            let event = EventAttributes.timerStarted(
                timerID: id, startToFireTimeout: .init(milliseconds: milliseconds),
                workflowTaskCompletedEventID: run.completedID)
            let summary = draw.userMetadata()
            run.predicted.append(.init(userMetadata: summary, attributes: event))
            return .init(userMetadata: summary, attributes: timer(id, milliseconds: milliseconds))
        }
        try await run.poll()
        let response = try await run.complete {
            $0.commands = [
                start("late", 90), start("early", 30), start("equal", 30), start("canceled", 60), start("far", 900_000),
            ]
            ($0.forceCreateNewWorkflowTask, $0.returnNewWorkflowTask) = (true, true)
        }
        run.task = response.workflowTask ?? .init()
        try await run.checkTask(isWhole: false, of: "worker")
        try await client.sleep(milliseconds: 500)
        let marker = Temporal.RecordMarkerCommandAttributes(
            markerName: draw.word(), details: ["data": draw.payloads()], header: draw.header(), failure: failure())
        run.note(.timerCanceled(timerID: "canceled", startedEventID: 8, workflowTaskCompletedEventID: run.completedID))
        run.note(
            .markerRecorded(
                markerName: marker.markerName, details: marker.details, workflowTaskCompletedEventID: run.completedID,
                header: marker.header, failure: marker.failure))
        try await run.complete([
            .cancelTimerCommandAttributes(.init(timerID: "canceled")), .recordMarkerCommandAttributes(marker),
        ]) {
            $0.commands.append(start("canceled", 800_000))
        }
        try await run.check(
            .timerFired(timerID: "early", startedEventID: 6), .timerFired(timerID: "equal", startedEventID: 7),
            .timerFired(timerID: "late", startedEventID: 5))
    }
}
