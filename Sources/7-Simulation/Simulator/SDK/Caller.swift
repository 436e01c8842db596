import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// Calls as an SDK makes them: over one connection to any node, with retries that end.
final class Caller {
    private final class Link {
        let channel: GRPCChannel
        let address: HostPort
        var openCallCount = 0

        init(_ channel: GRPCChannel, _ address: HostPort) { (self.channel, self.address) = (channel, address) }
    }

    /// With this, all calls go to one node.
    var target: HostPort?
    let environment: Environment
    private unowned let outside: Outside
    private var random: SeededRandom
    private var current: Link?
    /// A connection that is given up stays open for the calls under way.
    private var draining: [Link] = []

    init(_ outside: Outside, _ environment: Environment, seed: UInt64) {
        (self.outside, self.environment, random) = (outside, environment, SeededRandom(seed: seed))
    }

    func close() {
        let links = draining + [current].compactMap { $0 }
        (current, draining) = (nil, [])
        for link in links { link.channel.close() }
    }

    func sleep(milliseconds: UInt64) async {
        await completed { resume in _ = environment.clock.schedule(after: .milliseconds(milliseconds)) { resume(()) } }
    }

    /// Repeats the call while its failure may pass, for `patience` seconds.
    /// - Parameter calls: the auditor's notes of this request.
    /// - Parameter isFinal: false for an answer that does not say whether the call has acted.
    @discardableResult
    func send<Request: MethodRequest>(
        _ request: Request, noting calls: [Call] = [], timeout: UInt64 = 4, patience: UInt64 = 10,
        isFinal: (Request.Answer) -> Bool = { _ in true }, willSend: () -> Void = {}
    ) async -> Result<Request.Answer, GRPCStatus> {
        let (bytes, end) = (request.encoded(), outside.now + .seconds(patience))
        var pause: UInt64 = 50
        while true {
            for call in calls { call.willSend() }
            willSend()
            let sentAt = outside.now
            let result = await attempt(Request.methodPath, bytes, timeout: .seconds(timeout)).flatMap { answer in
                (try? Request.Answer(decoding: answer)).map { .success($0) }
                    ?? .failure(GRPCStatus(.internalError, "the answer is unreadable"))
            }
            switch result {
            case .success(let answer) where isFinal(answer):
                for call in calls { call.wasAcknowledged(at: outside.now) }
                return result
            case .success:
                if outside.now < sentAt + .seconds(2) { for call in calls { call.wasSentBack() } }
                pause = 1
            case .failure(let status):
                if status.isRefusal { for call in calls { call.wasRefused() } }
                guard status.isPassing else { return result }
            }
            guard outside.now < end else { return result }
            await sleep(milliseconds: random.draw(pause / 2...pause))
            pause = min(2 * pause, 1_000)
        }
    }

    func attempt(_ path: String, _ request: [UInt8], timeout: Nanoseconds, cancelledAfter lifetime: Nanoseconds? = nil)
        async -> Result<[UInt8], GRPCStatus>
    {
        guard let link = current ?? connect() else {
            return .failure(GRPCStatus(.unavailable, "no node has an address"))
        }
        link.openCallCount += 1
        let endRecord = outside.auditor.traffic.record(path, request, at: outside.now)
        var result: Result<[UInt8], GRPCStatus> = await completed { resume in
            let call = link.channel.unary(path, request, metadata: Metadata(), timeout: timeout, completion: resume)
            if let lifetime { _ = environment.clock.schedule(after: lifetime, call.cancel) }
        }
        link.openCallCount -= 1
        result = result.map { outside.auditor.traffic.distortion(path, $0) }
        endRecord(result, outside.now)
        outside.didAnswer(path, from: link.address, result)
        if case .failure(let status) = result, [.unavailable, .deadlineExceeded].contains(status.code), link === current
        {
            draining.append(link)
            current = nil
        }
        if link !== current, link.openCallCount == 0 {
            draining.removeAll { $0 === link }
            link.channel.close()
        }
        return result
    }

    private func connect() -> Link? {
        guard let address = target ?? random.pick(outside.addresses()) else { return nil }
        let channel = GRPCChannel(
            network: environment.network, clock: environment.clock, turns: environment.turns, target: address,
            limits: WireLimits(), random: SeededRandom(seed: random.next()))
        current = Link(channel, address)
        return current
    }

    func register(_ namespace: String, shardCount: Int) async {
        let groups = (1...shardCount).map { "\($0)" }.joined(separator: ",")
        let request = Temporal.RegisterNamespaceRequest(
            namespace: namespace, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
            data: shardCount > 1 ? [namespaceGroupKey: groups] : [:])
        await send(request, patience: 60)
        // By then all nodes and the archive have the namespace.
        await sleep(milliseconds: 1_500)
    }

    /// Returns nil if the run does not exist, or the cluster does not answer.
    func history(
        of execution: Temporal.WorkflowExecution, in namespace: String = defaultNamespace, from token: [UInt8] = []
    ) async -> [Temporal.HistoryEvent]? {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespace, execution: execution, nextPageToken: token)
        var events: [Temporal.HistoryEvent] = []
        repeat {
            guard let page = try? await send(request).get() else { return nil }
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return events
    }
}

extension GRPCStatus {
    /// The call has not acted, and never will.
    var isRefusal: Bool { [.notFound, .alreadyExists, .invalidArgument, .failedPrecondition].contains(code) }
}
