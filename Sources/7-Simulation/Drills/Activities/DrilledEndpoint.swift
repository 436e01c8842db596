import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// An endpoint of a drill, and the worker behind it.
final class DrilledEndpoint {
    let bench: ActivityBench
    private(set) var endpoint: Temporal.Endpoint
    /// Tasks that have come before the one that was wanted, by the names of their operations.
    private var inbox: [String: Temporal.PollNexusTaskQueueResponse] = [:]
    private var client: Exercise { bench.client }

    init(_ bench: ActivityBench, target: Temporal.EndpointTarget.Variant? = nil) async throws {
        self.bench = bench
        let name = bench.unique(bench.client.name)
        let variant = target ?? .worker(.init(namespace: bench.client.namespace, taskQueue: name))
        let spec = Temporal.EndpointSpec(name: name, description: bench.payload(), target: .init(variant: variant))
        let found = try await bench.client.send(Temporal.CreateNexusEndpointRequest(spec: spec)).endpoint ?? .init()
        endpoint = .init(
            version: 1, id: found.id, spec: spec, createdTime: found.createdTime ?? .init(),
            urlPrefix: "/nexus/endpoints/\(found.id)/services")
        try client.expect("the new endpoint", found, is: endpoint)
    }

    private var worker: Temporal.EndpointTarget.Worker {
        if case .worker(let worker) = endpoint.spec?.target?.variant { worker } else { .init() }
    }

    func update(_ change: (inout Temporal.EndpointSpec) -> Void) async throws {
        var spec = endpoint.spec ?? .init()
        change(&spec)
        let found = try await client.send(
            Temporal.UpdateNexusEndpointRequest(id: endpoint.id, version: endpoint.version, spec: spec)
        ).endpoint
        endpoint.spec = spec
        endpoint.version += 1
        endpoint.lastModifiedTime = found?.lastModifiedTime ?? .init()
        try client.expect("the changed endpoint", found, is: endpoint)
    }

    func delete() async throws {
        try await client.send(Temporal.DeleteNexusEndpointRequest(id: endpoint.id, version: endpoint.version))
    }

    func take(_ operation: String) async throws -> Temporal.PollNexusTaskQueueResponse {
        let poll = Temporal.PollNexusTaskQueueRequest(
            namespace: worker.namespace, taskQueue: .init(name: worker.taskQueue))
        while inbox[operation] == nil {
            let task = try await bench.worker.poll(poll) { !$0.taskToken.isEmpty }
            let name =
                switch task.request?.variant {
                case .startOperation(let start): start.operation
                case .cancelOperation(let cancel): cancel.operation
                case nil: ""
                }
            try client.require(inbox.updateValue(task, forKey: name) == nil, "\(name) has two tasks")
        }
        return inbox.removeValue(forKey: operation) ?? .init()
    }

    /// Nil accepts a cancellation.
    func answer(_ token: [UInt8], _ start: Temporal.StartOperationResponse.Variant?) async throws {
        let response = Temporal.NexusResponse(
            variant: start == nil ? .cancelOperation(.init()) : .startOperation(.init(variant: start)))
        try await client.send(
            Temporal.RespondNexusTaskCompletedRequest(namespace: worker.namespace, taskToken: token, response: response)
        )
    }

    /// Returns the failure. Older SDKs report it in another form.
    @discardableResult
    func refuse(
        _ token: [UInt8], _ type: String, _ behavior: Temporal.NexusHandlerErrorRetryBehavior = .unspecified,
        isOld: Bool = false
    ) async throws -> [UInt8] {
        let failure = Temporal.Failure(
            message: bench.unique("refusal"),
            failureInfo: .nexusHandlerFailureInfo(.init(type: type, retryBehavior: behavior)))
        let error = Temporal.HandlerError(
            errorType: type, failure: .init(message: failure.message), retryBehavior: behavior)
        try await client.send(
            Temporal.RespondNexusTaskFailedRequest(
                namespace: worker.namespace, taskToken: token, error: isOld ? error : nil,
                failure: isOld ? [] : failure.encoded()))
        return failure.encoded()
    }

    /// The description of a standalone operation, in the form that workflows use.
    static func pending(_ found: Temporal.NexusOperationExecutionInfo) -> Temporal.PendingNexusOperationInfo {
        let cancellation = found.cancellationInfo.map {
            Temporal.NexusOperationCancellationInfo(
                requestedTime: $0.requestedTime, state: $0.state, attempt: $0.attempt,
                lastAttemptCompleteTime: $0.lastAttemptCompleteTime,
                lastAttemptFailure: $0.lastAttemptFailure, nextAttemptScheduleTime: $0.nextAttemptScheduleTime)
        }
        return .init(
            endpoint: found.endpoint, service: found.service, operation: found.operation,
            operationID: found.operationToken,
            scheduleToCloseTimeout: found.scheduleToCloseTimeout, scheduledTime: found.scheduleTime, state: found.state,
            attempt: found.attempt,
            lastAttemptCompleteTime: found.lastAttemptCompleteTime, lastAttemptFailure: found.lastAttemptFailure,
            nextAttemptScheduleTime: found.nextAttemptScheduleTime,
            cancellationInfo: cancellation, operationToken: found.operationToken,
            scheduleToStartTimeout: found.scheduleToStartTimeout, startToCloseTimeout: found.startToCloseTimeout)
    }
}
