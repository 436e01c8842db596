import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

// What workers report about themselves, and what `temporal worker list` shows of it.
extension TemporalService {
    private typealias Path = TemporalWorkflowServicePath

    /// With the largest heartbeats, a page stays below the 4 MiB that clients accept.
    private static let workerCountPerPageMax = 200

    /// Nil: the call has failed, or is on its way to the leader.
    func leadingDispatcher(for call: any ServiceCall, _ path: String, _ request: some WireMessage, in namespace: String)
        -> TaskDispatcher?
    {
        guard check(namespace, call) else { return nil }
        if let dispatcher = node.dispatcher, dispatcher.isLeading { return dispatcher }
        node.forwardToLeader(call, path, request.encoded(), in: group)
        return nil
    }

    func recordWorkerHeartbeat(_ call: any ServiceCall, _ request: Temporal.RecordWorkerHeartbeatRequest) {
        guard let dispatcher = leadingDispatcher(for: call, Path.recordWorkerHeartbeat, request, in: request.namespace)
        else { return }
        do throws(GRPCStatus) {
            for heartbeat in request.workerHeartbeat { try dispatcher.workers.record(heartbeat, now: dispatcher.now) }
            call.respond(Temporal.RecordWorkerHeartbeatResponse())
        } catch {
            call.fail(error, details: nil)
        }
    }

    func listWorkers(_ call: any ServiceCall, _ request: Temporal.ListWorkersRequest) {
        guard let dispatcher = leadingDispatcher(for: call, Path.listWorkers, request, in: request.namespace),
            let filter = filter(request.query, call)
        else { return }
        let found = dispatcher.workers.workers(
            after: String(decoding: request.nextPageToken, as: UTF8.self), now: dispatcher.now
        )
        .filter { filter.matches($0.heartbeat) }
        let page = found.prefix(min(request.pageSize > 0 ? Int(request.pageSize) : .max, Self.workerCountPerPageMax))
        var response = Temporal.ListWorkersResponse(
            workersInfo: page.map(\.info), workers: page.map(\.heartbeat.listed))
        if let last = page.last, page.count < found.count {
            response.nextPageToken = Array(last.heartbeat.workerInstanceKey.utf8)
        }
        call.respond(response)
    }

    func countWorkers(_ call: any ServiceCall, _ request: Temporal.CountWorkersRequest) {
        guard let dispatcher = leadingDispatcher(for: call, Path.countWorkers, request, in: request.namespace),
            let filter = filter(request.query, call)
        else { return }
        let count = dispatcher.workers.workers(after: "", now: dispatcher.now).count { filter.matches($0.heartbeat) }
        call.respond(Temporal.CountWorkersResponse(count: Int64(count)))
    }

    func describeWorker(_ call: any ServiceCall, _ request: Temporal.DescribeWorkerRequest) {
        guard let dispatcher = leadingDispatcher(for: call, Path.describeWorker, request, in: request.namespace) else {
            return
        }
        guard let worker = dispatcher.workers.worker(request.workerInstanceKey, now: dispatcher.now) else {
            return call.fail(
                .notFound,
                "worker '\(request.workerInstanceKey)' has sent no heartbeat lately: see 'temporal worker list'")
        }
        call.respond(Temporal.DescribeWorkerResponse(workerInfo: worker.info))
    }
}

extension Temporal.WorkerHeartbeat {
    fileprivate var listed: Temporal.WorkerListInfo {
        Temporal.WorkerListInfo(
            workerInstanceKey: workerInstanceKey, workerIdentity: workerIdentity, taskQueue: taskQueue,
            deploymentVersion: deploymentVersion, sdkName: sdkName, sdkVersion: sdkVersion, status: status,
            startTime: startTime,
            hostName: hostInfo?.hostName ?? "", workerGroupingKey: hostInfo?.workerGroupingKey ?? "",
            processID: hostInfo?.processID ?? "", plugins: plugins, drivers: drivers)
    }
}
