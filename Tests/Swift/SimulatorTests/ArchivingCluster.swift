import RaftoralArchive
import RaftoralBase
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Tests of three nodes that archive to a bucket, whose requests the test may refuse.
class ArchivingCluster: ClusterOfThree {
    typealias Request = SimulatedBucket.Request

    private(set) lazy var bucket = SimulatedBucket(world)
    private(set) var requests: [Request] = []
    var refuses: (Request) -> Bool = { _ in false }

    override var idlesAfterJoins: Bool { false }

    override var limits: Limits {
        var limits = TestMachine.limits
        limits.log.segmentByteCount = 256 << 10
        limits.node.backupBytesPerSecondMax = 64 << 20
        return limits
    }

    override var archive: ArchiveConfiguration? {
        var archive = ArchiveConfiguration(location: "bucket")
        archive.isPlain = true
        archive.pace.imagePartByteCountMax = 64 << 10
        return archive
    }

    func startArchivers() {
        bucket.refuses = { [unowned self] request in
            requests.append(request)
            return refuses(request)
        }
        for machine in machines {
            guard let cluster = machine.node?.cluster else { continue }
            let client = SimulatedBucket.Client(bucket, on: machine.loop)
            machine.loop.deliver { Archiver.start(in: cluster, store: client, keys: .plain) }
        }
    }

    override func tearDown() {
        refuses = { _ in true }
        bucket.release()
        letTimePass(.seconds(1))
        super.tearDown()
    }

    var term: UInt64 { machines.compactMap { $0.node?.cluster.group.term.rawValue }.max() ?? 0 }
    var problems: String { machines.flatMap { $0.node?.context.problems.sentences ?? [] }.joined(separator: "\n") }

    func names(endingIn end: String) -> [String] { bucket.names(under: "").filter { $0.hasSuffix(end) } }

    func pass(seconds: UInt64) { letTimePass(.seconds(seconds)) }

    func write() { XCTAssertTrue(machines[0].put("key", "\(world.now)")) }

    func writeAndArchive(line: UInt = #line) {
        write()
        let index = machines[0].node?.cluster.group.appliedIndex ?? LogIndex(.max)
        waitUntil("the entry is archived", line: line) {
            machines.allSatisfy { $0.node?.context.archive.index ?? 0 >= index }
        }
    }
}
