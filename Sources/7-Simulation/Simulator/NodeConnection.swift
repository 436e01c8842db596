import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// The connection of a program outside of the cluster to one of the nodes; after a failure, to another one.
final class NodeConnection {
    private unowned let simulation: Simulation
    private let environment: Environment
    private var random: SeededRandom
    private var channel: GRPCChannel?
    /// Simulated nodes take this name as that of an authenticated caller.
    var caller: String?
    /// With this, the connection always goes to the same node.
    var target: HostPort?

    static let callTimeout = Nanoseconds.seconds(4)

    init(_ simulation: Simulation, _ environment: Environment, random: SeededRandom) {
        self.simulation = simulation
        self.environment = environment
        self.random = random
    }

    func close() {
        channel?.close()
        channel = nil
    }

    private func connected() -> GRPCChannel? {
        if let channel { return channel }
        guard let target = target ?? random.pick(simulation.addresses) else { return nil }
        let new = GRPCChannel(
            network: environment.network, clock: environment.clock, turns: environment.turns, target: target,
            limits: WireLimits(), random: SeededRandom(seed: random.next()))
        channel = new
        return new
    }

    @discardableResult
    func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ type: Response.Type, timeout: Nanoseconds = callTimeout,
        completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) -> ClientCall? {
        guard let channel = connected() else { return nil }
        let metadata = caller.map { Metadata(["authorization": $0]) } ?? Metadata()
        return channel.unary(path, request.encoded(), metadata: metadata, timeout: timeout) {
            [weak self, world = simulation.world] result in
            world.count(result)
            if case .failure(let status) = result, status.isPassing, let self, self.channel === channel { close() }
            completion(
                result.flatMap { bytes in
                    do throws(DecodingFailure) { return .success(try Response(decoding: bytes)) } catch {
                        return .failure(GRPCStatus(.internalError, "unreadable answer: \(error.description)"))
                    }
                })
        }
    }

    /// Repeats the call, at other nodes, until one answers with something that is not passing.
    func insist<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ type: Response.Type, timeout: Nanoseconds,
        completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) {
        call(path, request, type, timeout: timeout) { [weak self] result in
            guard let self else { return }
            guard case .failure(let status) = result, status.isPassing else { return completion(result) }
            _ = environment.clock.schedule(after: .milliseconds(random.draw(10...500))) { [weak self] in
                self?.insist(path, request, type, timeout: timeout, completion: completion)
            }
        }
    }
}

extension SimulatedWorld {
    /// The retries during a fault would flatter the speed.
    func count(_ result: Result<some Any, GRPCStatus>) {
        if case .failure(let status) = result, status.isPassing { return }
        callCount += 1
    }
}

extension GRPCStatus {
    /// The same call may succeed later, or at another node.
    var isPassing: Bool {
        switch code {
        case .unavailable, .deadlineExceeded, .resourceExhausted, .aborted, .cancelled: true
        default: false
        }
    }
}
