import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// A connection ends, and both sides know which calls the server has seen.
final class LostConnectionTests: XCTestCase {
    private let path = "/echo.Echo/Unary"

    private func answer(_ peer: RawPeer, stream: Int32) {
        peer.sendHeaders([(":status", "200"), ("content-type", "application/grpc")], stream: stream)
        peer.sendData(RawPeer.message([5]), stream: stream)
        peer.sendHeaders([("grpc-status", "0")], stream: stream, isEnd: true)
    }

    /// A channel to a server by hand, with one answered call, 3 s ago.
    private func idleRig() throws -> (Rig, RawServer) {
        let rig = try Rig()
        let server = try RawServer(rig)
        rig.channel.unary(path, [], timeout: nil) { _ in }
        rig.world.run()
        answer(server.peer, stream: 1)
        rig.world.advance(.seconds(3))
        return (rig, server)
    }

    /// RFC 9113 §6.8: a caller repeats what is beyond the last stream. ACKs overtake requests, so that one may come directly
    /// after the answer to our PING, in the same piece.
    func testTheLastStreamIsTheLastThatIsServed() throws {
        let rig = try Rig()
        rig.echo()
        var held: UnaryCall?
        rig.server.unary("/s/Hold") { call, _ in held = call }
        let peer = rig.rawClient()
        _ = rig.request(peer, RawPeer.requestFields("/s/Hold"), stream: 1)
        rig.server.drain(grace: .seconds(10)) {}
        rig.world.run()
        let ping = try XCTUnwrap(peer.frames(RawPeer.FrameType.ping).first)
        peer.connection.write(
            RawPeer.frame(6, flags: 1, stream: 0, ping.payload)
                + RawPeer.frame(1, flags: 4, stream: 3, RawPeer.headerBlock(RawPeer.requestFields(path)))
                + RawPeer.frame(0, flags: 1, stream: 3, RawPeer.message([7])))
        rig.world.run()
        XCTAssertEqual(peer.goaways.map(\.lastStreamID), [.max, 3])
        XCTAssertEqual(peer.fields(stream: 3)["grpc-status"], "0")
        held?.respond([])
        rig.world.run()
        XCTAssertEqual(peer.closeReason, .endOfStream)
    }

    func testAnIdleConnectionIsAskedForASignOfLifeBeforeACall() throws {
        let (rig, server) = try idleRig()
        var result: Result<[UInt8], GRPCStatus>?
        rig.channel.unary(path, [], timeout: nil) { result = $0 }
        rig.world.run()
        XCTAssertEqual(server.peer.data(stream: 3), [])
        let ping = try XCTUnwrap(server.peer.frames(RawPeer.FrameType.ping).first)
        server.peer.send(RawPeer.FrameType.ping, flags: 1, stream: 0, ping.payload)
        rig.world.run()
        answer(server.peer, stream: 3)
        rig.world.run()
        XCTAssertEqual(result, .success([5]))
        XCTAssertEqual(server.peers.count, 1)
    }

    func testAnIdleConnectionThatHasDiedCostsNoCall() throws {
        let (rig, server) = try idleRig()
        var result: Result<[UInt8], GRPCStatus>?
        let call = rig.channel.unary(path, [], timeout: nil) { result = $0 }
        rig.world.advance(milliseconds: 1_999)
        XCTAssertEqual(server.peers.count, 1)
        XCTAssertFalse(call.wasSent)
        rig.world.advance(milliseconds: 2)
        XCTAssertEqual(server.peers.count, 2)
        answer(server.peer, stream: 1)
        rig.world.run()
        XCTAssertEqual(result, .success([5]))
    }

    /// gRFC A6.
    func testACallThatNeverLeftIsBegunAnew() throws {
        var limits = WireLimits()
        limits.outputHighWatermarkByteCount = 1_000
        let rig = try Rig(client: limits)
        rig.echo()
        rig.server.streaming("/s/Hold") { $0.onMessage = { _ in } }
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
        rig.world.advance(.seconds(1))
        let connection = try XCTUnwrap(rig.server.openConnections.first as? TestConnection)
        connection.isReadingPaused = true
        rig.world.socketByteCountMax = 0
        let stream = rig.channel.stream("/s/Hold")
        stream.send([UInt8](repeating: 1, count: 10_000))
        rig.world.run()
        var result: Result<[UInt8], GRPCStatus>?
        let call = rig.channel.unary(path, [9], timeout: nil) { result = $0 }
        rig.world.run()
        XCTAssertTrue(stream.wasSent)
        XCTAssertFalse(call.wasSent)
        rig.world.advance(.seconds(45))
        XCTAssertEqual(result, .success([9]))
        XCTAssertEqual(rig.world.connectCount, 2)
    }
}
