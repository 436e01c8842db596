import RaftoralTemporalMessages

/// The fields of a client's request reappear in its event, and a reset reapplies exactly what it was asked to.
struct RequestPredictions {
    let all: Predictions

    func check() {
        var starts = all.traffic.requests { (start: Temporal.StartWorkflowExecutionRequest) in start.requestID }
        var signals = all.traffic.requests { (signal: Temporal.SignalWorkflowExecutionRequest) in signal.signalName }
        for both in all.traffic.all(Temporal.SignalWithStartWorkflowExecutionRequest.self).map(\.request) {
            starts[both.requestID] = both.asStart
            signals[both.signalName] = .init(
                signalName: both.signalName, input: both.signalInput, identity: both.identity,
                requestID: both.requestID,
                header: both.header, links: both.links)
        }
        for both in all.traffic.all(Temporal.ExecuteMultiOperationRequest.self) {
            if case .startWorkflow(let start)? = both.request.operations.first?.operation {
                starts[start.requestID] = start
            }
        }
        let resets = all.traffic.requests { (reset: Temporal.ResetWorkflowExecutionRequest) in reset.reason }
        for run in all.runs {
            if run.beginsChain, let start = starts[run.tag], start.workflowID == run.workflowID {
                all.check(start, hasBegun: run)
            }
            if let origin = run.origin, let reset = resets[origin.reason] { check(reset, hasBegun: run, origin) }
        }
        for (tag, asked) in signals.sorted(by: { $0.key < $1.key }) where asked.requestID == tag {
            check(
                Effect(.signal, tag), in: asked.workflowExecution, asked.links,
                .workflowExecutionSignaledEventAttributes(
                    .init(input: asked.input, identity: asked.identity, header: asked.header)))
        }
        for asked in all.traffic.all(Temporal.RequestCancelWorkflowExecutionRequest.self).map(\.request)
        where !asked.identity.isEmpty {
            check(
                Effect(.cancellation, asked.reason), in: asked.workflowExecution, asked.links,
                .workflowExecutionCancelRequestedEventAttributes(.init(identity: asked.identity)))
        }
        for asked in all.traffic.all(Temporal.TerminateWorkflowExecutionRequest.self).map(\.request)
        where !asked.identity.isEmpty {
            check(
                Effect(.termination, asked.reason), in: asked.workflowExecution, asked.links,
                .workflowExecutionTerminatedEventAttributes(.init(details: asked.details, identity: asked.identity)))
        }
    }

    private func check(
        _ effect: Effect, in target: Temporal.WorkflowExecution?, _ links: [[UInt8]],
        _ predicted: Temporal.HistoryEvent.Attributes
    ) {
        for trace in all.evidence.traces(of: effect) where all.auditor.predicts(trace.run) {
            let expect = all.expect(.fieldsAreKept, trace.event, of: trace.run)
            expect.attributes(trace.event, predicted)
            expect.equal("links", trace.event.links, links)
            // A repair lets the id of its base stand for the new run.
            if let target, trace.run.origin == nil { expect.fields(trace.run.execution, target) }
        }
    }

    private func check(_ reset: Temporal.ResetWorkflowExecutionRequest, hasBegun run: Run, _ origin: Run.Origin) {
        let expect = Expectation(all.auditor, .resetsFollowOptions, of: run.workflowID, run.name)
        expect.fields(.init(workflowID: run.workflowID, runID: origin.baseRunID), reset.workflowExecution ?? .init())
        guard let base = all.evidence[origin.baseRunID],
            base[reset.workflowTaskFinishEventID]?.eventType == .workflowTaskCompleted
        else { return }
        expect.equal("reset point", origin.eventID, reset.workflowTaskFinishEventID)
        for (copy, event) in zip(run.events, base.events).prefix(Int(origin.eventID) - 1) {
            expect.that(
                copy.attributes == event.attributes && copy.time == event.time,
                else: "has changed event \(event.eventID)")
        }
        // The client of a sample sends nothing after its reset, and resets only if all its calls were answered.
        guard run.isSample else { return }
        let chain = sequence(first: base) {
            $0.status == .continuedAsNew ? $0.nextRunID.flatMap { all.evidence[$0] } : nil
        }
        let (type, excluded) = (reset.resetReapplyType, reset.resetReapplyExcludeTypes)
        let later = chain.flatMap(\.events).dropFirst(Int(origin.eventID))
        let keepsSignals = type != .none && !excluded.contains(.signal)
        let keepsUpdates = type != .none && type != .signal && !excluded.contains(.update)
        let sent = Set(base.events.compactMap(\.signalName) + later.compactMap(\.signalName))
        let found: [String] = run.events.dropFirst(Int(origin.eventID)).compactMap { event in
            guard case .workflowExecutionUpdateAdmittedEventAttributes(let update) = event.attributes else {
                return event.signalName.flatMap { sent.contains($0) ? $0 : nil }
            }
            return (try? Temporal.Request(decoding: update.request))?.meta?.updateID
        }
        let kept: [String] = later.compactMap {
            (keepsSignals ? $0.signalName : nil) ?? (keepsUpdates ? $0.acceptedUpdateID : nil)
        }
        expect.equal("reapplied messages", found, kept)
    }
}

extension Predictions {
    /// Checks the first event of a chain, which a client or a parent has asked for.
    func check(_ asked: Temporal.StartWorkflowExecutionRequest, hasBegun run: Run) {
        let expect = expect(.fieldsAreKept, run.events[0], of: run)
        let timeout = Temporal.Duration.shortest(asked.workflowRunTimeout, asked.workflowExecutionTimeout)
        let delay =
            asked.cronSchedule.isEmpty
            ? asked.workflowStartDelay.inMilliseconds
            : CronTimes.next(asked.cronSchedule, after: run.beginTime, from: run.beginTime) - run.beginTime
        expect.fields(
            run.start,
            .init(
                workflowType: asked.workflowType, taskQueue: asked.taskQueue.or(nil), input: asked.input,
                workflowExecutionTimeout: .shortest(asked.workflowExecutionTimeout), workflowRunTimeout: timeout,
                workflowTaskTimeout: .taskTimeout(asked.workflowTaskTimeout, within: timeout),
                originalExecutionRunID: run.runID,
                identity: asked.identity, firstExecutionRunID: run.runID,
                retryPolicy: asked.retryPolicy?.withDefaults ?? .init(),
                attempt: 1, cronSchedule: asked.cronSchedule, firstWorkflowTaskBackoff: .of(delay),
                memo: asked.memo?.encoded() ?? [],
                searchAttributes: asked.searchAttributes?.encoded() ?? [],
                header: Auditor.seed(in: asked.header) == nil ? asked.header : run.start.header,
                workflowID: asked.workflowID,
                priority: asked.priority))
        expect.equal(
            "expiration time", run.chainDeadline, asked.workflowExecutionTimeout.deadline(from: run.executionTime))
        guard run.isSample else { return }
        expect.fields(run.events[0], .init(userMetadata: asked.userMetadata, links: asked.links))
    }
}

extension Temporal.SignalWithStartWorkflowExecutionRequest {
    fileprivate var asStart: Temporal.StartWorkflowExecutionRequest {
        .init(
            workflowID: workflowID, workflowType: workflowType, taskQueue: taskQueue, input: input,
            workflowExecutionTimeout: workflowExecutionTimeout, workflowRunTimeout: workflowRunTimeout,
            workflowTaskTimeout: workflowTaskTimeout, identity: identity, retryPolicy: retryPolicy,
            cronSchedule: cronSchedule,
            memo: memo, searchAttributes: searchAttributes, header: header, workflowStartDelay: workflowStartDelay,
            userMetadata: userMetadata, priority: priority, links: links)
    }
}
