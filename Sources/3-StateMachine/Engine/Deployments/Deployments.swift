import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// How an open run depends on a version.
package struct VersionUse: Hashable, Comparable, Sendable {
    package let version: WorkerVersion
    /// False: the run has last been there, the version executes nothing of it, and its next task goes to its target.
    package let isPinned: Bool

    static let unversioned = VersionUse(.unversioned, isPinned: false)

    package init(_ version: WorkerVersion, isPinned: Bool) { (self.version, self.isPinned) = (version, isPinned) }

    package static func < (one: Self, other: Self) -> Bool {
        (one.version, one.isPinned ? 1 : 0) < (other.version, other.isPinned ? 1 : 0)
    }
}

/// The worker deployments of one namespace.
package final class Deployments {
    /// Worker deployments of one namespace.
    static let countMax = 1_000
    /// Versions of one worker deployment. A further one replaces the oldest version that is unused.
    package static let versionCountMax = 100
    /// Task queues of one version. The workflow tasks and the activities of a queue count separately.
    static let queueCountMax = 1_000
    /// One worker deployment, with the names of its queues and the metadata of its versions.
    static let recordByteCountMax = 1 << 20
    /// All worker deployments of a cluster.
    static let byteCountMax = 16 << 20

    struct Queue: Hashable {
        let name: UTF8Key
        let type: Int32

        init(_ name: String, _ type: Temporal.TaskQueueType) { (self.name, self.type) = (UTF8Key(name), type.rawValue) }
    }

    private var records: [UTF8Key: DeploymentRecord] = [:]
    /// Follows from the records.
    private(set) var routings: [Queue: QueueRouting] = [:]
    /// The number of open runs of each version. A deleted version keeps its counts, because it may come back.
    package internal(set) var runCounts: [VersionUse: Int] = [:]
    private(set) var byteCount = 0

    package subscript(name: String) -> DeploymentRecord? { records[UTF8Key(name)] }
    var count: Int { records.count }

    /// In the order of their names.
    package var all: [DeploymentRecord] { records.ordered { $0.key < $1.key }.map(\.value) }

    /// Returns the names of the queues whose routing has changed.
    /// - Parameter record: nil removes the deployment.
    @discardableResult
    fileprivate func replace(_ name: String, by record: DeploymentRecord?) -> [String] {
        let old = self[name]
        records[UTF8Key(name)] = record
        byteCount += (record?.encoded().count ?? 0) - (old?.encoded().count ?? 0)
        var affected: [Queue: [WorkerVersion]] = [:]
        func touch(_ queue: VersionQueue, _ body: (inout [WorkerVersion]) -> Void) {
            let key = Queue(queue.name, queue.type)
            body(&affected[key, default: routings[key]?.members ?? []])
        }
        // A version only ever gains queues, at the end of its list.
        var former = Dictionary((old?.versions ?? []).map { (UTF8Key($0.buildID), $0.queues) }) { first, _ in first }
        for version in record?.versions ?? [] {
            let member = WorkerVersion(deployment: name, build: version.buildID)
            let known = former.removeValue(forKey: UTF8Key(version.buildID)) ?? []
            for queue in version.queues.dropFirst(known.count) { touch(queue) { $0.append(member) } }
            guard old?.routing != record?.routing,
                [old, record].contains(where: { $0?.isActive(version.buildID) == true })
            else { continue }
            for queue in known { touch(queue) { _ in } }
        }
        for (build, queues) in former {
            let member = WorkerVersion(deployment: name, build: build.text)
            for queue in queues { touch(queue) { $0.removeAll { $0 == member } } }
        }
        var changed: Set<UTF8Key> = []
        for (queue, members) in affected {
            let routing = routing(among: members.ordered())
            if routings[queue] != routing { changed.insert(queue.name) }
            routings[queue] = routing
        }
        return changed.ordered().map(\.text)
    }

    /// A queue that has moved between deployments follows the one that was changed last.
    private func routing(among members: [WorkerVersion]) -> QueueRouting? {
        guard !members.isEmpty else { return nil }
        var routing = QueueRouting()
        routing.members = members
        var (currentAt, rampAt): (Int64, Int64) = (0, 0)
        for record in Set(members.map { UTF8Key($0.deployment) }).ordered().compactMap({ records[$0] }) {
            let (own, hasCurrent) = (record.routing, members.contains(record.current))
            if hasCurrent, own.currentMilliseconds >= currentAt {
                (routing.current, currentAt) = (record.current, own.currentMilliseconds)
            }
            if let ramping = record.ramping, ramping.isUnversioned ? hasCurrent : members.contains(ramping),
                own.percentageMilliseconds >= rampAt
            {
                (routing.ramping, routing.percentage, rampAt) = (ramping, own.percentage, own.percentageMilliseconds)
            }
        }
        routing.changedMilliseconds = max(currentAt, rampAt)
        return routing
    }
}

extension DeploymentRecord {
    package var current: WorkerVersion { WorkerVersion(deployment: name, build: routing.currentBuildID) }

    package var ramping: WorkerVersion? {
        routing.isRamping ? WorkerVersion(deployment: name, build: routing.rampingBuildID) : nil
    }

    package func place(of build: String) -> Int? { versions.firstIndex { $0.buildID.isExactly(build) } }

    /// Whether the version is the current or the ramping one.
    package func isActive(_ build: String) -> Bool {
        build.isExactly(routing.currentBuildID) || routing.isRamping && build.isExactly(routing.rampingBuildID)
    }
}

extension DeploymentRouting {
    package var conflictToken: [UInt8] { Array("\(changedIndex.rawValue)".utf8) }
}

/// What the store lacks of the worker deployments.
package struct DeploymentChanges {
    package var deletedNamespaces: [Namespace.Number] = []
    package var records: [Namespace.Number: Set<UTF8Key>] = [:]
    package var counts: [Namespace.Number: Set<VersionUse>] = [:]

    package init() {}
}

extension Namespace {
    var madeDeployments: Deployments {
        let made = deployments ?? Deployments()
        deployments = made
        return made
    }

    func hasSameDeployments(as other: Namespace) -> Bool {
        let (own, theirs) = (deployments ?? Deployments(), other.deployments ?? Deployments())
        return own.all == theirs.all && own.runCounts == theirs.runCounts && own.routings == theirs.routings
    }

    package func restore(_ record: DeploymentRecord) { madeDeployments.replace(record.name, by: record) }

    package func restore(runCount: Int, of use: VersionUse) { madeDeployments.runCounts[use] = runCount }
}

extension ExecutionMachine {
    /// - Parameter record: nil removes the deployment.
    func keep(_ record: DeploymentRecord?, as name: String, in namespace: Namespace, _ change: inout Change) {
        let queues = namespace.madeDeployments.replace(name, by: record)
        deploymentChanges.records[namespace.number, default: []].insert(UTF8Key(name))
        if !queues.isEmpty { change.effects.append(.routingChanged(namespace.number, queues: queues)) }
    }
}
