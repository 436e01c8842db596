import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

// What workers report about themselves, and what lists of workers show of it.
extension VisibilityCalls {
    /// Workers on one page of a list. With the largest heartbeats, a page stays below the 4 MiB that clients accept.
    private static let workerCountPerPageMax = 200

    private var now: Nanoseconds { workflows.node.clock.now }

    /// Nil: the call has failed. Temporal's API shows no worker that has ended.
    private func workers(
        _ query: String, after key: String = "", in name: String, withEnded: Bool = false, _ call: any ServiceCall
    ) -> [WorkerList.Worker]? {
        guard let namespace = workflows.namespace(name, for: call)?.number,
            let condition = call.accept(Result { () throws(FilterProblem) in try Condition(workers: query) })
        else { return nil }
        let all = workflows.dispatcher.workers.workers(after: key, in: namespace, now: now)
        return all.filter { worker in
            // Our workers report every few seconds. An older heartbeat does not tell what became of one under another leader.
            guard worker.goneAt == nil || worker.heardAt >= workflows.group.leadingSince else { return false }
            var heartbeat = worker.heartbeat
            if worker.hasEnded(at: now) { heartbeat.status = .shutdown }
            return (withEnded || heartbeat.status != .shutdown) && condition.holds(heartbeat.matches)
        }
    }

    func getWorkers(_ call: any ServiceCall, _ request: GetWorkersRequest) {
        let key = String(decoding: request.pageToken, as: UTF8.self)
        guard let found = workers(request.query, after: key, in: request.namespaceName, withEnded: true, call) else {
            return
        }
        let milliseconds = workflows.group.milliseconds
        let page = found.prefix(Self.workerCountPerPageMax).map {
            ListedWorker($0, now: now, milliseconds: milliseconds)
        }
        let token = page.count < found.count ? Array((page.last?.key ?? "").utf8) : []
        call.respond(
            GetWorkersResponse(
                workers: page, nextPageToken: token, nowMilliseconds: milliseconds,
                learnsAboutWorkers: !workflows.dispatcher.knowsPollers))
    }

    func recordWorkerHeartbeat(_ call: any ServiceCall, _ request: Temporal.RecordWorkerHeartbeatRequest) {
        guard let namespace = workflows.namespace(request.namespaceName, for: call)?.number else { return }
        do throws(GRPCStatus) {
            for heartbeat in request.workerHeartbeat {
                try workflows.dispatcher.workers.record(heartbeat, in: namespace, now: now)
            }
            call.respond(Temporal.RecordWorkerHeartbeatResponse())
        } catch {
            call.fail(error, details: nil)
        }
    }

    func listWorkers(_ call: any ServiceCall, _ request: Temporal.ListWorkersRequest) {
        let key = String(decoding: request.nextPageToken, as: UTF8.self)
        guard let found = workers(request.query, after: key, in: request.namespaceName, call) else { return }
        let page = found.prefix(min(request.pageSize > 0 ? Int(request.pageSize) : .max, Self.workerCountPerPageMax))
        var response = Temporal.ListWorkersResponse(
            workersInfo: page.map(\.info), workers: page.map(\.heartbeat.listed))
        if let last = page.last, page.count < found.count {
            response.nextPageToken = Array(last.heartbeat.workerInstanceKey.utf8)
        }
        call.respond(response)
    }

    func countWorkers(_ call: any ServiceCall, _ request: Temporal.CountWorkersRequest) {
        guard let count = workers(request.query, in: request.namespaceName, call)?.count else { return }
        call.respond(Temporal.CountWorkersResponse(count: Int64(count)))
    }

    func describeWorker(_ call: any ServiceCall, _ request: Temporal.DescribeWorkerRequest) {
        guard let namespace = workflows.namespace(request.namespaceName, for: call)?.number else { return }
        guard let worker = workflows.dispatcher.workers.worker(request.workerInstanceKey, in: namespace, now: now)
        else {
            return call.fail(
                .notFound,
                "worker '\(request.workerInstanceKey)' has sent no heartbeat lately: see 'raftoral worker list'")
        }
        call.respond(Temporal.DescribeWorkerResponse(workerInfo: worker.info))
    }
}

extension Logic<Term> {
    init(workers query: String) throws(FilterProblem) {
        let (filter, names) = (try FilterSyntax(query), Temporal.WorkerHeartbeat.filterNames)
        // An empty list would look as if there were no such workers.
        if let unknown = filter.root.terms.first(where: { !names.contains($0.name) && $0.name != "status" }) {
            throw .invalid("workers have no '\(unknown.name.prefix(100))': use \(names.joined(separator: ", "))")
        }
        try self.init(filter) {
            .custom($0, $0 == "StartTime" || $0 == "HeartbeatTime" ? .datetime : .keyword)
        }
    }
}

extension Temporal.WorkerHeartbeat {
    fileprivate static let filterNames = [
        "WorkerInstanceKey", "WorkerIdentity", "HostName", "TaskQueue", "DeploymentName", "BuildId", "SdkName",
        "SdkVersion",
        "WorkerStatus", "Status", "StartTime", "HeartbeatTime",
    ]

    private var version: Temporal.WorkerDeploymentVersion? { try? .init(decoding: deploymentVersion) }

    func matches(_ term: Term) -> Bool {
        switch term.subject {
        case .column, .wait, .waits, .isOwned, .hasSuccessor, .foldedUnder, .shown: false
        case .hasAttribute(let name): ((value(of: name) ?? .text("")) != .text("")) != term.isNegated
        case .attribute(let name, let tests, _):
            value(of: name).map { value in tests.contains { $0.test.passes(value) } != term.isNegated } ?? false
        }
    }

    private func value(of name: String) -> StateValue? {
        func time(_ time: Temporal.Timestamp?) -> StateValue? {
            time.map { .integer($0.seconds &* 1_000_000 &+ Int64($0.nanos / 1_000)) }
        }
        return switch name {
        case "WorkerInstanceKey": .text(workerInstanceKey)
        case "WorkerIdentity": .text(workerIdentity)
        case "HostName": .text(hostInfo?.hostName ?? "")
        case "TaskQueue": .text(taskQueue)
        case "SdkName": .text(sdkName)
        case "SdkVersion": .text(sdkVersion)
        case "DeploymentName": .text(version?.deploymentName ?? "")
        case "BuildId": .text(version?.buildID ?? "")
        case "WorkerStatus", "Status", "status":
            .text(status == .shutdown ? "Shutdown" : status == .shuttingDown ? "ShuttingDown" : "Running")
        case "StartTime": time(startTime)
        case "HeartbeatTime": time(heartbeatTime)
        default: nil
        }
    }

    fileprivate var listed: Temporal.WorkerListInfo {
        .init(
            workerInstanceKey: workerInstanceKey, workerIdentity: workerIdentity, taskQueue: taskQueue,
            deploymentVersion: deploymentVersion, sdkName: sdkName, sdkVersion: sdkVersion, status: status,
            startTime: startTime, hostName: hostInfo?.hostName ?? "",
            workerGroupingKey: hostInfo?.workerGroupingKey ?? "", processID: hostInfo?.processID ?? "",
            plugins: plugins, drivers: drivers)
    }
}
