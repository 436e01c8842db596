import RaftoralBase
import RaftoralTemporalMessages

// The Nexus operations that a workflow calls. `PendingOperation` decides what happens; this turns it into events.
extension Execution {
    /// Open Nexus operations of one run.
    static let openOperationCountMax = 30

    // MARK: - Commands

    /// The first command about Nexus that cannot be carried out.
    func problem(inOperationsOf commands: [Temporal.Command], _ change: borrowing Change) -> CommandProblem? {
        var openCount = state.operations.count
        for command in commands {
            switch command.attributes {
            case .scheduleNexusOperationCommandAttributes(let asked):
                let isSystem = asked.endpoint == SystemEndpoint.name
                let invalid = Validation.operation(asked, needsNames: !change.rules.takesUnnamedOperations)
                if let reason = invalid ?? (isSystem ? SystemEndpoint.problem(in: asked) : nil) {
                    return CommandProblem(cause: .badScheduleNexusOperationAttributes, reason: reason)
                }
                guard isSystem || change.endpoints?[name: asked.endpoint] != nil else {
                    return CommandProblem(
                        cause: .badScheduleNexusOperationAttributes, reason: "endpoint \"\(asked.endpoint)\" not found")
                }
                guard openCount < Self.openOperationCountMax else {
                    return CommandProblem(
                        cause: .pendingNexusOperationsLimitExceeded,
                        reason: "\(openCount) Nexus operations are open; at most \(Self.openOperationCountMax) may be")
                }
                openCount += 1
            case .requestCancelNexusOperationCommandAttributes(let cancel):
                let eventID = cancel.scheduledEventID
                // The worker has not seen its end yet, or has scheduled it in the same task and knows its id by counting.
                let isKnown =
                    place(ofOperation: eventID) != nil
                    || state.bufferedEvents.contains { $0.attributes?.answeredOperation == eventID }
                    || openCount > state.operations.count && eventID > history.count
                guard isKnown else {
                    return CommandProblem(
                        cause: .badRequestCancelNexusOperationAttributes,
                        reason: "the workflow has no open Nexus operation with event \(eventID)")
                }
            default: continue
            }
        }
        return nil
    }

    func schedule(
        _ asked: Temporal.ScheduleNexusOperationCommandAttributes, _ completedID: Int64, _ metadata: [UInt8],
        links: [[UInt8]] = [], _ change: borrowing Change
    ) {
        let runTimeout = shorter(request.workflowRunTimeout.milliseconds, request.workflowExecutionTimeout.milliseconds)
        let whole = shorter(asked.scheduleToCloseTimeout.milliseconds, runTimeout)
        func part(_ span: Temporal.Duration?) -> Temporal.Duration? {
            span.map { Temporal.Duration(milliseconds: $0.milliseconds == 0 ? 0 : shorter($0.milliseconds, whole)) }
        }
        var scheduled = Temporal.NexusOperationScheduledEventAttributes(
            endpoint: asked.endpoint, service: asked.service, operation: asked.operation, input: asked.input,
            scheduleToCloseTimeout: .init(limit: whole) ?? part(asked.scheduleToCloseTimeout),
            nexusHeader: asked.nexusHeader.withLowerCaseNames, workflowTaskCompletedEventID: completedID,
            requestID: makeRunID("operation \(history.nextEventID)", change),
            endpointID: change.endpoints?[name: asked.endpoint]?.id ?? "",
            scheduleToStartTimeout: part(asked.scheduleToStartTimeout),
            startToCloseTimeout: part(asked.startToCloseTimeout))
        let eventID = append(
            .nexusOperationScheduledEventAttributes(scheduled), change, userMetadata: metadata, links: links)
        scheduled.input = []
        state.operations.append(PendingOperation(scheduled, eventID: eventID, at: change.now))
    }

    func requestCancelOfOperation(
        _ scheduledEventID: Int64, _ completedID: Int64, _ metadata: [UInt8], _ change: borrowing Change
    ) {
        let eventID = append(
            .nexusOperationCancelRequestedEventAttributes(
                .init(scheduledEventID: scheduledEventID, workflowTaskCompletedEventID: completedID)), change,
            userMetadata: metadata)
        guard let place = place(ofOperation: scheduledEventID) else { return }
        state.operations[place].requestCancel(eventID: eventID, completedID: completedID, at: change.now)
    }

    // MARK: - Progress

    func place(ofOperation scheduledEventID: Int64) -> Int? {
        state.operations.firstIndex { $0.scheduledEventID == scheduledEventID }
    }

    /// Of several with the same time, that of the operation which was scheduled first.
    var firstOperationDeadline: (milliseconds: Int64, place: Int)? {
        var first: (milliseconds: Int64, place: Int)?
        for (place, operation) in state.operations.enumerated() {
            let due = operation.deadlineMilliseconds
            if due < first?.milliseconds ?? .max { first = (due, place) }
        }
        return first
    }

    /// Makes one transition, and tells the workflow of it.
    func step(
        operationAt place: Int, _ change: inout Change, _ transition: (inout PendingOperation, Int64) -> [OperationStep]
    ) {
        var operation = state.operations[place]
        let steps = transition(&operation, change.now)
        state.operations[place] = operation
        if case .ended? = steps.last { state.operations.remove(at: place) }
        record(steps, of: operation, &change)
    }

    private func record(_ steps: [OperationStep], of operation: PendingOperation, _ change: inout Change) {
        if kind == .operation { return recordStandalone(steps, of: operation, change) }
        for (position, step) in steps.enumerated() where isRunning {
            var (links, time): ([[UInt8]], Temporal.Timestamp?) = ([], nil)
            switch step {
            case .started(let outcome):
                links = outcome.links
                let started = min(max(outcome.startedMilliseconds, operation.scheduledMilliseconds), change.now)
                if outcome.startedMilliseconds > 0 { time = Temporal.Timestamp(milliseconds: started) }
            case .ended(let outcome): links = outcome.links
            case .cancellationAnswered: break
            }
            record(
                [operation.event(for: step)], firstTime: time, links: links, needsWorker: position == steps.count - 1,
                &change)
        }
    }

    // MARK: - For the leader

    package func reference(to operation: PendingOperation) -> OperationReference {
        if kind == .operation {
            return OperationReference(
                namespace: state.namespace, run: id.index, requestID: operation.scheduled.requestID)
        }
        return OperationReference(
            namespace: state.namespace, workflowID: request.workflowID, requestID: operation.scheduled.requestID)
    }

    /// What the handler's history says of its caller.
    package func link(to operation: PendingOperation) -> Temporal.Link {
        if kind == .operation {
            return .init(
                variant: .nexusOperation(
                    .init(namespace: namespace, operationID: request.workflowID, runID: state.runID)))
        }
        return link(.eventRef(.init(eventID: operation.scheduledEventID, eventType: .nexusOperationScheduled)))
    }

    func link(_ reference: Temporal.Link.WorkflowEvent.Reference) -> Temporal.Link {
        Temporal.Link(
            variant: .workflowEvent(
                .init(namespace: namespace, workflowID: request.workflowID, runID: state.runID, reference: reference)))
    }

    /// Precondition: the operation has not started.
    package func input(of operation: PendingOperation) -> [UInt8] {
        var input = operation.scheduled.input
        if input.isEmpty,
            case .nexusOperationScheduledEventAttributes(let event)? = history.event(operation.scheduledEventID)?
                .attributes
        {
            input = event.input
        }
        return input.isEmpty ? NexusOutcome.nullPayload : input
    }
}

extension ExecutionMachine {
    func apply(_ end: ExecutionCommand.EndNexusAttempt, _ change: inout Change) throws(ExecutionRejection) {
        var end = end
        if !rules.obeysRetryAfter { end.outcome.retryAfterMilliseconds = 0 }
        guard end.callbackNumber == 0 else { return endCallbackAttempt(end, &change) }
        let run: Execution
        if let ended = lookUp(.index(end.run)), !ended.isRunning, !ended.state.operations.isEmpty {
            run = ended
        } else {
            run = try task(end.run)
        }
        guard let place = run.place(ofOperation: end.scheduledEventID) else { throw .operationNotFound }
        update(run, &change) { run, change in
            run.step(operationAt: place, &change) { $0.take(end, at: $1) }
            if !run.isRunning { run.advanceCancellations(to: change.now) }
            return .done
        }
    }

    func apply(_ completion: ExecutionCommand.CompleteOperation, _ change: inout Change) throws(ExecutionRejection) {
        guard let reference = endpoints.reference(in: completion.token) else {
            throw .invalid("the callback token is not one that this cluster gave")
        }
        guard [.completed, .failed, .canceled].contains(completion.outcome.kind) else {
            throw .invalid("a completion must say that the operation has succeeded, has failed or is canceled")
        }
        guard complete(reference, with: completion.outcome, &change) else { throw .operationNotFound }
    }

    /// The only way by which an entry reaches into another namespace. False: the operation is over.
    func complete(_ reference: OperationReference, with outcome: NexusOutcome, _ change: inout Change) -> Bool {
        guard let run = lookUp(reference.name), run.isRunning, let namespace = run.space,
            let place = run.state.operations.firstIndex(where: { $0.scheduled.requestID == reference.requestID })
        else { return false }
        let own = scope
        scope = namespace
        defer { scope = own }
        update(run, &change) { run, change in
            run.step(operationAt: place, &change) { $0.complete(outcome, at: $1) }
            return .done
        }
        return true
    }
}

extension ExecutionRejection {
    fileprivate static var operationNotFound: Self { .notFound("operation not found: it is over, or its caller is") }
}

extension Validation {
    /// The names and values in the header of a Nexus operation.
    static let nexusHeaderByteCountMax = 8 << 10

    /// The node sets these, or they would change where a request or its completion goes.
    private static let reservedHeaders = ["request-timeout", NexusEndpoints.callbackTokenHeader]

    package static func operation(_ asked: Temporal.ScheduleNexusOperationCommandAttributes, needsNames: Bool = true)
        -> String?
    {
        if needsNames, asked.service.isEmpty || asked.operation.isEmpty {
            return "the Nexus operation has no service or no name"
        }
        let header = asked.nexusHeader.withLowerCaseNames
        if let name = reservedHeaders.first(where: { header[$0] != nil }) {
            return "NexusHeader contains a disallowed header key: \"\(name)\""
        }
        guard header.byteCount <= nexusHeaderByteCountMax else { return "NexusHeader exceeds size limit." }
        let timeouts =
            duration(asked.scheduleToCloseTimeout, "ScheduleToCloseTimeout")
            ?? duration(asked.scheduleToStartTimeout, "ScheduleToStartTimeout")
            ?? duration(asked.startToCloseTimeout, "StartToCloseTimeout")
        return timeouts ?? payload(asked.input.count, "Input")
    }
}
