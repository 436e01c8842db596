import RaftoralBase
import RaftoralMessages
import XCTest

@testable import RaftoralArchive
@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

final class ArchiveHealingTests: ArchivingCluster {
    override func setUp() {
        super.setUp()
        startArchivers()
        for _ in 0..<4 { writeAndArchive() }
        pass(seconds: 25)
    }

    private var links: [String] { names(endingIn: "").filter { $0.contains("/log/") } }

    /// Runs a command of an operator.
    private func operate<Value>(_ body: @escaping (ArchiveChain, SimulatedLoop) async throws -> Value) throws -> Value {
        let loop = SimulatedLoop(world: world, host: "operator")
        let chain = ArchiveChain(
            SimulatedBucket.Client(bucket, on: loop), clusterID: machines[0].node?.clusterID ?? "", keys: .plain,
            work: loop)
        var result: Result<Value, any Error>?
        loop.run { do { result = .success(try await body(chain, loop)) } catch { result = .failure(error) } }
        waitUntil("the command ends") { result != nil }
        return try XCTUnwrap(result).get()
    }

    private func assertHealed(_ words: String, line: UInt = #line) throws {
        pass(seconds: 80)
        XCTAssertTrue(problems.contains("was damaged") && problems.contains(words), problems, line: line)
        XCTAssertEqual(names(endingIn: "healing").count, 1, line: line)
        let found = try operate { chain, loop in
            let verification = Verification(chain, executor: loop) { _ in }
            try await verification.run()
            return verification
        }
        XCTAssertEqual(found.problems, [], line: line)
        XCTAssertNotEqual(found.healedProblems, [], line: line)
    }

    func testALostLinkThatWasReadBeforeIsHealed() throws {
        let name = links[2]
        bucket.lose(name)
        try assertHealed("\(name) is missing")
    }

    func testAChangedPartOfTheImageIsHealed() throws {
        let name = names(endingIn: "/0")[0]
        bucket.lose(name)
        _ = try operate { chain, _ in try await chain.store.create(name, [1, 2, 3]) }
        try assertHealed("\(name) is damaged")
    }

    func testAnEmptiedBucketIsHealed() throws {
        for name in names(endingIn: "") { bucket.lose(name) }
        try assertHealed("manifest is missing")
    }

    func testARoundOfTheProofCostsFewRequestsAndAWholeArchiveGetsNoImage() {
        pass(seconds: 300)
        let count = requests.count
        pass(seconds: 60)
        XCTAssertLessThan(requests.count - count, 80)
        XCTAssertEqual(names(endingIn: "manifest").count, 1)
        XCTAssertEqual(problems, "")
    }

    func testTheLeaderLeavesTheNextNameToAPromotionForHalfAMinute() throws {
        _ = try operate { chain, _ in try await chain.store.create(chain.names.pause(1), []) }
        write()
        pass(seconds: 2)
        let before = links
        write()
        pass(seconds: 25)
        XCTAssertEqual(links, before)
        pass(seconds: 6)
        XCTAssertNotEqual(links, before)
    }

    func testFrozenNodesFindTheirSealBeforeTheyServe() throws {
        for machine in machines { machine.loop.pause() }
        pass(seconds: 3)
        _ = try operate { chain, _ in try await chain.append(LogObject(chain.authenticEnd().next(.seal))) }
        bucket.latency = 200_000_000...200_000_000
        for machine in machines { machine.loop.resume() }
        for _ in 0..<100 {
            XCTAssertFalse(machines.contains { $0.node?.cluster.fence.mayServe == true })
            letTimePass(.milliseconds(50))
        }
        XCTAssertTrue(machines.allSatisfy { $0.node?.cluster.fence.isStopped == true })
    }

    func testAStoreThatIsDownDelaysThawedNodesForThreeSeconds() {
        refuses = { _ in true }
        for machine in machines { machine.loop.pause() }
        pass(seconds: 3)
        for machine in machines { machine.loop.resume() }
        for expected in [false, true] {
            pass(seconds: 2)
            XCTAssertTrue(machines.allSatisfy { $0.node?.cluster.fence.mayServe == expected })
        }
    }
}
