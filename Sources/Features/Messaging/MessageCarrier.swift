import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralRouter
import RaftoralTelemetry
import RaftoralWorkflows

/// The leader keeps a `MessageLine` to each other shard of its spread namespaces, and tells it which runs have messages.
final class MessageCarrier: EffectJob {
    final class Counts {
        var answered: UInt64 = 0
        var unanswered: UInt64 = 0
    }

    private unowned let workflows: Workflows
    private weak var router: Router?
    /// The lines of a namespace cover all hashes, because the map may be older than this group's range.
    private var lines: [Namespace.Number: [MessageLine]] = [:]
    private var sources: [any MessageSource] = []
    /// The term in which this node has opened its lines.
    private var term: RaftoralBase.Term?
    private let counts = Counts()

    init(_ workflows: Workflows, _ router: Router) { (self.workflows, self.router) = (workflows, router) }

    func handle(_ effects: [ExecutionEffect]) {
        guard term != nil, router?.isAmongGroups == true else { return }
        var senders: Set<LogIndex> = []
        for effect in effects {
            if case .hasRemoteMessages(let index) = effect { senders.insert(index) }
            if case .ownershipChanged = effect { return stop() }
        }
        var touched: [MessageLine] = []
        for index in senders.ordered() {
            guard let run = workflows.engine.run(index), let namespace = run.namespace else { continue }
            for line in lines(of: namespace)
            where run.outbox.remote.contains(where: { line.range.contains($0.key.receiverHash) }) {
                line.offer(index)
                touched.append(line)
            }
        }
        for line in touched { line.advance() }
    }

    func tick() {
        let group = workflows.group
        guard group.isLeader, group.node.phase != .stopped, router?.isAmongGroups == true else { return stop() }
        if term != group.term {
            stop()
            (term, sources) = (group.term, workflows.messageSources)
            for namespace in workflows.engine.namespaces.all where namespace.isSpread { _ = lines(of: namespace) }
        }
        for number in sources.flatMap({ $0.sendingNamespaces }) {
            for line in workflows.engine.namespaces[number: number].map(lines(of:)) ?? [] { line.offerFeatures() }
        }
        for number in lines.keys.ordered() { for line in lines[number] ?? [] { line.advance() } }
    }

    /// Follows the map.
    func reconcile(now _: Nanoseconds) {
        for number in lines.keys.ordered() {
            let namespace = workflows.engine.namespaces[number: number]
            if let namespace, router?.firstHashes(of: namespace.name) == lines[number]?.map(\.range.first) { continue }
            for line in lines.removeValue(forKey: number) ?? [] { line.close() }
            if let namespace { _ = lines(of: namespace) }
        }
    }

    private func lines(of namespace: Namespace) -> [MessageLine] {
        if let known = lines[namespace.number] { return known }
        guard let router else { return [] }
        let firsts = router.firstHashes(of: namespace.name)
        let opened = zip(firsts, firsts.dropFirst() + [0]).map { first, next in
            MessageLine(to: HashRange(first: first, last: next &- 1), of: namespace, workflows, router, counts)
        }
        lines[namespace.number] = opened
        return opened
    }

    func didInstallSnapshot() { stop() }

    func stop() {
        guard term != nil else { return }
        for number in lines.keys.ordered() { for line in lines[number] ?? [] { line.close() } }
        (lines, sources, term) = ([:], [], nil)
    }

    func collect(into exposition: inout Exposition) {
        let labels = [("group", "\(workflows.group.id)")]
        for (outcome, count) in [("answered", counts.answered), ("unanswered", counts.unanswered)] {
            exposition.counter(
                "raftoral_remote_messages_total", "Attempts to deliver a message of a workflow to another group.",
                count,
                labels + [("outcome", outcome)])
        }
        exposition.gauge(
            "raftoral_remote_senders",
            "Runs whose messages wait for another group, as far as the leader has read them.",
            lines.values.joined().reduce(0) { $0 + $1.senderCount }, labels)
    }
}
