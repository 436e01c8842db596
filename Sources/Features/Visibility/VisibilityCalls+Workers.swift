import RaftoralBase
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

// What workers report about themselves, and what `temporal worker list` shows of it.
extension VisibilityCalls {
    /// Workers on one page of a list. With the largest heartbeats, a page stays below the 4 MiB that clients accept.
    private static let workerCountPerPageMax = 200

    private var now: Nanoseconds { workflows.node.clock.now }

    func recordWorkerHeartbeat(_ call: any ServiceCall, _ request: Temporal.RecordWorkerHeartbeatRequest) {
        do throws(GRPCStatus) {
            for heartbeat in request.workerHeartbeat { try workflows.workers.record(heartbeat, now: now) }
            call.respond(Temporal.RecordWorkerHeartbeatResponse())
        } catch {
            call.fail(error, details: nil)
        }
    }

    func listWorkers(_ call: any ServiceCall, _ request: Temporal.ListWorkersRequest) {
        guard let filter = filter(request.query, call) else { return }
        let found = workflows.workers.workers(
            after: String(decoding: request.nextPageToken, as: UTF8.self), now: now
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
        guard let filter = filter(request.query, call) else { return }
        let count = workflows.workers.workers(after: "", now: now).count { filter.matches($0.heartbeat) }
        call.respond(Temporal.CountWorkersResponse(count: Int64(count)))
    }

    func describeWorker(_ call: any ServiceCall, _ request: Temporal.DescribeWorkerRequest) {
        guard let worker = workflows.workers.worker(request.workerInstanceKey, now: now) else {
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
