import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralWorkflows

/// On the leader: compares what one group decides with its copies in the others, until they agree. So a change whose call has ended
/// early arrives all the same, a new leader finishes the work of the old one, and a recovered group catches up.
///
/// Each kind of state has its own call between the groups.
final class ShardReconciler: GroupService {
    enum Lane: Hashable {
        case settings, journals, batchParts
        case registry(GroupID)
    }

    enum Outcome {
        /// Only a recovery or a delayed entry can make the copy differ now.
        case equal
        /// The comparison has taken a step, and the next one may follow at once.
        case advanced
        /// It waits for the next regular scan.
        case open
        case again(after: Nanoseconds)
    }

    typealias Comparison = (@escaping (Outcome) -> Void) -> Void

    private static let scanInterval = Nanoseconds.seconds(1)
    private static let comparisonInterval = Nanoseconds.seconds(5)

    private unowned let workflows: Workflows
    private let group: any Group
    private let settings = SettingsKeeper()
    private let parts = PartKeeper()
    private var lanes: [Lane: LeaderJob] = [:]
    private var scanAt: Nanoseconds = 0
    private var revisions = (settings: 0, registry: 0)

    init(_ workflows: Workflows) { (self.workflows, group) = (workflows, workflows.group) }

    func tick() {
        guard group.isInCharge, group.membership.hasSeveralGroups else { return }
        let (now, namespaces) = (group.node.clock.now, workflows.engine.namespaces)
        let present = (namespaces.settingsChangeCount, namespaces.stubs.revision)
        guard now >= scanAt || revisions != present else { return }
        if now >= scanAt { scanAt = now + Self.scanInterval }
        revisions = present
        settings.compare(workflows, by: self)
        if group.id == .firstWorkflows, group.servesOwnGroup { RegistryKeeper(workflows).compare(by: self) }
        for shard in namespaces.importing where !shard.isHome && shard.record.journal?.isFinishing == false {
            compare(shard.number, in: .journals) { end in
                ShardJournals(workflows: workflows, namespace: shard.name).catchUp { end(.open) }
            }
        }
    }

    func reconcile(now _: Nanoseconds) { parts.compare(workflows, by: self) }

    func job(of lane: Lane) -> LeaderJob {
        let job = lanes[lane] ?? LeaderJob(group)
        lanes[lane] = job
        return job
    }

    /// Does nothing while the last comparison of this key runs or pauses, or `countMax` of its lane run.
    func compare(
        _ key: AnyHashable, revision: UInt64 = 0, in lane: Lane, countMax: Int = .max, _ comparison: Comparison
    ) {
        let job = job(of: lane)
        guard job.attemptCount < countMax, let attempt = job.begin(key, revision: revision) else { return }
        comparison { [self] outcome in
            switch outcome {
            case .equal: attempt.end(pause: Self.comparisonInterval)
            case .advanced: attempt.end()
            case .open: attempt.end(pause: max(1, scanAt - min(scanAt, group.node.clock.now)))
            case .again(let pause): attempt.end(pause: pause)
            }
        }
    }
}
