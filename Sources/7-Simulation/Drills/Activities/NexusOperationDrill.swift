import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A worker gives each kind of answer to operations and to their cancellations, or lets them time out.
struct NexusOperationDrill {
    let bench: ActivityBench
    private var client: Exercise { bench.client }

    func play() async throws {
        let handler = try await DrilledEndpoint(
            bench,
            target: .worker(.init(namespace: client.pick(client.namespace, defaultNamespace), taskQueue: client.name)))
        for part in [answer, refuse, retryAndCancel, timeOut, keepSilent, callBack, rejectCommands].shuffled(
            using: &client.random)
        { try await part(handler) }
        try await handler.delete()
    }

    private func answer(_ handler: DrilledEndpoint) async throws {
        let (result, failure, link) = (bench.payload(), bench.failure(), bench.link())
        let canceled = Temporal.Failure(message: "unwanted", failureInfo: .canceledFailureInfo([])).encoded()
        let answers: [(Temporal.StartOperationResponse.Variant, Temporal.NexusOperationExecutionStatus, [UInt8]?)] = [
            (.syncSuccess(.init(payload: result, links: [link.nexus])), .completed, result),
            (.failure(failure), .failed, failure), (.failure(canceled), .canceled, canceled),
            (.operationError(.init(operationState: "failed")), .failed, nil),
            (.operationError(.init(operationState: "canceled")), .canceled, nil),
            (.asyncSuccess(.init()), .failed, nil),
        ]
        for (answer, status, content) in answers {
            let operation = try await DrilledOperation(at: handler)
            try await handler.answer(operation.take(), answer)
            let end = try await operation.expectEnd(status, content, links: status == .completed ? [link.encoded] : [])
            if status == .canceled {
                try client.expect("the kind of a cancellation", end.failure?.failureInfo, is: .canceledFailureInfo([]))
            }
        }
    }

    private func refuse(_ handler: DrilledEndpoint) async throws {
        for type in [
            "BAD_REQUEST", "UNAUTHENTICATED", "UNAUTHORIZED", "NOT_FOUND", "CONFLICT", "NOT_IMPLEMENTED", "INTERNAL",
        ] {
            let operation = try await DrilledOperation(at: handler)
            let behavior: Temporal.NexusHandlerErrorRetryBehavior = type == "INTERNAL" ? .nonRetryable : .unspecified
            try await handler.refuse(operation.take(), type, behavior, isOld: client.pick(true, false))
            try client.expect(
                "the handler's error", await operation.expectEnd(.failed).failure?.failureInfo,
                is: .nexusHandlerFailureInfo(.init(type: type, retryBehavior: behavior)))
        }
    }

    private func retryAndCancel(_ handler: DrilledEndpoint) async throws {
        var operations: [DrilledOperation] = []
        for isStandalone in [true, false, false].shuffled(using: &client.random) {
            operations.append(try await .init(at: handler, isStandalone: isStandalone))
        }
        try await operations[0].cancel()
        for (operation, type) in zip(operations, ["INTERNAL", "RESOURCE_EXHAUSTED", "UNAVAILABLE"]) {
            try await operation.backOff(type)
        }
        try await operations[0].backOff("BAD_REQUEST", .retryable)
        for operation in operations.dropFirst() {
            try await operation.begin()
            try await operation.cancel()
            try await operation.answerCancellation(.backingOff)
        }
        try await operations[1].answerCancellation(.failed)
        try await operations[2].answerCancellation(.succeeded)
        try await operations[0].begin()
        try await operations[0].answerCancellation(client.pick(.failed, .succeeded))
        let orphan = try await DrilledOperation(at: handler, isStandalone: false)
        try await orphan.begin()
        try await orphan.cancel()
        try await client.terminate(orphan.id)
        try await handler.refuse(orphan.take(), "INTERNAL")
        try await handler.answer(orphan.take(), nil)
    }

    private func timeOut(_ handler: DrilledEndpoint) async throws {
        let (idle, second) = (try await DrilledEndpoint(bench), Temporal.Duration(seconds: 1))
        let late = try await DrilledOperation(at: handler) { $0.startToCloseTimeout = second }
        let waiting = try await DrilledOperation(at: idle) {
            $0.scheduleToStartTimeout = second
            $0.scheduleToCloseTimeout = client.pick(nil, $0.scheduleToCloseTimeout)
        }
        let whole = try await DrilledOperation(at: idle) { $0.scheduleToCloseTimeout = second }
        let cases: [(DrilledOperation, Temporal.TimeoutType)] = [
            (waiting, .scheduleToStart), (whole, .scheduleToClose), (late, .startToClose),
        ]
        for (operation, type) in cases {
            if operation === late { try await late.begin() }
            let end = try await operation.expectEnd(.timedOut)
            try client.expect(
                "the timeout", end.failure?.failureInfo, is: .timeoutFailureInfo(.init(timeoutType: type)))
            let begin = operation.info.lastAttemptCompleteTime ?? operation.info.scheduledTime
            try client.expect("the seconds until \(type)", bench.span(from: begin, to: end.time)?.seconds, is: 1)
        }
        try await idle.delete()
    }

    /// A worker has 10 s for an attempt.
    private func keepSilent(_ handler: DrilledEndpoint) async throws {
        let operation = try await DrilledOperation(at: handler)
        _ = try await operation.take()
        try await client.sleep(milliseconds: 9_000)
        try client.expect("an early failure", await operation.pending().lastAttemptFailure, is: [])
        let second = try await handler.take(operation.id)
        let failure = try await Temporal.Failure(decoding: operation.pending().lastAttemptFailure)
        try client.expect(
            "the failure of a silent attempt", failure.failureInfo,
            is: .nexusHandlerFailureInfo(.init(type: "UPSTREAM_TIMEOUT")))
        try await handler.answer(second.taskToken, .syncSuccess(.init()))
        try await operation.expectEnd(.completed)
    }

    /// The handler's workflow gives the outcome, also before the handler has answered.
    private func callBack(_ handler: DrilledEndpoint) async throws {
        let (result, failure) = (bench.payloads(), bench.failure())
        let ends: [(Temporal.Command.Attributes?, Temporal.NexusOperationExecutionStatus, [UInt8]?)] = [
            (
                .completeWorkflowExecutionCommandAttributes(.init(result: result)), .completed,
                NexusOutcome.firstPayload(of: result)
            ),
            (.failWorkflowExecutionCommandAttributes(.init(failure: failure)), .failed, failure),
            (.cancelWorkflowExecutionCommandAttributes(.init()), .canceled, nil), (nil, .failed, nil),
        ]
        var overtakes = true
        for (command, status, content) in ends.shuffled(using: &client.random) {
            let (operation, id) = (try await DrilledOperation(at: handler), bench.unique("handler"))
            if overtakes { _ = try await operation.take() } else { try await operation.begin() }
            var callback = operation.callback
            callback.nexus?.header["Nexus-Operation-Token"] = "early"
            let runID = try await bench.start(id, callbacks: [callback])
            if let command { try await bench.decide(id, [command]) } else { try await client.terminate(id) }
            if overtakes {
                let event = Temporal.Link.WorkflowEvent(
                    namespace: client.namespace, workflowID: id, runID: runID,
                    reference: .eventRef(.init(eventID: 1, eventType: .workflowExecutionStarted)))
                try await operation.expectStart(
                    token: "early", links: [Temporal.Link(variant: .workflowEvent(event)).encoded()])
            }
            try await operation.expectEnd(status, content)
            try await client.wait(for: "the callback", toBe: [Temporal.CallbackState.succeeded]) {
                try await client.describe(id)?.callbacks.map(\.state) ?? []
            }
            overtakes = false
        }
    }

    private func rejectCommands(_ handler: DrilledEndpoint) async throws {
        func schedule(_ endpoint: String, header: [String: String] = [:]) -> Temporal.Command {
            .init(
                attributes: .scheduleNexusOperationCommandAttributes(
                    .init(endpoint: endpoint, service: "bank", operation: "pay", nexusHeader: header)))
        }
        let cancel = Temporal.Command(
            attributes: .requestCancelNexusOperationCommandAttributes(.init(scheduledEventID: 2)))
        let cases: [([Temporal.Command], Temporal.WorkflowTaskFailedCause)] = [
            ([schedule("absent")], .badScheduleNexusOperationAttributes),
            (
                [schedule(handler.endpoint.name, header: ["Request-Timeout": "1s"])],
                .badScheduleNexusOperationAttributes
            ),
            (Array(repeating: schedule(handler.endpoint.name), count: 31), .pendingNexusOperationsLimitExceeded),
            ([cancel], .badRequestCancelNexusOperationAttributes),
        ]
        for (commands, cause) in cases {
            let id = bench.unique("caller")
            try await bench.start(id)
            var completion = try await client.completion(of: bench.worker.workflowTask(from: id))
            completion.commands = commands
            try await client.expectRefusal(of: completion, with: .invalidArgument)
            let event = try await bench.news(of: id)[0]
            if case .workflowTaskFailedEventAttributes(let failed) = event.attributes, failed.cause == cause {
                continue
            }
            try client.report("found \(event), predicted \(cause)")
        }
    }
}
