import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTelemetry
import RaftoralTemporalMessages

/// Takes the calls of workers for spread namespaces at the node that they have called. Confined to the loop.
package final class Lobbies: GroupService {
    /// Polls with equal requests can take each other's tasks.
    struct Key: Hashable {
        let namespace: String
        let method: String
        let request: [UInt8]
    }

    /// How long a worker that shuts down waits for a shard that does not answer.
    static let shutdownMillisecondsMax: UInt64 = 2_000

    let node: NodeContext
    /// Of all lobbies.
    var pollCount = 0
    private weak var router: Router?
    private var lobbies: [Key: (lobby: Lobby, number: UInt64)] = [:]
    private var lastNumber: UInt64 = 0
    private var sweepAt: Nanoseconds = 0

    init(on node: NodeContext, _ router: Router) { (self.node, self.router) = (node, router) }

    func hashes(of namespace: String) -> [UInt64] { router?.shards(of: namespace).map(\.range.first) ?? [] }

    package func poll<Request: PollRequest>(_ call: any ServiceCall, _ request: Request) {
        guard !call.isCancelled, router?.route(of: Request.self)?.screen?(call, request) ?? true else { return }
        guard node.phase == .running else { return call.fail(CommandError.shuttingDown) }
        let (name, countMax) = (request.namespaceName, node.limits.node.pollCountMax)
        let key = Key(
            namespace: name, method: Request.methodPath,
            request: request.encoded())
        let known = lobbies[key]?.lobby
        guard pollCount < countMax, known != nil || lobbies.count < countMax else {
            return call.fail(
                .resourceExhausted,
                "\(pollCount) polls of \(lobbies.count) workers are waiting here: ask another node, or later")
        }
        if let known { return known.add(call) }
        let lobby = Lobby(key, in: self, hashes: hashes(of: name)) { [weak router] in
            router?.pass($0, request, to: .shard(name, hash: $1))
        }
        lastNumber += 1
        lobbies[key] = (lobby, lastNumber)
        lobby.add(call)
    }

    func remove(_ lobby: Lobby) { lobbies[lobby.key] = nil }

    /// Returns the task in a poll's answer to its shard. If that one is down, the task times out.
    func requeue(_ answer: [UInt8], in namespace: String) {
        // The answers to both kinds of polls have their token in field 1.
        let token = answer.withUnsafeBytes { $0.protobufField(1).map { Array($0) } } ?? []
        guard case .hash(let hash) = ShardKey(task: token, in: namespace) else { return }
        let timeout = Nanoseconds.milliseconds(node.limits.node.proposalTimeoutMilliseconds)
        router?.call(ReturnTaskRequest(taskToken: token), at: .shard(namespace, hash: hash), timeout: timeout) { _ in }
    }

    /// Any one shard that hears of it closes the worker's lobbies, so the call succeeds without the others.
    package func shutDown(_ call: any ServiceCall, _ request: Temporal.ShutdownWorkerRequest) {
        var plain = request
        plain.workerHeartbeat = []
        router?.surveyShards(of: request.namespaceName, for: call, timeout: .milliseconds(Self.shutdownMillisecondsMax))
        {
            $0 == 0 ? request : plain
        } completion: { shards in
            call.complete((shards.first { (try? $0.answer.get()) != nil } ?? shards[0]).answer)
        }
    }

    private func close(with outcome: CallOutcome, where isMeant: (Lobby) -> Bool) {
        for (lobby, _) in lobbies.values.filter({ isMeant($0.lobby) }).ordered(by: { $0.number < $1.number }) {
            lobby.close(with: outcome)
        }
    }

    /// A lobby outlives its last poll, because a worker's next one usually follows at once.
    package func tick() {
        guard !lobbies.isEmpty, node.clock.now >= sweepAt else { return }
        let now = node.clock.now
        sweepAt = now + .seconds(1)
        let time = now - min(now, .milliseconds(node.limits.node.stickyQueueMilliseconds))
        close(with: .answer([])) { $0.isUnused(since: time) }
    }

    package func drain() { close(with: .failure(CommandError.shuttingDown.status, nil)) { _ in true } }
    package func stop() { drain() }

    package func collect(into exposition: inout Exposition) {
        guard router?.isAmongGroups == true else { return }
        exposition.gauge(
            "raftoral_lobby_polls", "Polls of spread namespaces that workers have sent to this node.", pollCount)
    }
}
