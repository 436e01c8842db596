import RaftoralTemporalMessages

/// What one workflow sends to another arrives unchanged: the options of a child, its outcome, a signal, or a request to cancel.
struct FamilyPredictions {
    let all: Predictions

    func check() {
        for run in all.runs {
            for step in run.steps where !run.isCopied(step.begin) {
                if let child = step.child { check(child, step, of: run) }
                if let signal = step.signal { check(signal, step, of: run) }
                if run.isSample { checkCancellation(step, of: run) }
            }
            guard run.isSample,
                let event = run.events.first(where: { $0.eventType == .workflowExecutionCancelRequested }),
                Effect(of: event)?.tag == "", !all.traffic.hasGoneBack
            else { continue }
            all.expect(.endsHaveCauses, event, of: run).that(
                all.evidence.closedParents(of: run).contains { $0.policy == .requestCancel },
                else: "is a request to cancel that neither has a reason nor follows a close policy")
        }
    }

    private func check(
        _ asked: Temporal.StartChildWorkflowExecutionInitiatedEventAttributes, _ step: Run.Step, of parent: Run
    ) {
        if let end = step.end, end.eventType == .startChildWorkflowExecutionFailed, parent.isSample {
            all.expect(.fieldsAreKept, end, of: parent).attributes(
                end,
                .startChildWorkflowExecutionFailedEventAttributes(
                    .init(
                        workflowID: asked.workflowID, workflowType: asked.workflowType, cause: .workflowAlreadyExists,
                        control: asked.control)))
        }
        // After a restore, a parent may adopt a child that it had started with other options, or hear that its child is lost.
        guard let child = step.childRunID.flatMap({ all.evidence[$0] }), all.auditor.predicts(child),
            !all.traffic.hasGoneBack
        else { return }
        guard !step.isJoined else {
            let expect = all.expect(.idsFollowPolicy, step.begin, of: parent)
            expect.that(step.mayJoin, else: "has joined \(child.name) without asking for that")
            expect.equal("type", child.start.workflowType, asked.workflowType)
            expect.equal("input", Temporal.text(of: child.start.input), Temporal.text(of: asked.input))
            return
        }
        let start = Temporal.StartWorkflowExecutionRequest(
            workflowID: asked.workflowID, workflowType: asked.workflowType, taskQueue: asked.taskQueue,
            input: asked.input,
            workflowExecutionTimeout: asked.workflowExecutionTimeout, workflowRunTimeout: asked.workflowRunTimeout,
            workflowTaskTimeout: asked.workflowTaskTimeout, retryPolicy: asked.retryPolicy,
            cronSchedule: asked.cronSchedule,
            memo: asked.memo, searchAttributes: asked.searchAttributes, header: asked.header,
            userMetadata: step.begin.userMetadata,
            priority: parent.isSample ? Temporal.Priority.inheriting(asked.priority, from: parent.start.priority) : [])
        all.check(start, hasBegun: child)
        all.expect(.fieldsAreKept, child.events[0], of: child).fields(
            child.start,
            .init(
                parentWorkflowNamespace: "default", parentWorkflowExecution: parent.execution,
                parentInitiatedEventID: step.begin.eventID,
                rootWorkflowExecution: parent.start.rootWorkflowExecution ?? parent.execution))
        guard parent.isSample else { return }
        let runs = all.evidence.runs(of: child.workflowID)
        if let former = runs.last(where: { $0.beginTime < child.beginTime }), former.end?.time != child.beginTime {
            all.expect(.idsFollowPolicy, child.events[0], of: child).that(
                asked.workflowIDReusePolicy.allowsStart(after: former.status),
                else: "reuses the id of a run that is \(former.status)")
        }
        let started = parent.events.first {
            guard case .childWorkflowExecutionStartedEventAttributes(let start) = $0.attributes else { return false }
            return start.initiatedEventID == step.begin.eventID
        }
        guard let started else { return }
        all.expect(.fieldsAreKept, started, of: parent).attributes(
            started,
            .childWorkflowExecutionStartedEventAttributes(
                .init(workflowExecution: child.execution, workflowType: asked.workflowType, header: asked.header)))
        guard let end = step.end,
            let last = runs.first(where: { $0.start.firstExecutionRunID == child.runID && $0.nextRunID ?? "" == "" })
        else { return }
        let expect = all.expect(.resultsAreTrue, end, of: parent)
        expect.that(!last.isOpen, else: "ends the open \(last.name)")
        expect.attributes(end, outcome(of: last, started.eventID))
    }

    private func outcome(of last: Run, _ startedID: Int64) -> Temporal.HistoryEvent.Attributes {
        let (run, type) = (last.execution, last.start.workflowType)
        return switch last.end?.attributes {
        case .workflowExecutionCompletedEventAttributes(let end):
            .childWorkflowExecutionCompletedEventAttributes(
                .init(result: end.result, workflowExecution: run, workflowType: type, startedEventID: startedID))
        case .workflowExecutionFailedEventAttributes(let end):
            .childWorkflowExecutionFailedEventAttributes(
                .init(
                    failure: end.failure, workflowExecution: run, workflowType: type, startedEventID: startedID,
                    retryState: end.retryState))
        case .workflowExecutionCanceledEventAttributes(let end):
            .childWorkflowExecutionCanceledEventAttributes(
                .init(details: end.details, workflowExecution: run, workflowType: type, startedEventID: startedID))
        case .workflowExecutionTimedOutEventAttributes(let end):
            .childWorkflowExecutionTimedOutEventAttributes(
                .init(workflowExecution: run, workflowType: type, startedEventID: startedID, retryState: end.retryState)
            )
        default:
            .childWorkflowExecutionTerminatedEventAttributes(
                .init(workflowExecution: run, workflowType: type, startedEventID: startedID))
        }
    }

    private func check(
        _ asked: Temporal.SignalExternalWorkflowExecutionInitiatedEventAttributes, _ step: Run.Step, of run: Run
    ) {
        for trace in all.evidence.traces(of: Effect(.signal, asked.signalName)) where all.auditor.predicts(trace.run) {
            let expect = all.expect(.fieldsAreKept, trace.event, of: trace.run)
            expect.attributes(
                trace.event,
                .workflowExecutionSignaledEventAttributes(
                    .init(
                        input: asked.input, header: asked.header,
                        externalWorkflowExecution: run.isSample ? run.execution : nil)))
            expect.fields(trace.run.execution, asked.workflowExecution ?? .init())
            if asked.childWorkflowOnly {
                expect.equal("parent", trace.run.start.parentWorkflowExecution, run.execution)
            }
        }
        guard let end = step.end, run.isSample else { return }
        all.expect(.fieldsAreKept, end, of: run).attributes(
            end,
            end.eventType == .externalWorkflowExecutionSignaled
                ? .externalWorkflowExecutionSignaledEventAttributes(
                    .init(workflowExecution: asked.workflowExecution, control: asked.control))
                : .signalExternalWorkflowExecutionFailedEventAttributes(
                    .init(
                        cause: .externalWorkflowExecutionNotFound, workflowExecution: asked.workflowExecution,
                        control: asked.control)))
    }

    private func checkCancellation(_ step: Run.Step, of run: Run) {
        guard case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let asked) = step.begin.attributes,
            let end = step.end, !all.traffic.hasGoneBack
        else { return }
        for trace in all.evidence.traces(of: Effect(.cancellation, asked.reason)) {
            all.expect(.fieldsAreKept, trace.event, of: trace.run).attributes(
                trace.event,
                .workflowExecutionCancelRequestedEventAttributes(
                    .init(externalInitiatedEventID: step.begin.eventID, externalWorkflowExecution: run.execution)))
        }
        let (expect, id) = (all.expect(.messagesArriveOnce, end, of: run), asked.workflowExecution?.workflowID ?? "")
        if all.evidence.runs(of: id).isEmpty {
            expect.equal("type", end.eventType, .requestCancelExternalWorkflowExecutionFailed)
        }
        for earlier in run.steps where earlier.begin.eventID < step.begin.eventID && earlier.child?.workflowID == id {
            guard let child = earlier.childRunID.flatMap({ all.evidence[$0] }) else { continue }
            expect.equal("type", end.eventType, .externalWorkflowExecutionCancelRequested)
            expect.that(!child.isOpen || child.isAskedToCancel, else: "has not reached \(child.name)")
        }
    }
}
