import RaftoralBase
import RaftoralCoreMessages
import RaftoralProtobuf
import RaftoralTransport

/// What may be done about a call that failed.
public enum CallKind: Sendable {
    /// Any node answers as well as the nearest; repeated at will.
    case read
    /// Repeated at will, because the request carries an id by which the cluster knows it again.
    case write
    /// Not repeated once it may have been received.
    case once
}

/// Typed calls to a cluster through any of its nodes, over at most one connection to each.
///
/// Peers are names or addresses; a name that stands for several addresses is several peers, and names are asked again
/// every `ClientLimits.resolveMilliseconds`. The nearest healthy peer is asked, for writes the leader when it is known;
/// one that does not answer rests, and the call goes to the next, until its deadline.
///
/// Confined to its loop.
public final class ClusterChannel {
    /// The time for a leader that another node has named to answer for the first time. Then writes go through that node.
    private static let leaderProbeMillisecondsMax: UInt64 = 500

    public let peers: [HostPort]
    private let environment: Environment
    private let limits: Limits
    private var set: PeerSet
    private var random: SeededRandom
    private var clients: [HostPort: NodeClient] = [:]
    /// What the addresses were resolved from.
    private var names: [HostPort: HostPort] = [:]
    private var resolvedAt: Nanoseconds?
    private var askedAt: Nanoseconds?
    private var isAsking = false
    /// Calls that wait for the first peer to answer, by their numbers.
    private var waiting: [UInt64: PendingCall] = [:]
    private var callNumber: UInt64 = 0
    private var openCallCount = 0
    private var isClosed = false

    /// `peers` must not be empty.
    public init(peers: [HostPort], environment: Environment, limits: Limits = Limits()) {
        invariant(!peers.isEmpty, "a cluster is reached through at least one peer")
        self.peers = peers
        self.environment = environment
        self.limits = limits
        random = SeededRandom(seed: environment.randomSeed ^ 0xC11E_47C0)
        set = PeerSet(limits: limits.client, random: SeededRandom(seed: random.next()))
    }

    /// `completion` runs once, never before this call has returned: with the answer, or with the status of the last
    /// attempt. A node's refusal wins over later failures to reach other nodes.
    /// `timeout` counts from now, whatever the call waits for. Nil: waits as long as it takes (the end of a
    /// run); attempts that fail are still repeated for `ClientLimits.retryMilliseconds` only. With
    /// `ClientLimits.openCallCountMax` calls open it fails with RESOURCE_EXHAUSTED.
    public func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ response: Response.Type, kind: CallKind, timeout: Nanoseconds?,
        metadata: Metadata = Metadata(), completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) {
        begin(path, request, kind: kind, timeout: timeout, metadata: metadata, completion: completion)
    }

    /// As a call of the kind `.once`, but to the leader where it is known.
    package func callOnceAtLeader<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, timeout: Nanoseconds,
        completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) {
        // Its first attempt begins later.
        begin(path, request, kind: .once, timeout: timeout, metadata: Metadata(), completion: completion)
            .prefersLeader = true
    }

    @discardableResult
    private func begin<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, kind: CallKind, timeout: Nanoseconds?, metadata: Metadata,
        completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) -> PendingCall {
        let now = environment.clock.now
        let call = PendingCall(
            kind: kind, deadline: timeout.map { now + $0 },
            retriesUntil: now + min(timeout ?? .max / 2, .milliseconds(limits.client.retryMilliseconds)))
        call.send = { [unowned self] peer, timeout, done in
            client(peer).call(path, request, Response.self, metadata: metadata, timeout: timeout) { result, wasSent in
                switch result {
                case .success: done(nil) { completion(result) }
                case .failure(let status):
                    done(AttemptFailure(status: status, wasSent: wasSent)) { completion(result) }
                }
            }
        }
        call.fail = { completion(.failure($0)) }
        admit(call)
        return call
    }

    /// As above. Fails with CANCELLED when the task is cancelled.
    public func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ response: Response.Type, kind: CallKind, timeout: Nanoseconds?,
        metadata: Metadata = Metadata()
    ) async throws(GRPCStatus) -> Response {
        let result: Result<Response, GRPCStatus> = await environment.executor.outcome { completion in
            let call = begin(
                path, request, kind: kind, timeout: timeout, metadata: metadata, completion: completion)
            return { call.cancel() }
        }
        return try result.get()
    }

    /// Calls that are open fail with UNAVAILABLE.
    public func close() {
        isClosed = true
        release()
        for (_, client) in clients.ordered(by: { "\($0.key)" < "\($1.key)" }) { client.close() }
        clients = [:]
    }

    // MARK: - One call

    private func admit(_ call: PendingCall) {
        guard openCallCount < limits.client.openCallCountMax else {
            let refusal = GRPCStatus(
                .resourceExhausted,
                "\(openCallCount) calls of this client are open already: wait for some of them, then call again")
            _ = environment.clock.schedule(after: 0) { call.end(refusal) }
            return
        }
        openCallCount += 1
        callNumber += 1
        let number = callNumber
        call.ended = { [weak self] in
            self?.openCallCount -= 1
            self?.waiting[number] = nil
        }
        if set.peers.contains(where: { $0.latency != nil }) || isClosed {
            _ = environment.clock.schedule(after: 0) { [self] in attempt(call) }
        } else {
            wait(call, number)
        }
        askLater()
    }

    /// Until a peer has answered, or all have failed to, or the call's time is over.
    private func wait(_ call: PendingCall, _ number: UInt64) {
        waiting[number] = call
        guard let deadline = call.deadline else { return }
        call.timer = environment.clock.schedule(after: deadline - min(deadline, environment.clock.now)) { [self] in
            guard waiting.removeValue(forKey: number) != nil else { return }
            let names = peers.map(\.description).joined(separator: ", ")
            let text = "\(names): no node has answered, or no name was resolved, in time"
            call.end(GRPCStatus(.deadlineExceeded, text + environment.network.lookupNote(for: peers)))
        }
    }

    private func attempt(_ call: PendingCall) {
        guard !call.isEnded else { return }
        let now = environment.clock.now
        guard !isClosed else { return call.end(GRPCStatus(.unavailable, "the channel to the cluster was closed")) }
        if let deadline = call.deadline, deadline <= now { return call.giveUp() }
        guard let peer = set.next(prefersLeader: call.prefersLeader, tried: call.tried, now: now) else {
            return pause(call)
        }
        if !call.hasProbed, set.isUnprovenLeader(peer, tried: call.tried) { return probe(peer, for: call, at: now) }
        call.tried.insert(peer)
        call.sent = call.send(peer, timeout(of: call, now)) { [weak self] failure, conclude in
            guard !call.isEnded else { return }
            guard let self, let failure else {
                self?.set.succeeded(peer)
                return call.end(conclude)
            }
            var status = call.note(failure, of: peer)
            record(failure, of: peer, since: now, call)
            if isRepeated(call, after: failure) {
                if call.kind == .write, failure.wasSent, failure.status.code != .resourceExhausted {
                    call.mayHaveActed = true
                }
                return attempt(call)
            }
            guard call.mayHaveActed, [.alreadyExists, .notFound].contains(failure.status.code) else {
                return call.end(status)
            }
            // Some of Temporal's requests have no id, so the cluster takes their repetition for another call.
            status.message += " (an interrupted attempt of this same call may have caused that)"
            call.end(status)
        }
    }

    /// The leader's address may lead nowhere from this machine, or have a slow DNS lookup. The call must not spend its time on that.
    private func probe(_ leader: HostPort, for call: PendingCall, at began: Nanoseconds) {
        call.hasProbed = true
        let timeout = min(.milliseconds(Self.leaderProbeMillisecondsMax), ((call.deadline ?? .max) - began) / 2 + 1)
        let answered = { [weak self] (result: Result<DiscoveryResponse, GRPCStatus>) in
            guard let self else { return call.giveUp() }
            let now = environment.clock.now
            switch result {
            case .success(let answer): set.answered(leader, as: answer.nodeID, after: now - began, leader: nil)
            case .failure: set.failed(leader, now: now)
            }
            attempt(call)
        }
        client(leader).call(
            RaftServicePath.discover, DiscoveryRequest(), DiscoveryResponse.self, timeout: timeout, completion: answered
        )
    }

    /// A peer that says nothing must not use up the whole time of a call that another could answer.
    private func timeout(of call: PendingCall, _ now: Nanoseconds) -> Nanoseconds? {
        guard let deadline = call.deadline else { return nil }
        let isAlone = call.kind == .once || set.peers.count == 1
        // With slow disks, a write takes long at every peer.
        let share = Nanoseconds.milliseconds(limits.client.attemptMilliseconds) << min(call.lateCount, 4)
        return isAlone ? deadline - now : min(deadline - now, share)
    }

    private func record(_ failure: AttemptFailure, of peer: HostPort, since began: Nanoseconds, _ call: PendingCall) {
        let now = environment.clock.now
        if failure.status.code == .unavailable || failure.status.code == .deadlineExceeded {
            set.failed(peer, now: now)
            askLater()
        }
        if failure.status.code == .deadlineExceeded { call.lateCount += 1 }
        // It was well for a long time: whoever failed before that may be well again.
        guard now - began > .milliseconds(limits.client.attemptMilliseconds) else { return }
        call.tried = [peer]
        call.retriesUntil = now + .milliseconds(limits.client.retryMilliseconds)
    }

    private func isRepeated(_ call: PendingCall, after failure: AttemptFailure) -> Bool {
        // A caller that waited for room would only be a further backlog.
        guard !isClosed, failure.status.cause != .backlogFull else { return false }
        switch (call.kind, failure.status.code) {
        case (.once, .unavailable): return !failure.wasSent
        case (.read, .unavailable), (.read, .resourceExhausted), (.write, .unavailable), (.write, .resourceExhausted):
            return true
        // Of the attempt, not of the call.
        case (.read, .deadlineExceeded), (.write, .deadlineExceeded):
            return call.deadline.map { environment.clock.now < $0 } ?? false
        default: return false
        }
    }

    /// All were tried: from the beginning, after a while, if there is time left for that.
    private func pause(_ call: PendingCall) {
        let longest = Nanoseconds.milliseconds(limits.client.retryPauseMillisecondsMax)
        let step = min(
            Nanoseconds.milliseconds(limits.client.retryPauseMillisecondsMin) << min(call.pauseCount, 16), longest)
        let pause = step / 2 + UInt64.random(in: 0...step, using: &random)
        guard environment.clock.now + pause < call.retriesUntil else { return call.giveUp() }
        call.pauseCount += 1
        call.tried = []
        _ = environment.clock.schedule(after: pause) { [self] in attempt(call) }
    }

    private func client(_ peer: HostPort) -> NodeClient {
        if let client = clients[peer] { return client }
        let client = NodeClient(
            environment: environment, limits: limits.wire, target: peer, name: names[peer],
            random: SeededRandom(seed: random.next()))
        clients[peer] = client
        return client
    }

    // MARK: - Who there is

    /// Asks all peers who they are, unless that was done a short while ago.
    private func askLater() {
        let now = environment.clock.now
        let isFresh = askedAt.map { now < $0 + .milliseconds(limits.client.askMilliseconds) } ?? false
        guard !isAsking, !isClosed, !(isFresh && waiting.isEmpty) else { return }
        isAsking = true
        askedAt = now
        resolve { [self] in ask() }
    }

    private func resolve(_ done: @escaping () -> Void) {
        let now = environment.clock.now
        if let resolvedAt, now < resolvedAt + .milliseconds(limits.client.resolveMilliseconds) { return done() }
        resolvedAt = now
        var isAnswered = false
        // A resolver may hang: then the names themselves are the peers, and whoever connects gets the reason.
        let timer = environment.clock.schedule(after: .milliseconds(limits.client.attemptMilliseconds)) { [self] in
            guard !isAnswered else { return }
            isAnswered = true
            if set.peers.isEmpty, !isClosed { adopt(peers) }
            done()
        }
        PeerNames.resolve(peers, on: environment.network) { [weak self] found in
            timer.cancel()
            guard let self else { return }
            names = found.names
            if !isClosed { adopt(found.addresses) }
            if !isAnswered { done() }
            isAnswered = true
        }
    }

    private func adopt(_ addresses: [HostPort]) {
        set.replace(with: addresses)
        let kept = Set(set.addresses)
        for (address, client) in clients.ordered(by: { "\($0.key)" < "\($1.key)" }) where !kept.contains(address) {
            client.close()
            clients[address] = nil
        }
    }

    private func ask() {
        let addresses = set.addresses
        var left = addresses.count
        for address in addresses {
            let began = environment.clock.now
            client(address).call(
                RaftServicePath.discover, DiscoveryRequest(), DiscoveryResponse.self,
                timeout: Discovery.attemptTimeout
            ) { [weak self] result in
                guard let self else { return }
                switch result {
                case .success(let answer):
                    let leader = HostPort(answer.leaderAddress)
                    set.answered(
                        address, as: answer.nodeID, after: environment.clock.now - began, leader: leader,
                        leaderNode: answer.leaderNodeID)
                    release()
                case .failure: set.failed(address, now: environment.clock.now)
                }
                left -= 1
                if left == 0 { asked() }
            }
        }
        if left == 0 { asked() }
    }

    private func asked() {
        isAsking = false
        // Nobody answered: the calls find that out for themselves, and repeat what may be repeated.
        release()
    }

    private func release() {
        let calls = waiting.ordered { $0.key < $1.key }.map(\.value)
        waiting = [:]
        for call in calls {
            call.timer?.cancel()
            attempt(call)
        }
    }
}

private struct AttemptFailure {
    var status: GRPCStatus
    /// The node may have received the request.
    var wasSent: Bool

    var isAnswerOfNode: Bool {
        wasSent && status.code != .deadlineExceeded && status.cause != .connection && status.cause != .handshake
    }
}

/// A call between its attempts.
private final class PendingCall {
    let kind: CallKind
    var prefersLeader: Bool
    let deadline: Nanoseconds?
    var retriesUntil: Nanoseconds
    var tried: Set<HostPort> = []
    var lateCount = 0
    var pauseCount: UInt64 = 0
    var mayHaveActed = false
    var hasProbed = false
    private var lastFailure: GRPCStatus?
    /// The newest refusal, unless its node has failed since. It tells more than that another node is out of reach.
    private var refusal: (peer: HostPort, answer: String, status: GRPCStatus)?
    /// Sends it to a peer; tells how the attempt ended, and how the whole call ends if that is the end.
    var send: (HostPort, Nanoseconds?, @escaping (AttemptFailure?, _ conclude: () -> Void) -> Void) -> ClientCall? = {
        _, _, _ in nil
    }
    /// The attempt under way.
    weak var sent: ClientCall?
    var fail: (GRPCStatus) -> Void = { _ in }
    var timer: (any ScheduledTimer)?
    /// Told once, before whoever called.
    var ended: () -> Void = {}
    private(set) var isEnded = false

    /// Returns the status for the caller. The deadline may cut the last attempt short, which must not hide a refusal.
    /// Either side may notice the deadline first, and the caller reads the same.
    func note(_ failure: AttemptFailure, of peer: HostPort) -> GRPCStatus {
        lastFailure = failure.status
        if failure.status.code == .deadlineExceeded, let (refuser, answer, _) = refusal {
            let status = GRPCStatus(
                .deadlineExceeded, "no answer before the deadline (earlier, \(refuser) has answered: \(answer))")
            refusal?.status = status
            return status
        }
        if failure.isAnswerOfNode {
            refusal = (peer, failure.status.message, failure.status)
        } else if refusal?.peer == peer {
            refusal = nil
        }
        return failure.status
    }

    func giveUp() { end(refusal?.status ?? lastFailure ?? GRPCStatus(.deadlineExceeded, "no node answered in time")) }

    func end(_ status: GRPCStatus) { end { fail(status) } }

    func end(_ conclude: () -> Void) {
        guard !isEnded else { return }
        isEnded = true
        ended()
        conclude()
    }

    /// The caller waits no more: the node that was asked is notified.
    func cancel() {
        end(GRPCStatus(.cancelled, "the caller was cancelled"))
        timer?.cancel()
        sent?.cancel()
    }

    init(kind: CallKind, deadline: Nanoseconds?, retriesUntil: Nanoseconds) {
        self.kind = kind
        prefersLeader = kind == .write
        self.deadline = deadline
        self.retriesUntil = retriesUntil
    }
}
