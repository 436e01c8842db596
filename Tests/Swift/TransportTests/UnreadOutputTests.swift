import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// Callers who ask for much and read nothing.
final class UnreadOutputTests: XCTestCase {
    private let path = "/s/Large"

    private func rig() throws -> Rig {
        var limits = WireLimits()
        limits.outputHighWatermarkByteCount = 100_000
        limits.streamOutputByteCountMax = 1 << 20
        limits.outboundByteCountPerConnectionMax = 4 << 20
        limits.outboundByteCountMax = 8 << 20
        let rig = try Rig(server: limits)
        rig.echo()
        rig.server.unary(path) { call, _ in call.respond([UInt8](repeating: 3, count: 100_000)) }
        rig.world.socketByteCountMax = 10_000
        return rig
    }

    /// One with windows as wide as they can be, that does not read.
    private func greedyPeer(_ rig: Rig, requestCount: Int32 = 20) -> RawPeer {
        let peer = rig.rawClient()
        peer.send(RawPeer.FrameType.settings, stream: 0, [0, 4, 0x7F, 0xFF, 0xFF, 0xFF])
        peer.send(RawPeer.FrameType.windowUpdate, stream: 0, [0x7F, 0, 0, 0])
        rig.world.run()
        peer.connection.isReadingPaused = true
        for number in 0..<requestCount {
            peer.sendHeaders(RawPeer.requestFields(path), stream: 2 * number + 1)
            peer.sendData(RawPeer.message([]), stream: 2 * number + 1, isEnd: true)
        }
        rig.world.run()
        return peer
    }

    func testNoConnectionIsWrittenToBeyondItsWatermark() throws {
        let rig = try rig()
        let peer = greedyPeer(rig)
        let buffered = try XCTUnwrap(rig.server.openConnections.first).bufferedByteCount
        XCTAssertGreaterThan(buffered, 90_000)
        XCTAssertLessThan(buffered, 100_000 + (16 << 10) + 9, "the watermark and one frame")
        peer.connection.isReadingPaused = false
        rig.world.run()
        XCTAssertEqual(peer.frames(0).reduce(0) { $0 + $1.payload.count }, 20 * 100_005)
        XCTAssertEqual(rig.server.context.unsentByteCount, 0)
        XCTAssertEqual(rig.server.context.outboundByteCount, 0)
    }

    func testManyWhoReadNothingLeaveRoomForOthersAndAreCut() throws {
        let rig = try rig()
        let greedy = (0..<60).map { _ in greedyPeer(rig) }
        let context = rig.server.context
        XCTAssertLessThanOrEqual(context.outboundByteCount + context.unsentByteCount, 8 << 20)
        XCTAssertGreaterThan(context.counters.unreadOutputCount, 0)
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
        rig.world.advance(milliseconds: 1_000)
        // This one has only been slow.
        greedy[0].connection.isReadingPaused = false
        rig.world.run()
        rig.world.advance(milliseconds: 1_001)
        XCTAssertNil(greedy[0].closeReason)
        XCTAssertGreaterThan(context.counters.stalledConnectionCount, 30)
        XCTAssertLessThan(context.outboundByteCount + context.unsentByteCount, 4 << 20)
        XCTAssertEqual(rig.unary(path).map { (try? $0.get())?.count }, 100_000)
    }

    /// The system would go on sending to it, and nobody would count that.
    func testWhatAPeerThatHasEndedDidNotReadIsDropped() throws {
        let rig = try rig()
        let peer = greedyPeer(rig, requestCount: 1)
        let connection = try XCTUnwrap(rig.server.openConnections.first)
        XCTAssertGreaterThan(connection.bufferedByteCount, 0)
        peer.connection.close()
        rig.world.run()
        XCTAssertEqual(connection.bufferedByteCount, 0)
        XCTAssertEqual(rig.server.context.unsentByteCount, 0)
    }
}
