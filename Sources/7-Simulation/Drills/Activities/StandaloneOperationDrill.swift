import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralSimulator
import RaftoralTemporalMessages

/// Predicts the descriptions, polls and lists of standalone Nexus operations, and what further starts of their ids do.
struct StandaloneOperationDrill {
    private typealias Info = Temporal.NexusOperationExecutionInfo

    let bench: ActivityBench
    private var client: Exercise { bench.client }
    private var namespace: String { client.namespace }

    func play() async throws {
        let handlers = [try await DrilledEndpoint(bench), try await DrilledEndpoint(bench)]
        let ends: [Temporal.NexusOperationExecutionStatus] = [.completed, .failed, .canceled, .terminated]
        var listed: [Info] = []
        for status in ends.shuffled(using: &client.random) + [.running] {
            listed.insert(try await lead(to: status, at: handlers[listed.count % 2]), at: 0)
        }
        try await checkLists(listed)
        for info in listed.dropFirst() { try await reuse(info) }
        try await client.expectRefusal(of: request("lost", "absent"), with: .notFound)
        for handler in handlers { try await handler.delete() }
    }

    private func request(_ id: String, _ endpoint: String) -> Temporal.StartNexusOperationExecutionRequest {
        .init(
            namespace: namespace, identity: bench.unique("caller"), requestID: bench.unique("start"), operationID: id,
            endpoint: endpoint,
            service: client.pick("bank", "shop"), operation: bench.unique("pay"),
            scheduleToCloseTimeout: .init(seconds: 900), input: bench.payload(),
            searchAttributes: .init(indexedFields: ["Customer": .init(text: id, type: "Keyword")]),
            nexusHeader: ["ticket": id],
            userMetadata: bench.payloads(), links: [bench.link().encoded])
    }

    private func describe(_ id: String, runID: String = "") async throws -> Info? {
        try await client.send(
            Temporal.DescribeNexusOperationExecutionRequest(namespace: namespace, operationID: id, runID: runID),
            unless: .notFound)?.info
    }

    private func lead(to status: Temporal.NexusOperationExecutionStatus, at handler: DrilledEndpoint) async throws
        -> Info
    {
        let id = "\(status)"
        let start = request(id, handler.endpoint.name)
        bench.forgetTime()
        // Lists are ordered by times in milliseconds.
        try await client.waitForLaterTimestamp()
        let runID = try await client.send(start).runID
        let task = try await handler.take(start.operation)
        let content = try await end(id, as: status, task.taskToken, handler)
        let found = try await describe(id) ?? .init()
        let begin = try bench.stamp("the start", task.request?.scheduledTime)
        var info = Info(
            operationID: id, runID: runID, endpoint: start.endpoint, service: start.service, operation: start.operation,
            status: status,
            scheduleToCloseTimeout: start.scheduleToCloseTimeout, attempt: 1, scheduleTime: begin,
            expirationTime: bench.time(begin, plus: 900),
            lastAttemptCompleteTime: try bench.stamp("the answer", found.lastAttemptCompleteTime),
            requestID: found.requestID,
            stateTransitionCount: found.stateTransitionCount, searchAttributes: start.searchAttributes,
            nexusHeader: start.nexusHeader,
            userMetadata: start.userMetadata, links: start.links, identity: start.identity)
        var progress = Temporal.PollNexusOperationExecutionResponse(
            runID: runID, waitStage: status == .running ? .started : .closed,
            propagatedNexusSerializationContext: .init(
                endpoint: start.endpoint, service: start.service, operation: start.operation))
        if status == .running {
            info.state = .started
            info.operationToken = "token"
            progress.operationToken = "token"
            info.cancellationInfo = .init(
                requestedTime: try bench.stamp("the cancellation", found.cancellationInfo?.requestedTime),
                state: .scheduled, attempt: 1, reason: "unwanted")
        } else {
            info.closeTime = try bench.stamp("the end", found.closeTime)
            info.executionDuration = bench.span(from: begin, to: info.closeTime)
            progress.outcome = status == .completed ? .result(content) : .failure(content)
        }
        try client.expect(
            "the poll of \(id)",
            await client.send(
                Temporal.PollNexusOperationExecutionRequest(namespace: namespace, operationID: id, waitStage: .started)),
            is: progress)
        for hasInput in [true, false] {
            let found = try await client.send(
                Temporal.DescribeNexusOperationExecutionRequest(
                    namespace: namespace, operationID: id, includeInput: hasInput, includeOutcome: !hasInput))
            var predicted = Temporal.DescribeNexusOperationExecutionResponse(
                runID: runID, info: info, input: hasInput ? start.input : [], longPollToken: found.longPollToken)
            if status == .running {
                predicted.info?.executionDuration = found.info?.executionDuration
            } else if !hasInput {
                predicted.outcome = status == .completed ? .result(content) : .failure(content)
            }
            try client.expect("the description of \(id)", found, is: predicted)
        }
        try client.expect("a repeated start", await client.send(start), is: .init(runID: runID))
        return info
    }

    /// Returns the result or the failure.
    private func end(
        _ id: String, as status: Temporal.NexusOperationExecutionStatus, _ token: [UInt8], _ handler: DrilledEndpoint
    ) async throws -> [UInt8] {
        var content = bench.payload()
        switch status {
        case .completed: try await handler.answer(token, .syncSuccess(.init(payload: content)))
        case .failed, .canceled:
            content =
                status == .failed
                ? bench.failure()
                : Temporal.Failure(message: "unwanted", failureInfo: .canceledFailureInfo([])).encoded()
            try await handler.answer(token, .failure(content))
        case .terminated:
            for _ in 1...2 {
                try await client.send(
                    Temporal.TerminateNexusOperationExecutionRequest(
                        namespace: namespace, operationID: id, identity: "ada", requestID: "end", reason: "harmful"))
            }
            var fields: [UInt8] = []
            fields.appendField(TerminatedFailureField.identity, "ada".utf8)
            content = Temporal.Failure(message: "harmful", failureInfo: .terminatedFailureInfo(fields)).encoded()
        default:
            try await handler.answer(token, .asyncSuccess(.init(operationToken: "token")))
            try await awaitAnswer(id)
            var cancel = Temporal.RequestCancelNexusOperationExecutionRequest(
                namespace: namespace, operationID: id, requestID: "end", reason: "unwanted")
            for _ in 1...2 { try await client.send(cancel) }
            cancel.requestID = "other"
            try await client.expectRefusal(of: cancel, with: .failedPrecondition)
        }
        try await awaitAnswer(id)
        return content
    }

    /// The answer of a handler in another group arrives a moment after its acknowledgement.
    private func awaitAnswer(_ id: String) async throws {
        try await client.wait(for: "the answer to \(id)") { try await describe(id)?.state != .scheduled }
    }

    private func checkLists(_ all: [Info]) async throws {
        let one = all[client.pick(0, 1, 2, 3, 4)]
        var filters: [(String, (Info) -> Bool)] = [
            ("", { _ in true }), ("OperationId != 'failed'", { $0.operationID != "failed" }),
            ("Endpoint = '\(one.endpoint)'", { $0.endpoint == one.endpoint }),
            ("Service = '\(one.service)'", { $0.service == one.service }),
            ("Operation = '\(one.operation)'", { $0.operation == one.operation }),
            ("Customer = 'canceled'", { $0.operationID == "canceled" }),
        ]
        for info in all { filters.append(("ExecutionStatus = '\(info.status)'", { $0.status == info.status })) }
        for (query, matches) in filters {
            let predicted = all.filter(matches).map { info in
                Temporal.NexusOperationExecutionListInfo(
                    operationID: info.operationID, runID: info.runID, endpoint: info.endpoint, service: info.service,
                    operation: info.operation,
                    scheduleTime: info.scheduleTime, closeTime: info.closeTime, status: info.status,
                    searchAttributes: info.searchAttributes,
                    stateTransitionCount: info.stateTransitionCount, executionDuration: info.executionDuration)
            }
            try await bench.matchPages("the list of [\(query)]", are: predicted) { size, token in
                let page = try await client.send(
                    Temporal.ListNexusOperationExecutionsRequest(
                        namespace: namespace, pageSize: size, nextPageToken: token, query: query))
                return (page.operations, page.nextPageToken)
            }
            let count = Temporal.CountNexusOperationExecutionsRequest(namespace: namespace, query: query)
            try client.expect("the count of [\(query)]", await client.send(count).count, is: Int64(predicted.count))
        }
    }

    private func reuse(_ old: Info) async throws {
        let id = old.operationID
        var start = request(id, old.endpoint)
        start.idConflictPolicy = client.pick(.fail, .useExisting)
        start.idReusePolicy = .rejectDuplicate
        try await client.expectRefusal(of: start, with: .alreadyExists)
        start.idReusePolicy = .allowDuplicateFailedOnly
        if old.status == .completed {
            try await client.expectRefusal(of: start, with: .alreadyExists)
            start.idReusePolicy = client.pick(.allowDuplicate, .unspecified)
        }
        let new = try await client.send(start)
        try client.require(new.started && new.runID != old.runID, "\(id) does not start again")
        try await client.expectRefusal(
            of: Temporal.RequestCancelNexusOperationExecutionRequest(
                namespace: namespace, operationID: id, runID: old.runID), with: .failedPrecondition)
        try await client.expectRefusal(
            of: Temporal.TerminateNexusOperationExecutionRequest(
                namespace: namespace, operationID: id, runID: old.runID), with: .failedPrecondition)
        try await client.send(
            Temporal.DeleteNexusOperationExecutionRequest(namespace: namespace, operationID: id, runID: old.runID))
        try client.expect("the deleted run", await describe(id, runID: old.runID), is: nil)
        start.requestID = "rival"
        start.idConflictPolicy = client.pick(.fail, .unspecified)
        try await client.expectRefusal(of: start, with: .alreadyExists)
        start.idConflictPolicy = .useExisting
        try client.expect("the joined run", await client.send(start), is: .init(runID: new.runID))
    }
}
