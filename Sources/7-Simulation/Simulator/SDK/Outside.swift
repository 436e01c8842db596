import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// What the clients and workers of one run share: the auditor, the cluster's addresses, and the runs that they have heard of.
final class Outside {
    let auditor = Auditor()
    let world: SimulatedWorld
    let log: EventLog
    var addresses: () -> [HostPort] = { [] }
    /// Returns the data that puts a new namespace into some groups.
    var anyPlacement: () -> [String: String] = { [:] }
    var onRefusal: (_ path: String, GRPCStatus) -> Void = { _, _ in }
    /// The nodes of a cluster that a promotion has replaced, and that have started since.
    var replaced: Set<HostPort> = []
    var hasGroups = false
    /// Whether workers report most results by `FinishStep`. Otherwise they make only Temporal's calls.
    var finishesSteps = false
    /// The plan is over.
    var isWindingDown = false
    /// The activities of the type `doomed` that have failed. Their cause is gone since.
    var failedActivityIDs: Set<String> = []
    /// The newest attempt of each workflow id: its activity id, and its run id.
    var attempts: [String: (activityID: String, runID: String)] = [:]
    private(set) var runIDs: [String: [String]] = [:]
    /// The workflow that each schedule has started last, by `Cast.scheduledID`.
    private(set) var scheduledIDs: [String: String] = [:]
    /// Rises whenever the cluster's time goes back.
    var era = 0
    /// The writing methods that have succeeded.
    private(set) var methods: Set<String> = []
    private var tagCount = 0

    static let writingPaths = Set(Method.all.filter { $0.audit.writes }.map(\.path))

    init(_ world: SimulatedWorld) { (self.world, log) = (world, EventLog(world: world)) }

    var now: Nanoseconds { world.now }

    /// The auditor takes the order of messages from these numbers.
    func nextTag() -> String {
        tagCount += 1
        return "w\(tagCount)"
    }

    func hear(of runID: String, of workflowID: String) {
        guard !runID.isEmpty, !runIDs[workflowID, default: []].contains(runID) else { return }
        if workflowID.hasPrefix(Auditor.scheduledTag), runIDs[workflowID] == nil {
            scheduledIDs[Cast(of: workflowID).scheduledID] = workflowID
        }
        runIDs[workflowID, default: []].append(runID)
        auditor.note(runID: runID, of: workflowID)
    }

    func didAnswer(_ path: String, from address: HostPort, _ result: Result<[UInt8], GRPCStatus>) {
        world.count(result)
        switch result {
        case .success(let answer):
            guard Self.writingPaths.contains(path) else { return }
            methods.insert(path)
            // A poll without a task does no harm.
            guard replaced.contains(address), !answer.isEmpty else { return }
            auditor.report(.replacedClusterRests, "\(address) has answered \(path)")
        case .failure(let status):
            if status.isRefusal { onRefusal(path, status) }
            if !status.isPassing, !status.isRefusal { auditor.report(.callsAreAnswered, "\(path): \(status)") }
        }
    }
}

/// A machine outside the cluster, for one life of its program.
struct ClientMachine {
    let loop: SimulatedLoop
    let environment: Environment

    init(_ host: String, _ network: SimulatedNetwork, seed: UInt64) {
        loop = SimulatedLoop(world: network.world, host: host)
        loop.promptTurnsPerMille = 1_000
        loop.keepsAbandonedTimers = true
        let interface = network.interface(of: loop)
        network.hostUp(host)
        environment = loop.environment(
            network: interface, disk: MachineDisk(.init(), liesAboutSync: false), randomSeed: seed)
    }
}
