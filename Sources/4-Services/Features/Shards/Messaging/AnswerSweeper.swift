import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTelemetry
import RaftoralWorkflows

/// The leader asks the shards of the senders which of the stored answers they have applied, and has the group forget those. A shard
/// that is down keeps only its own answers in memory, and a group without answers asks nothing.
final class AnswerSweeper: GroupService {
    /// Stored answers that one call asks another group about, and one log entry deletes.
    static let confirmedAnswerCountMax = 2_000
    private static let interval = Nanoseconds.seconds(5)
    /// The entry refuses all that was sent before the confirmation. So it waits for the messages that are in flight.
    private static let grace = Nanoseconds.seconds(1)

    private unowned let workflows: Workflows
    private weak var router: Router?
    private let job: LeaderJob

    init(_ workflows: Workflows, _ router: Router) {
        (self.workflows, self.router, job) = (workflows, router, LeaderJob(workflows.group))
    }

    func reconcile(now: Nanoseconds) {
        let answers = workflows.engine.answers.all
        guard job.leads, !answers.isEmpty, let router else { return job.pause(for: Self.interval) }
        guard let round = job.begin() else { return }
        round.end(pause: Self.interval)
        var rest = answers.keys.ordered()[...]
        while let first = rest.first {
            let namespace = workflows.engine.namespaces[number: first.namespace]
            let next = namespace.flatMap { router.firstHashes(of: $0.name).first { $0 > first.senderHash } }
            let keys = rest.prefix(Self.confirmedAnswerCountMax).prefix { key in
                key.namespace == first.namespace && next.map { key.senderHash < $0 } != false
            }
            rest = rest.dropFirst(keys.count)
            if namespace != nil { ask(about: keys.compactMap { answers[$0]?.key }, in: first.namespace, router) }
        }
    }

    private func ask(about keys: [MessageKey], in namespace: Namespace.Number, _ router: Router) {
        let request = ConfirmAnswersRequest(namespaceNumber: namespace, keys: keys.map { $0.encoded() })
        let group = workflows.group
        let isCareless = group.node.configuration.injectedBugs.contains(.watermarkSkipsShards)
        router.callGroup(.shardOfNumber(namespace, hash: keys[0].senderHash), request, timeout: Self.interval) {
            let answer = try? $0.get()
            let confirmed = answer?.keys.compactMap { try? MessageKey(decoding: $0) } ?? (isCareless ? keys : [])
            guard !confirmed.isEmpty else { return }
            _ = group.node.clock.schedule(after: Self.grace) {
                // The next round finds what is left.
                group.propose(
                    .forgetAnswers(namespace: namespace, keys: confirmed, milliseconds: answer?.milliseconds ?? 0)
                ) { _ in }
            }
        }
    }

    func collect(into exposition: inout Exposition) {
        exposition.gauge(
            "raftoral_stored_answers", "Answers to messages from other groups that those have not confirmed.",
            workflows.engine.answers.all.count, [("group", "\(workflows.group.id)")])
    }
}
