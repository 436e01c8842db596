import RaftoralBase
import RaftoralClusterClient
import RaftoralProtobuf
import RaftoralTransport

/// Calls as Raftoral's own SDKs make them (SDKs/Python/raftoral/_wire/channel.py): to one node, and then to the next in turn.
final class AppChannel {
    private final class Link {
        let channel: GRPCChannel
        let address: HostPort
        var openCallCount = 0
        var failureCount = 0

        init(_ channel: GRPCChannel, _ address: HostPort) { (self.channel, self.address) = (channel, address) }
    }

    enum Purpose { case plain, longPoll, heartbeat }

    private unowned let outside: Outside
    private let rules: FunctionRules
    private let environment: Environment
    private var random: SeededRandom
    /// Rises with each change of the node.
    private(set) var turn: Int
    private var current: Link?
    /// Open calls end where they are.
    private var former: [Link] = []
    /// Multiplies the timeouts, so that a slow cluster can answer.
    private var stretch: UInt64 = 1
    /// Until then the cluster was away for a switch that it had announced.
    private(set) var switchEnd: Nanoseconds = 0
    private var announcedAt: Nanoseconds = 0

    private static let failureCountMax = 3
    private static let timeoutMax = Nanoseconds.seconds(45)
    private static let quickTime = Nanoseconds.milliseconds(500)
    private static let switchTimeMax = Nanoseconds.seconds(600)

    init(_ outside: Outside, _ rules: FunctionRules, _ environment: Environment) {
        self.outside = outside
        self.rules = rules
        self.environment = environment
        random = SeededRandom(seed: environment.randomSeed)
        turn = random.draw(0...59)
    }

    var address: HostPort? { current?.address }

    func close() {
        leave()
        for link in former { link.channel.close() }
    }

    func sleep(_ time: Nanoseconds) async {
        await completed { resume in _ = environment.clock.schedule(after: time) { resume(()) } }
    }

    /// Repeats the call until it has a final answer, or `isWanted` is false.
    @discardableResult
    func insist<Request: MethodRequest>(_ request: Request, while isWanted: () -> Bool = { true }) async
        -> Result<Request.Answer, GRPCStatus>
    {
        var pause = Nanoseconds.milliseconds(20)
        while true {
            let result = await send(request, timeout: .seconds(10))
            guard case .failure(let status) = result, status.isPassing, isWanted() else { return result }
            await sleep(random.draw(pause / 2...pause))
            pause = min(2 * pause, .seconds(1))
        }
    }

    func send<Request: MethodRequest>(_ request: Request, as purpose: Purpose = .plain, timeout: Nanoseconds) async
        -> Result<Request.Answer, GRPCStatus>
    {
        guard let link = current ?? connect() else { return .failure(GRPCStatus(.unavailable, "no node is up")) }
        let (path, sentAt) = (Request.methodPath, outside.now)
        let (stretch, timeout) = (stretch, min(stretch * timeout, Self.timeoutMax))
        link.openCallCount += 1
        let result: Result<[UInt8], GRPCStatus> = await completed { resume in
            weak var sent: ClientCall?
            sent = link.channel.unary(path, request.encoded(), metadata: Metadata(), timeout: timeout) { result in
                resume(result.mapError { $0.explained(by: sent) })
            }
        }
        link.openCallCount -= 1
        outside.didAnswer(path, from: link.address, result)
        switch result {
        case .success:
            link.failureCount = 0
            if sentAt > announcedAt { switchEnd = min(switchEnd, outside.now) }
            if purpose == .plain, Outside.writingPaths.contains(path), outside.now < sentAt + Self.quickTime {
                self.stretch = max(1, self.stretch / 2)
            }
        case .failure(let status):
            if purpose == .longPoll { rules.longPollFailed(path, at: link.address, sentAt: sentAt, status) }
            if status.code == .deadlineExceeded, timeout < Self.timeoutMax {
                self.stretch = max(self.stretch, 2 * stretch)
            }
            heed(status, of: link)
        }
        if link !== current, link.openCallCount == 0 {
            former.removeAll { $0 === link }
            link.channel.close()
        }
        return result.flatMap {
            (try? Request.Answer(decoding: $0)).map { .success($0) }
                ?? .failure(GRPCStatus(.internalError, "the answer is unreadable"))
        }
    }

    private func heed(_ status: GRPCStatus, of link: Link) {
        if status.cause == .standbySwitch {
            (announcedAt, switchEnd) = (outside.now, outside.now + Self.switchTimeMax)
        }
        if [.unavailable, .deadlineExceeded].contains(status.code) { link.failureCount += 1 }
        if link === current, link.failureCount >= Self.failureCountMax { leave() }
    }

    /// The next calls go to the next node.
    func leave() {
        if let link = current.take() { former.append(link) }
        turn += 1
    }

    private func connect() -> Link? {
        let addresses = outside.addresses()
        guard !addresses.isEmpty else { return nil }
        let address = addresses[turn % addresses.count]
        var limits = WireLimits()
        limits.keepaliveIntervalMilliseconds = 1_000
        limits.keepaliveTimeoutMilliseconds = 1_500
        let channel = GRPCChannel(
            network: environment.network, clock: environment.clock, turns: environment.turns, target: address,
            limits: limits, random: SeededRandom(seed: random.next()))
        current = Link(channel, address)
        return current
    }
}
