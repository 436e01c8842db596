import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

/// The paths of Nexus on the port of every node. No body is read before its sender has shown a callback token or a role.
struct NexusRoutes {
    static let completionPath = ["nexus", "callback"]
    /// Roles that are limited to a service go by this path.
    private static let methodPath = "/temporal.api.workflowservice.v1.WorkflowService/DispatchNexusTask"
    /// The caller's credentials, and what the task has in fields of its own.
    private static let withheldHeaders: Set = [
        "authorization", "cookie", "user-agent", "accept-encoding", "content-type", NexusHeader.link,
        NexusHeader.requestID, NexusHeader.failureSupport,
    ]

    let workflows: Workflows
    unowned let router: Router

    /// Returns false if the path does not belong to Nexus.
    func serve(_ exchange: HTTPExchange, _ target: RequestTarget) -> Bool {
        let names = target.names
        func has(_ pattern: String) -> Bool {
            names.starts(with: pattern.split(separator: "/")) { $1 == "*" || $0 == $1 }
        }
        let action: () -> Void
        var path = Self.methodPath
        if names == Self.completionPath || names.count == 4 && has("namespaces/*/nexus/callback") {
            action = { complete(exchange) }
            path = "/nexus/callback"
        } else if has("nexus/endpoints/*/services/*/*") {
            action = { dispatch(exchange, target, names[4...]) { findEndpoint(names[2], for: exchange, $0) } }
        } else if has("namespaces/*/task-queues/*/nexus-services/*/*") {
            let worker = Temporal.EndpointTarget.Worker(namespace: names[1], taskQueue: names[3])
            action = { dispatch(exchange, target, names[5...]) { $0(.init(target: .init(variant: .worker(worker)))) } }
        } else {
            return false
        }
        exchange.record = router.auditor?.begin(exchange.caller(of: path), isHTTP: true)
        let texts = target.segments + target.parameters.map(\.value)
        if exchange.head.method != "POST" {
            exchange.fail("NOT_IMPLEMENTED", "this path takes POST")
        } else if texts.contains(where: { $0.contains(0) }) {
            exchange.fail("BAD_REQUEST", "the URL has the character U+0000")
        } else if !["", "identity"].contains(exchange.head["content-encoding"]?.lowercased() ?? "") {
            exchange.fail("BAD_REQUEST", "the body has a Content-Encoding: send it uncompressed")
        } else {
            action()
        }
        return true
    }

    /// Gives `body` what this node has, if it has it; else what it has after it has caught up.
    private func find<Found>(
        for exchange: HTTPExchange, _ look: @escaping (ExecutionMachine) -> Found?, _ body: @escaping (Found?) -> Void
    ) {
        if let found = look(workflows.engine) { return body(found) }
        workflows.group.readBarrier { [answers = router.answers] result in
            if case .failure(let error) = result { return exchange.fail(error.status) }
            // A standby that has taken over may have it.
            if let problem = answers.lease?.problem { return exchange.fail(GRPCStatus(.unavailable, problem)) }
            body(look(workflows.engine))
        }
    }

    private var isUndivided: Bool { workflows.group.membership.isUndivided }
    private var patience: Nanoseconds { .milliseconds(workflows.node.limits.node.proposalTimeoutMilliseconds) }

    /// A spare node has no copy of the endpoints, and that of a group without a leader may be old.
    private func findEndpoint(
        _ id: String, for exchange: HTTPExchange, _ body: @escaping (Temporal.EndpointSpec?) -> Void
    ) {
        guard !isUndivided else { return find(for: exchange, { $0.endpoints[id: id]?.spec }, body) }
        let copy = workflows.engine.endpoints[id: id]?.spec
        if let copy, workflows.group.leader != .none || workflows.group.id == .firstWorkflows { return body(copy) }
        router.call(Temporal.GetNexusEndpointRequest(id: id), timeout: patience) { result in
            switch result {
            case .success(let answer): body(answer.endpoint?.spec)
            case .failure(let status) where status.code == .notFound || status.code == .invalidArgument: body(nil)
            case .failure(let status): if let copy { body(copy) } else { exchange.fail(status) }
            }
        }
    }

    // MARK: - Completions

    /// The token is the sender's right: handlers outside have no role.
    private func complete(_ exchange: HTTPExchange) {
        let token = exchange.head[NexusEndpoints.callbackTokenHeader] ?? ""
        let kinds: [String: NexusOutcomeKind] = ["succeeded": .completed, "failed": .failed, "canceled": .canceled]
        guard let kind = kinds[exchange.head[NexusHeader.state] ?? ""] else {
            return exchange.fail("BAD_REQUEST", "Nexus-Operation-State must be succeeded, failed or canceled")
        }
        check(token, for: exchange) { reference, namespace in
            exchange.audited?.target = [
                ("namespace", namespace), ("workflowId", reference.workflowID), ("requestId", reference.requestID),
            ]
            exchange.readBody { body in
                do throws(JSONFailure) {
                    let outcome = try Self.outcome(kind, exchange.head, body)
                    exchange.audited?.request = .other
                    propose(.init(token: token, outcome: outcome.bounded), for: exchange)
                } catch {
                    exchange.fail("BAD_REQUEST", "the body cannot be read: \(error)")
                }
            }
        }
    }

    /// Gives `body` the operation and the name of its namespace, or fails the exchange.
    private func check(
        _ token: String, for exchange: HTTPExchange, _ body: @escaping (OperationReference, String) -> Void
    ) {
        let refuse = {
            exchange.fail(
                "BAD_REQUEST",
                "invalid callback token: send the Nexus-Callback-* headers of the start, without that prefix")
        }
        guard !isUndivided else {
            return find(for: exchange, { $0.endpoints.reference(in: token) }) { reference in
                guard let reference else { return refuse() }
                body(reference, workflows.engine.namespaces[number: reference.namespace]?.name ?? "")
            }
        }
        guard let reference = OperationReference(uncheckedToken: token) else { return refuse() }
        if workflows.engine.endpoints.reference(in: token) != nil {
            let places = workflows.group.membership.claims.lazy.flatMap(\.namespaces)
            let own = workflows.engine.namespaces[number: reference.namespace]?.name
            return body(reference, own ?? places.first { $0.number == reference.namespace }?.name ?? "")
        }
        // Only the group that has made the token is sure to have its key.
        let request = CompleteNexusOperationRequest(token: token, onlyChecksToken: true)
        router.complete(request, timeout: patience, keepsTime: false) {
            result in
            switch result {
            case .success(let answer): body(reference, answer.callerNamespace)
            case .failure(let status) where status.code == .invalidArgument || status.code == .notFound: refuse()
            case .failure(let status): exchange.fail(status)
            }
        }
    }

    private static func outcome(_ kind: NexusOutcomeKind, _ head: HTTPRequestHead, _ body: [UInt8])
        throws(JSONFailure) -> NexusOutcome
    {
        var outcome = NexusOutcome(
            kind: kind, token: head[NexusEndpoints.operationTokenHeader] ?? "",
            links: NexusHeader.encodedLinks(in: head.fields))
        if kind == .completed {
            outcome.content = try NexusContent(type: head["content-type"] ?? "", body: body).payload()
        } else {
            let failure =
                body.isEmpty
                ? NexusFailureJSON(message: "operation \(outcome.state)") : try NexusFailureJSON(json: body)
            outcome.content = failure.temporal(isCanceled: kind == .canceled)
        }
        return outcome
    }

    private func propose(
        _ completion: ExecutionCommand.CompleteOperation, for exchange: HTTPExchange
    ) {
        guard isUndivided else {
            let request = CompleteNexusOperationRequest(token: completion.token, outcome: completion.outcome.encoded())
            router.complete(request, timeout: patience, keepsTime: false) { result in
                if case .failure(let status) = result { exchange.fail(status) } else { exchange.answer(200) }
            }
            return
        }
        workflows.group.propose(.completeOperation(completion)) { [answers = router.answers] result in
            if case .failure(let error) = result { return exchange.fail(error.status) }
            answers.pass(isAcknowledgement: true) { refusal in
                if let refusal { return exchange.fail(refusal) }
                switch result {
                case .success(.refused(.notFound(let reason))): exchange.fail("NOT_FOUND", reason)
                case .success(.refused(.invalid(let reason))): exchange.fail("BAD_REQUEST", reason)
                case .success(.refused): exchange.fail("UNAVAILABLE", "the result cannot be stored now: send it again")
                default: exchange.answer(200)
                }
            }
        }
    }

    // MARK: - Starts and cancellations

    /// - Parameter names: the service, the operation, and perhaps `cancel`.
    private func dispatch(
        _ exchange: HTTPExchange, _ target: RequestTarget, _ names: ArraySlice<String>,
        to endpoint: (@escaping (Temporal.EndpointSpec?) -> Void) -> Void
    ) {
        let caller = exchange.caller(of: Self.methodPath)
        if let refusal = router.refusal(of: caller, needing: .application, in: nil) { return exchange.fail(refusal) }
        guard names.count == 2 || names.count == 3 && names.last == "cancel", !names.contains("") else {
            return exchange.fail("NOT_FOUND", "the path must end in SERVICE/OPERATION or SERVICE/OPERATION/cancel")
        }
        endpoint { spec in
            guard let spec else { return exchange.fail("NOT_FOUND", "no Nexus endpoint has this id") }
            guard case .worker(let worker)? = spec.target?.variant else {
                return exchange.fail("BAD_REQUEST", "the target of this endpoint is a URL: call that")
            }
            exchange.audited?.target = [
                ("namespace", worker.namespace), ("taskQueue", worker.taskQueue), ("endpoint", spec.name),
                ("operation", names.joined(separator: "/")),
            ]
            let refusal =
                router.refusal(of: caller, needing: .application, in: worker.namespace) ?? exchange.obstacleToWaiting
                ?? Validation.queue(worker.taskQueue).map { GRPCStatus(.invalidArgument, $0) }
            if let refusal { return exchange.fail(refusal) }
            exchange.readBody { body in
                do throws(GRPCStatus) {
                    var request = try request(exchange.head, target, Array(names), body)
                    request.endpoint = spec.name
                    try run(request, at: worker, for: exchange)
                } catch {
                    exchange.fail(error)
                }
            }
        }
    }

    private func request(_ head: HTTPRequestHead, _ target: RequestTarget, _ names: [String], _ body: [UInt8])
        throws(GRPCStatus) -> Temporal.NexusRequest
    {
        func parameter(_ name: String) -> String? {
            target.parameters.first { $0.name == name }.map { String(decoding: $0.value, as: UTF8.self) }
        }
        var request = Temporal.NexusRequest(capabilities: .init(temporalFailureResponses: true))
        var callbackHeader: [String: String] = [:]
        for (name, value) in head.fields.reversed() where !OutsideRequest.isReserved(name) {
            if name.hasPrefix(NexusHeader.callbackPrefix) {
                callbackHeader[String(name.dropFirst(NexusHeader.callbackPrefix.count))] = value
            } else if !Self.withheldHeaders.contains(name) {
                request.header[name] = value
            }
        }
        guard names.count == 2 else {
            guard let token = head[NexusEndpoints.operationTokenHeader] ?? parameter("token"), !token.isEmpty else {
                throw GRPCStatus(.invalidArgument, "a cancellation needs the header Nexus-Operation-Token")
            }
            request.variant = .cancelOperation(
                .init(service: names[0], operation: names[1], operationID: token, operationToken: token))
            return request
        }
        let payload: [UInt8]
        do throws(JSONFailure) {
            payload = try NexusContent(type: head["content-type"] ?? "", body: body).payload()
        } catch {
            throw GRPCStatus(.invalidArgument, "the body cannot be read: \(error)")
        }
        if let problem = Validation.payload(payload.count, "Input") {
            throw GRPCStatus(.invalidArgument, problem)
        }
        // A request that is forwarded again after a change of leader must start nothing twice.
        let id = head[NexusHeader.requestID].flatMap { $0.isEmpty ? nil : $0 } ?? workflows.node.makeRequestID()
        request.variant = .startOperation(
            .init(
                service: names[0], operation: names[1], requestID: id, callback: parameter("callback") ?? "",
                payload: payload, callbackHeader: callbackHeader, links: NexusHeader.links(in: head.fields)))
        return request
    }

    private func run(
        _ request: Temporal.NexusRequest, at worker: Temporal.EndpointTarget.Worker, for exchange: HTTPExchange
    )
        throws(GRPCStatus)
    {
        let longest = IncomingTasks.incomingTaskMillisecondsMax
        guard let asked = NexusHeader.milliseconds(exchange.head[NexusHeader.timeout] ?? "\(longest)ms") else {
            throw GRPCStatus(.invalidArgument, "Request-Timeout is a number and ms, s or m, such as 10s")
        }
        // The caller is to get the answer that the time is up, before it stops waiting.
        let timeout = min(asked, longest)
        let task = RunNexusTaskRequest(
            targetNamespace: worker.namespace, taskQueue: worker.taskQueue, request: request.encoded(),
            timeoutMilliseconds: timeout - min(timeout / 10, 1_000))
        let isCancellation = NexusTask(request: request, timeoutMilliseconds: 0).isCancellation
        exchange.audited?.request = .other
        let respond: (Result<RunNexusTaskResponse, GRPCStatus>) -> Void = { result in
            switch result {
            case .success(let answer):
                let outcome = (try? NexusOutcome(decoding: answer.outcome)) ?? .upstreamTimeout
                exchange.answer(outcome, isCancellation: isCancellation)
            case .failure(let status): exchange.fail(status)
            }
        }
        let (clock, limit) = (workflows.node.clock, Nanoseconds.milliseconds(UInt64(timeout)))
        let deadline = clock.now + limit
        let askOwner = {
            exchange.onCancel = router.callGroup(
                .namespace(worker.namespace), task, timeout: deadline - min(deadline, clock.now), keepsTime: false,
                completion: respond)
        }
        guard isUndivided else { return askOwner() }
        // The wait for a worker may last until the cluster has grown.
        exchange.onCancel = router.call(task, timeout: limit) { result in
            if case .failure(let status) = result, status.isMoved { askOwner() } else { respond(result) }
        }
    }
}
