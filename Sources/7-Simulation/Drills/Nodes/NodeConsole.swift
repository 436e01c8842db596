import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralSimulator
import RaftoralTransport

/// An operator who calls single nodes, and starts and stops machines. Its waits have a limit also in a cluster that is not calm.
struct NodeConsole {
    struct Mismatch: Error, CustomStringConvertible { let description: String }

    let client: Exercise

    var cluster: Simulation { client.cluster }
    var running: [SimulatedMember] { cluster.active.filter { $0.state == .running } }

    func id(_ member: SimulatedMember) -> NodeID { member.nodeID ?? NodeID(0) }
    func anyNode() -> SimulatedMember { client.random.pick(running) ?? cluster.members[0] }

    func connect(to member: SimulatedMember) -> GRPCChannel {
        let environment = client.host.environment
        return GRPCChannel(
            network: environment.network, clock: environment.clock, turns: environment.turns, target: member.address,
            limits: WireLimits(), random: SeededRandom(seed: client.random.next()))
    }

    @discardableResult
    func ask<Request: MethodRequest>(_ request: Request, at member: SimulatedMember? = nil) async throws
        -> Request.Answer
    {
        let channel = connect(to: member ?? anyNode())
        defer { channel.close() }
        let result: Result<[UInt8], GRPCStatus> = await completed { resume in
            _ = channel.unary(
                Request.methodPath, request.encoded(), metadata: Metadata(), timeout: .seconds(15), completion: resume)
        }
        return try Request.Answer(
            decoding: result.mapError { GRPCStatus($0.code, "\(Request.methodPath): \($0.message)") }.get())
    }

    func refuse(_ request: some MethodRequest, _ code: GRPCCode, at member: SimulatedMember? = nil) async throws {
        do { try await ask(request, at: member) } catch let status as GRPCStatus where status.code == code { return }
        throw Mismatch(description: "\(request) succeeds, predicted \(code)")
    }

    /// Unlike `Exercise.expect`, it only throws, so that `eventually` can try again.
    func equal<Value: Equatable>(_ subject: String, _ found: Value, _ predicted: Value) throws {
        if found != predicted { throw Mismatch(description: Difference(subject, found, predicted).description) }
    }

    func eventually(seconds: UInt64 = 30, _ check: () async throws -> Void) async throws {
        let end = client.now + .seconds(seconds)
        while client.now < end {
            do { return try await check() } catch { try await client.sleep(milliseconds: 500) }
        }
        try await check()
    }

    /// A machine cannot be switched within the turn of another one.
    func operate(_ action: @escaping () -> Void) async throws {
        cluster.disturb()
        cluster.world.schedule(after: 1, action)
        try await client.sleep(milliseconds: 1)
    }

    func start(_ members: [SimulatedMember]) async throws {
        try await operate { for member in members { member.start() } }
        try await eventually { for member in members { try await expectHealth(.serving, of: member) } }
    }

    func kill(_ members: [SimulatedMember]) async throws {
        try await operate { for member in members { member.end(silently: false, losesUnsynced: false) } }
    }

    /// A removed node stops by itself.
    func remove(_ member: SimulatedMember) async throws {
        try await eventually { try await ask(RemoveRequest(nodeID: id(member)), at: cluster.members[0]) }
        try await eventually { try equal("the removed \(member.host)", member.state, .removed) }
    }

    func expectHealth(_ status: HealthCheckResponse.ServingStatus, of member: SimulatedMember) async throws {
        let request = HealthCheckRequest(service: client.pick("", "raftoral.ClusterService"))
        try equal("the health of \(member.host)", await ask(request, at: member).status, status)
    }
}
