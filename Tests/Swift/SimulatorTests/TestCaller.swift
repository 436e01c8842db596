import RaftoralBase
import RaftoralStorageTesting
import RaftoralTransport
import XCTest

@testable import RaftoralSimulator

/// A program on a machine of its own, with a connection to one node.
final class TestCaller {
    private let loop: SimulatedLoop
    private let channel: GRPCChannel

    init(of node: TestMachine, _ network: SimulatedNetwork, host: String = "caller") {
        loop = SimulatedLoop(world: node.loop.world, host: host)
        let environment = loop.environment(
            network: network.interface(of: loop), disk: MachineDisk(FaultDisk(seed: 1), liesAboutSync: false),
            randomSeed: 1)
        channel = GRPCChannel(
            network: environment.network, clock: environment.clock, turns: environment.turns, target: node.address,
            limits: WireLimits(), random: SeededRandom(seed: 1))
    }

    func ask(
        _ path: String, _ request: [UInt8], completion: @escaping (Result<[UInt8], GRPCStatus>) -> Void = { _ in }
    ) {
        loop.deliver { [channel] in channel.unary(path, request, timeout: .seconds(60), completion: completion) }
    }

    func end() { loop.crash(endWork: { _ in }) { channel.close() } }
}
