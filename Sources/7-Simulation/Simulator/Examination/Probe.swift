import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Finds out from outside whether a cluster works, and compares that with its status.
struct Probe {
    /// The status has 90 s to show a stall.
    static let patience = Nanoseconds.seconds(100)
    static let workflowType = "probe"

    private let clients: Clients
    private let end: Nanoseconds

    init(_ clients: Clients) { (self.clients, end) = (clients, clients.outside.now + Self.patience) }

    private var auditor: Auditor { clients.auditor }
    private var secondsLeft: UInt64 { (end - min(end, clients.outside.now)) / .seconds(1) }

    func status() async -> GetOverviewResponse? {
        try? await clients.caller.send(GetOverviewRequest(allNamespaces: true), timeout: 10, patience: 30).get()
    }

    private func describe(_ id: String, by caller: Caller, patience: UInt64) async -> Temporal.WorkflowExecutionStatus?
    {
        let request = Temporal.DescribeWorkflowExecutionRequest(
            namespace: defaultNamespace, execution: .init(workflowID: id))
        switch await caller.send(request, patience: patience) {
        case .success(let answer): return answer.workflowExecutionInfo?.status
        case .failure(let status): return status.code == .notFound ? .unspecified : nil
        }
    }

    /// Parents with an activity and a child must complete, if the groups of both ids answer. Those have a majority.
    func checkWork(areAllGroupsUp: Bool) async {
        var ids: [String] = []
        for _ in 0..<8 {
            let id = "probe-\(clients.outside.nextTag())"
            if await describe(id, by: clients.caller, patience: areAllGroupsUp ? secondsLeft : 3) != nil {
                ids.append(id)
            } else if areAllGroupsUp {
                return await stall("no node answers for \(id)")
            }
        }
        var parents: [String] = []
        for (parent, child) in zip(ids, ids.suffix(ids.count / 2)) {
            let start = Temporal.StartWorkflowExecutionRequest(
                ordered: parent, type: Self.workflowType, tag: parent, orders: "child \(child) abandoning work,work")
            if case .success = await clients.caller.send(start, patience: 30) { parents.append(parent) }
        }
        let probe = Probe(clients)
        var pause: UInt64 = 100
        while let parent = parents.last {
            if await describe(parent, by: clients.caller, patience: 10) == .completed {
                parents.removeLast()
                continue
            }
            guard probe.secondsLeft > 0 else { return await stall("\(parent) does not complete") }
            await clients.caller.sleep(milliseconds: pause)
            pause = min(2 * pause, 10_000)
        }
        guard areAllGroupsUp,
            let advice = await status()?.cluster.notes.first(where: { $0.contains("cluster recover") })
        else { return }
        auditor.report(.noNeedlessRecovery, advice)
    }

    /// A shard that accepts a start is up, so a poll gets the task. The probe is the only worker of a further namespace.
    func checkTasks(in namespace: String) async {
        let (caller, id) = (clients.caller, "probe-\(clients.outside.nextTag())")
        var start = Temporal.StartWorkflowExecutionRequest(
            ordered: id, type: Self.workflowType, tag: id, orders: "idle")
        (start.namespace, start.taskQueue) = (namespace, .init(name: id))
        guard case .success = await caller.send(start, timeout: 1, patience: 0) else { return }
        let poll = Temporal.PollWorkflowTaskQueueRequest(namespace: namespace, taskQueue: start.taskQueue)
        let describe = Temporal.DescribeWorkflowExecutionRequest(namespace: namespace, execution: .init(workflowID: id))
        while secondsLeft > 0 {
            if (try? await caller.send(poll, timeout: 10).get())?.taskToken.isEmpty == false { return }
            // A late deletion may have taken the namespace.
            guard case .success = await caller.send(describe) else { return }
            await caller.sleep(milliseconds: 1_000)
        }
        auditor.report(.pollsGetTasks, "no poll of namespace \(namespace) gets the task of \(id)")
    }

    /// Writes a variable. Returns a time before that write, once a green status says that the archive has it.
    func timeOfArchivedWrite() async -> Int64? {
        guard let before = await status(),
            case .success = await clients.caller.send(PutRequest(key: "probe", value: [])),
            let after = await status()
        else { return nil }
        while secondsLeft > 0 {
            await clients.caller.sleep(milliseconds: 1_000)
            guard let cluster = await status()?.cluster, cluster.health == .well else { return nil }
            // The nodes' clocks differ by less.
            if cluster.archiveMilliseconds > after.nowMilliseconds + 1_000 { return before.nowMilliseconds - 1_000 }
        }
        return nil
    }

    private func stall(_ problem: String) async {
        let overview = await status()
        auditor.report(.workContinues, problem)
        guard let overview, overview.cluster.health == .well,
            !overview.problems.contains(where: { $0.workflowTypes.contains(Self.workflowType) })
        else { return }
        auditor.report(.statusShowsStalls, "\(problem), and the status is '\(overview.cluster.verdict)'")
    }

    private func isServed(by caller: Caller) async -> Bool {
        while secondsLeft > 0 {
            let groups = try? await caller.send(ClusterStatusRequest()).get().groups
            if groups?.allSatisfy({ $0.leaderNodeID != .none }) == true {
                return await describe("probe", by: caller, patience: secondsLeft) != nil
            }
            await caller.sleep(milliseconds: 1_000)
        }
        return false
    }

    /// After all faults, each node knows its leaders, and answers a read that needs one.
    func checkNodes(at addresses: [HostPort]) async {
        for address in addresses {
            let caller = Caller(clients.outside, clients.machine.environment, seed: 1)
            caller.target = address
            let isServed = await Probe(clients).isServed(by: caller)
            caller.close()
            guard !isServed else { continue }
            let cluster = await status()?.cluster
            auditor.report(.nodesServe, "\(address) does not serve")
            guard let cluster, cluster.health == .well else { return }
            return auditor.report(
                .statusShowsStalls, "\(address) does not serve, and the status is '\(cluster.verdict)'")
        }
    }
}
