import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralRouter
import RaftoralTelemetry
import RaftoralWorkflows

/// The leader keeps a `MessageLine` to each other shard of its spread namespaces, and tells it which runs have messages.
///
/// - A message for another shard becomes remote. It gets an id and all that the receiver needs of the sender, and keeps
///   both through resets and splits. The leader's `MessageLine` repeats it in batches. Only messages to one workflow
///   wait for each other.
/// - `receive_message` stores its answer, and a repetition gets that. `moved` and a receiver that is not ready are no
///   answers. `answer_messages` removes the message, and records the event.
/// - The receiver asks the sender's shard which answers it has applied, and deletes those by `forget_answers`.
/// - Each copy carries the time of the state from which it was sent. `forget_answers` raises a watermark past the time
///   of the confirmation, and older copies are refused. That is harmless, because a sender that still has the message
///   sends a newer copy.
///
/// What may happen between the two entries (Tests/Models/shard_messages.pml):
///
/// - the child ends: its end waits for the answers to its start and its cancellation.
/// - the parent ends: the answer ends the child, which has had no task. The run keeps the event, so that a reset does not
///   repeat the message.
/// - the workflow id gets another run: its messages wait for their turn (`MessageTurns`).
/// - the parent is reset: the new run sends the message under the same id, and then adopts the child. An ended child
///   reports its end again.
/// - the child is deleted before that adoption: its end waits for the adoption, which keeps the run. If an ended parent
///   has refused the end before the reset, the result is unknown, and `WaitReconciler` reports the child as terminated.
///
/// Rejected: One watermark from the oldest unanswered message of all groups. A group that is down would keep all others
/// from deleting any answer, and idle groups would have to report.
final class MessageCarrier: EffectJob {
    final class Counts {
        var answered: UInt64 = 0
        var unanswered: UInt64 = 0
    }

    private unowned let workflows: Workflows
    private weak var router: Router?
    /// The lines of a namespace cover all hashes, because the map may be older than this group's range.
    private var lines: [Namespace.Number: [MessageLine]] = [:]
    /// Nil until the leader has opened its lines.
    private var sources: [any MessageSource]?
    private let job: LeaderJob
    private let counts = Counts()

    init(_ workflows: Workflows, _ router: Router) {
        (self.workflows, self.router, job) = (workflows, router, LeaderJob(workflows.group))
        job.onTermEnd = { [unowned self] in stop() }
    }

    func handle(_ effects: [ExecutionEffect]) {
        guard sources != nil else { return }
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
        guard router?.isAmongGroups == true, job.leads else { return }
        if sources == nil {
            sources = workflows.messageSources
            for namespace in workflows.engine.namespaces.all where namespace.isSpread { _ = lines(of: namespace) }
        }
        for number in sources?.flatMap({ $0.sendingNamespaces }) ?? [] {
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
        for number in lines.keys.ordered() { for line in lines[number] ?? [] { line.close() } }
        (lines, sources) = ([:], nil)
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
