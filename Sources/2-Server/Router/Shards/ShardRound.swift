import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// One call to each shard of a namespace. The map suggests where shards begin, and each answer says where the next one does.
final class ShardRound<Request: MethodRequest> {
    typealias Outcome = ShardAnswer<Result<Request.Answer, GRPCStatus>>

    private let name: String
    private let client: (any ServiceCall)?
    private let keepsTime: Bool
    private let timeout: Nanoseconds?
    private let router: Router
    private let request: (UInt64) -> Request
    private let hints: [UInt64]
    private var endsAtFailure = false
    private var completion: (([Outcome]) -> Void)?
    // These three are by the hash that was asked for.
    private var asked: Set<UInt64> = []
    private var places: [UInt64: (range: HashRange, group: GroupID)] = [:]
    private var outcomes: [UInt64: Outcome] = [:]
    private var cancellations: [() -> Void] = []

    init(
        of name: String, for client: (any ServiceCall)?, keepsTime: Bool, timeout: Nanoseconds?, _ router: Router,
        _ request: @escaping (UInt64) -> Request
    ) {
        (self.name, self.client, self.keepsTime, self.timeout) = (name, client, keepsTime, timeout)
        (self.router, self.request) = (router, request)
        hints = router.shards(of: name).map(\.range.first)
    }

    /// Calls `completion` once. Returns what cancels the round.
    func begin(endsAtFailure: Bool, completion: @escaping ([Outcome]) -> Void) -> () -> Void {
        (self.endsAtFailure, self.completion) = (endsAtFailure, completion)
        let cancel = { [weak self] in
            let status = GRPCStatus(.cancelled, "the caller was cancelled")
            _ = self?.end(with: [Outcome(range: .whole, group: .membership, answer: .failure(status))])
        }
        client?.onCancel = cancel
        for hash in [0] + hints { ask(hash) }
        return cancel
    }

    private func ask(_ hash: UInt64) {
        guard completion != nil, asked.insert(hash).inserted else { return }
        let target = GroupTarget.shard(name, hash: hash)
        var routing = keepsTime ? router.routing(toLeaderOf: target, keepsTime: true) : CallRouting(target)
        routing.shardNeed = .steadyRange
        let call = LocalCall<Request.Answer>(for: client) { [self] in take($0, at: hash) }
        call.isRepeated = hash != 0
        call.onShard = { [self] in places[hash] = ($0, $1) }
        let cancel = router.begin(call, request(hash), by: routing, timeout: timeout)
        if completion != nil { cancellations.append(cancel) }
    }

    private func take(_ result: Result<Request.Answer, GRPCStatus>, at hash: UInt64) {
        guard completion != nil else { return }
        // A node that had not heard of other groups has answered by itself, and may have caught up past a halving meanwhile.
        if case .success = result, places[hash] == nil, router.rangeOfName(name)?.isWhole == false {
            return take(.failure(.moved), at: hash)
        }
        let hinted = HashRange(first: hash, last: hints.first { $0 > hash }.map { $0 - 1 } ?? .max)
        let group = places[hash]?.group ?? router.groups?.directory.group(ofNamespace: name, hash: hash)
        var outcome = Outcome(range: places[hash]?.range ?? hinted, group: group ?? .firstWorkflows, answer: result)
        if case .failure = result, endsAtFailure { return end(with: [outcome]) }
        // No shard begins at this hash. That matters only if another one ends before it.
        if outcome.range.first != hash || outcome.range.last < hash {
            outcome = Outcome(range: hinted, group: outcome.group, answer: .failure(.moved))
        }
        outcomes[hash] = outcome
        if let next = outcome.range.next { ask(next) }
        var (chain, next): ([Outcome], UInt64?) = ([], 0)
        while let first = next {
            guard let link = outcomes[first] else { return }
            chain.append(link)
            next = link.range.next
        }
        end(with: chain)
    }

    private func end(with chain: [Outcome]) {
        guard let completion = completion.take() else { return }
        client?.onCancel = nil
        let open = cancellations
        cancellations = []
        for cancel in open { cancel() }
        completion(chain)
    }
}
