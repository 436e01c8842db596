import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// What a server does when it has as many connections as it may have.
final class ConnectionRoomTests: XCTestCase {
    private let path = "/echo.Echo/Unary"

    private func rig(connectionCountMax: Int) throws -> Rig {
        var limits = WireLimits()
        limits.connectionCountMax = connectionCountMax
        return try Rig(server: limits)
    }

    func testANewConnectionTakesThePlaceOfOneWithoutCalls() throws {
        let rig = try rig(connectionCountMax: 3)
        rig.server.unary(path) { _, _ in }
        let peers = (0..<3).map { _ in rig.rawClient() }
        for peer in [peers[0], peers[2]] { _ = rig.request(peer, RawPeer.requestFields(path), stream: 1) }
        let next = rig.rawClient()
        XCTAssertNil(next.closeReason)
        XCTAssertEqual(peers.map { $0.closeReason == nil }, [true, false, true], "calls go on")
        XCTAssertEqual(peers[1].goaways.last?.error, .noError)
        XCTAssertEqual(rig.server.connectionCount, 3)
        XCTAssertEqual(rig.server.context.counters.evictedConnectionCount, 1)
    }

    func testItIsRefusedWhenAllHaveCalls() throws {
        let rig = try rig(connectionCountMax: 2)
        rig.server.unary(path) { _, _ in }
        let peers = (0..<2).map { _ in rig.rawClient() }
        for peer in peers { _ = rig.request(peer, RawPeer.requestFields(path), stream: 1) }
        XCTAssertNotNil(rig.rawClient().closeReason)
        XCTAssertTrue(peers.allSatisfy { $0.closeReason == nil })
        XCTAssertEqual(rig.server.context.counters.refusedConnectionCount, 1)
    }
}
