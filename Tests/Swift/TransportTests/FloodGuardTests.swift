import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// What official clients do by themselves is no flood, and a flood is none of what they do.
final class FloodGuardTests: XCTestCase {
    private let path = "/echo.Echo/Unary"
    private let callCount: Int32 = 4_500

    /// One call in one piece, with its end if the caller gives it up at once.
    private func call(_ stream: Int32, timeout: String? = nil, isGivenUp: Bool = false) -> [UInt8] {
        let fields = RawPeer.requestFields(path, timeout.map { [("grpc-timeout", $0)] } ?? [])
        return RawPeer.frame(1, flags: RawPeer.endHeaders, stream: stream, RawPeer.headerBlock(fields))
            + RawPeer.frame(0, flags: RawPeer.endStream, stream: stream, RawPeer.message([1]))
            + (isGivenUp ? reset(stream) : [])
    }

    private func reset(_ stream: Int32) -> [UInt8] { RawPeer.frame(3, stream: stream, [0, 0, 0, 8]) }

    /// gRFC A8: the estimators of Go, Java and C++ send one whenever data comes and none is under way.
    func testAPingAfterEachAnswerCostsNothing() throws {
        let rig = try Rig()
        rig.echo()
        let peer = rig.rawClient()
        for number in 0..<callCount {
            peer.connection.write(call(2 * number + 1))
            rig.world.run()
            peer.send(RawPeer.FrameType.ping, stream: 0, [UInt8](repeating: 2, count: 8))
        }
        rig.world.run()
        XCTAssertNil(peer.closeReason)
        XCTAssertEqual(peer.goaways.count, 0)
    }

    func testExpiredDeadlinesNeverEndTheConnection() throws {
        let rig = try Rig()
        rig.server.unary(path) { _, _ in }
        let peer = rig.rawClient()
        let callers: Int32 = 30
        for round in 0..<callCount / callers {
            let streams = (0..<callers).map { 2 * (round * callers + $0) + 1 }
            for stream in streams { peer.connection.write(call(stream, timeout: "1500u")) }
            rig.world.advance(1_500_000)
            for stream in streams { peer.connection.write(reset(stream)) }
        }
        rig.world.run()
        XCTAssertNil(peer.closeReason)
        XCTAssertEqual(peer.goaways.count, 0)
        XCTAssertEqual(rig.server.openCallCount, 0)
    }

    /// The node was busy: requests and the ends of their deadlines are read in one piece.
    func testDeadlinesThatExpireDuringAStallNeverEndTheConnection() throws {
        let rig = try Rig()
        rig.server.unary(path) { _, _ in }
        let peer = rig.rawClient()
        let perStall: Int32 = 200
        for stall in 0..<callCount / perStall {
            peer.connection.write(
                (0..<perStall).flatMap { call(2 * (stall * perStall + $0) + 1, timeout: "1500u", isGivenUp: true) })
            rig.world.advance(milliseconds: 10)
        }
        XCTAssertNil(peer.closeReason)
        XCTAssertEqual(peer.goaways.count, 0)
    }

    func testCallsThatAreGivenUpAfterAWhileNeverEndTheConnection() throws {
        let rig = try Rig()
        rig.server.unary(path) { _, _ in }
        let peer = rig.rawClient()
        for round in 0..<callCount / 500 {
            let streams = (0..<500).map { 2 * (round * 500 + $0) + 1 }
            for stream in streams { peer.connection.write(call(stream)) }
            rig.world.advance(milliseconds: 10)
            for stream in streams { peer.connection.write(reset(stream)) }
        }
        rig.world.run()
        XCTAssertNil(peer.closeReason)
    }

    func testServedCallsPayForThoseThatAreGivenUp() throws {
        let rig = try Rig()
        rig.echo()
        let peer = rig.rawClient()
        for number in 0..<callCount {
            peer.connection.write(call(4 * number + 1))
            rig.world.run()
            peer.connection.write(call(4 * number + 3, isGivenUp: true))
            rig.world.run()
        }
        XCTAssertNil(peer.closeReason)
    }

    /// CVE-2023-44487, by a caller who names a deadline for which it never waits.
    func testNamedDeadlinesExcuseNoFlood() throws {
        for (timeout, least) in [("1H", 4_000), ("1000m", 15_000)] {
            let rig = try Rig()
            rig.server.unary(path) { _, _ in }
            let peer = rig.rawClient()
            var count: Int32 = 0
            while peer.closeReason == nil, count < 20_000 {
                peer.connection.write(
                    (0..<100).flatMap { call(2 * (count + $0) + 1, timeout: timeout, isGivenUp: true) })
                rig.world.run()
                count += 100
            }
            XCTAssertEqual(peer.goaways.last?.error, .enhanceYourCalm, timeout)
            XCTAssertGreaterThan(count, Int32(least))
            XCTAssertEqual(rig.server.openCallCount, 0)
        }
    }

    func testAFloodThatSaysNoErrorIsOneAllTheSame() throws {
        let rig = try Rig()
        rig.server.unary(path) { _, _ in }
        let peer = rig.rawClient()
        var stream: Int32 = 1
        while peer.closeReason == nil, stream < 20_000 {
            peer.connection.write(call(stream) + RawPeer.frame(3, stream: stream, [0, 0, 0, 0]))
            rig.world.run()
            stream += 2
        }
        XCTAssertEqual(peer.goaways.last?.error, .enhanceYourCalm)
    }

    func testCostOfACallThatIsGivenUp() {
        var limits = WireLimits()
        limits.concurrentStreamCountMax = 1000
        limits.abandonedCallMicroseconds = 20
        limits.patienceMilliseconds = 10
        let cost = AbandonedCallCost(frameCost: .milliseconds(4), limits: limits)
        XCTAssertEqual(cost.cost(timeout: nil, lifetime: 0), .milliseconds(4))
        XCTAssertEqual(cost.cost(timeout: nil, lifetime: .milliseconds(10)), 20_000)
        XCTAssertEqual(cost.cost(timeout: .seconds(1), lifetime: 0), .milliseconds(1))
        XCTAssertEqual(cost.cost(timeout: .seconds(60), lifetime: 0), .milliseconds(4))
        XCTAssertEqual(cost.cost(timeout: .milliseconds(1), lifetime: 0), 20_000)
    }
}
