import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// Open calls are bounded by their memory, and what is beyond it is refused, not queued.
final class ManyCallsTests: XCTestCase {
    private let path = "/echo.Echo/Wait"

    private func call(_ number: Int, _ path: String, request: [UInt8] = []) -> [UInt8] {
        let stream = Int32(2 * number + 1)
        return RawPeer.frame(
            1, flags: RawPeer.endHeaders, stream: stream, RawPeer.headerBlock(RawPeer.requestFields(path)))
            + RawPeer.frame(0, flags: RawPeer.endStream, stream: stream, RawPeer.message(request))
    }

    /// For 200 calls, and 10 of each connection.
    private func smallRig() throws -> Rig {
        var limits = WireLimits()
        limits.openCallByteCountMax = 200 * WireLimits.callOverheadByteCount
        limits.reservedCallByteCount = 10 * WireLimits.callOverheadByteCount
        let rig = try Rig(server: limits)
        rig.echo()
        return rig
    }

    private func open(_ count: Int, _ rig: Rig, request: [UInt8] = []) -> RawPeer {
        let peer = rig.rawClient()
        peer.connection.write((0..<count).flatMap { call($0, path, request: request) })
        rig.world.run()
        return peer
    }

    func testAConnectionGetsHalfOfWhatIsFreeAndAlwaysItsReserve() throws {
        let rig = try smallRig()
        rig.server.unary(path) { _, _ in }
        var counts: [Int] = []
        let peers = (0..<6).map { _ in
            let before = rig.server.openCallCount
            defer { counts.append(rig.server.openCallCount - before) }
            return open(150, rig)
        }
        XCTAssertEqual(counts, [100, 50, 25, 13, 10, 10])
        let refusal = peers[0].fields(stream: 299)
        XCTAssertEqual(refusal["grpc-status"], "8")
        XCTAssertEqual(refusal["grpc-message"]?.contains("bytes for calls: "), true)
        XCTAssertEqual(try rig.unary()?.get(), [1, 2, 3])
        for peer in peers { peer.connection.close() }
        rig.world.run()
        XCTAssertEqual(rig.server.context.callByteCount, 0)
    }

    func testRequestsCountWhileTheirCallsAreOpen() throws {
        let rig = try smallRig()
        rig.server.unary(path) { _, _ in }
        _ = open(50, rig, request: bytes(4 * WireLimits.callOverheadByteCount))
        XCTAssertEqual(rig.server.openCallCount, 20)
    }

    func testWaitsLeaveRoomForOtherCallsOfTheirConnection() throws {
        let rig = try smallRig()
        rig.server.unary(path) { call, _ in if let status = call.obstacleToWaiting { call.fail(status) } }
        let peer = rig.rawClient()
        for number in 0..<150 {
            peer.connection.write(call(number, path))
            rig.world.run()
        }
        XCTAssertEqual(rig.server.openCallCount, 85)
        XCTAssertEqual(rig.request(peer, RawPeer.requestFields("/echo.Echo/Unary"), stream: 301)["grpc-status"], "0")
    }

    func testRefusalsThatNobodyReadsStopTheReading() throws {
        let rig = try smallRig()
        rig.server.unary(path) { _, _ in }
        let peer = rig.rawClient()
        peer.connection.isReadingPaused = true
        rig.world.socketByteCountMax = 0
        peer.connection.write((0..<30_000).flatMap { call($0, path) })
        rig.world.run()
        XCTAssertLessThan(rig.server.context.counters.excessCallCount, 15_000)
    }

    func testCancellationsThatCrossTheirAnswersAreNoFlood() throws {
        let rig = try Rig()
        var calls: [UnaryCall] = []
        rig.server.unary(path) { call, _ in calls.append(call) }
        let count = 10_000
        let peer = open(count, rig)
        XCTAssertEqual(calls.count, count)
        for call in calls { call.respond([1]) }
        rig.world.run()
        let resets = (0..<count).flatMap { RawPeer.frame(3, stream: Int32(2 * $0 + 1), [0, 0, 0, 8]) }
        peer.connection.write(resets)
        rig.world.run()
        XCTAssertEqual(peer.goaways.count, 0)
        peer.connection.write(resets)
        rig.world.run()
        XCTAssertEqual(peer.goaways.last?.error, .enhanceYourCalm, "one for each answer")
    }
}
