import RaftoralAccess
import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Serves the node's port while the node has no cluster. It answers `Meet`, notes the members that call, and sends clients away.
final class EmptyNodeServer {
    /// The members of clusters that an empty node remembers to have called it.
    private static let callerCountMax = 16
    /// An empty node remembers for so long that a member of a cluster has called it.
    private static let callerMilliseconds: UInt64 = 10_000

    let server: GRPCServer
    /// Nil: the node founds no cluster with others.
    var answer: MeetResponse?
    /// The last one.
    private(set) var claim: MemberClaim?
    private let clock: any Clock
    private var calls: [(address: HostPort, until: Nanoseconds)] = []

    /// The members of any cluster that have taken this address for one of theirs lately.
    var callers: [HostPort] { calls.filter { clock.now < $0.until }.map(\.address) }

    /// By then the members of a cluster that has this address have connected again.
    static func listeningTime(_ limits: Limits) -> Nanoseconds {
        .milliseconds(limits.wire.reconnectBackoffMillisecondsMax) / 2 * 3
    }

    init(answering answer: MeetResponse?, for starter: NodeStarter) {
        let (configuration, environment) = (starter.configuration, starter.environment)
        (self.answer, clock) = (answer, environment.clock)
        server = GRPCServer(clock: environment.clock, turns: environment.turns, limits: configuration.limits.wire)
        server.sourceFilter = starter.server.sourceFilter
        // Callers repeat a call that ends with this code, but not one that is unimplemented.
        let refusal = GRPCStatus(.unavailable, "this node waits for its cluster, and its log says why")
        for method in Method.all { server.streaming(method.path) { $0.finish(refusal) } }
        server.unary(RaftServicePath.meet) { [weak self] call, request in
            if let claim = (try? MeetRequest(decoding: request))?.claim, let caller = HostPort(claim.callerAddress) {
                self?.claim = claim
                self?.remember(caller)
            }
            guard let answer = self?.answer else { return call.fail(refusal) }
            call.respond(answer.encoded())
        }
        server.streaming(RaftServicePath.streamMessages) { [weak self] stream in
            if let greeting = PeerHandshake(stream.metadata) { self?.remember(greeting.address) }
            stream.finish(refusal)
        }
        let served = [RaftServicePath.meet, RaftServicePath.streamMessages]
        server.authorize = { [access = configuration.access] caller in
            served.contains(caller.path) ? access?.refusal(of: caller, needing: .peer) : nil
        }
        server.setPolicies { path in
            var policy = RoutePolicy()
            if !served.contains(path) { policy.dismissal = .fails }
            return policy
        }
        server.dismissal = PreparedFailure(refusal)
    }

    private func remember(_ address: HostPort) {
        calls = calls.filter { $0.address != address }.suffix(Self.callerCountMax - 1)
        calls.append((address, clock.now + .milliseconds(Self.callerMilliseconds)))
    }

    func close() async { await completed { done in server.drain(grace: 0) { done(()) } } }
}
