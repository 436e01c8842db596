import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// Many large requests and answers at once take little memory, and all of them are served.
final class LargeCallsTests: XCTestCase {
    private let large = [UInt8](repeating: 1, count: 250_000)
    private var open: [UnaryCall] = []
    private var turns: [UInt64] = []
    private var forbidsRepetition = false

    /// It has room for four large messages each way.
    private func rig(outboundByteCountMax: Int = WireLimits().outboundByteCountMax) throws -> Rig {
        var limits = WireLimits()
        limits.outboundByteCountMax = outboundByteCountMax
        (limits.largeRequestByteCountMax, limits.unreadAnswerByteCountMax) = (1_000_000, 900_000)
        (limits.bulkByteCountPerTurnMax, limits.connectionWindowByteCount) = (300_000, 1 << 20)
        let rig = try Rig(server: limits)
        rig.echo()
        for path in ["/s/Start", "/s/Report"] { rig.server.unary(path) { [self] call, _ in open.append(call) } }
        rig.server.unary("/s/Read") { [self] call, _ in
            if forbidsRepetition { call.forbidRepetition() }
            if call.postpones(answerByteCount: large.count) { return }
            turns.append(call.context.turnNumber)
            call.respond(large)
        }
        rig.server.setPolicies { path in
            var policy = RoutePolicy()
            (policy.isRepeatable, policy.need.role) = (path == "/s/Read", path == "/s/Report" ? .worker : .operator_)
            return policy
        }
        return rig
    }

    private func answerAll(_ rig: Rig) -> Int {
        var count = 0
        while let call = open.popLast() {
            call.respond([])
            count += 1
            rig.world.run()
        }
        return count
    }

    func test_largeRequestsWaitAtTheirSenderAndHoldUpNeitherSmallOnesNorWorkers() throws {
        let rig = try rig()
        for _ in 0..<50 { rig.channel.unary("/s/Start", large, timeout: nil) { XCTAssertEqual($0, .success([])) } }
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
        XCTAssertEqual(open.count, 4)
        XCTAssertEqual(rig.server.context.inboundByteCount, 46 * LargeMessageQueue.smallRequestByteCountMax)
        _ = rig.unary("/s/Report", large)
        XCTAssertEqual(open.last?.path, "/s/Report")
        // Calls that wait for long make room.
        rig.world.advance(milliseconds: LargeMessageQueue.reservationMillisecondsMax)
        XCTAssertEqual(open.count, 9)
        XCTAssertEqual(answerAll(rig), 51)
        XCTAssertEqual(rig.server.context.clientRequests.grantedByteCount, 0)
    }

    func test_requestsThatInflateToMuchWaitCompressed() throws {
        let rig = try rig()
        let packed = try XCTUnwrap(large.withUnsafeBytes { MessageDeflater(byteCountPerTurnMax: 0).deflate($0) })
        let (peer, fields) = (rig.rawClient(), RawPeer.requestFields("/s/Start", [("grpc-encoding", "gzip")]))
        for number in 0..<10 as Range<Int32> {
            _ = rig.request(peer, fields, RawPeer.message(packed, flag: 1), stream: 2 * number + 1)
        }
        XCTAssertEqual(open.count, 4)
        peer.sendReset(.cancel, stream: 9)
        rig.world.run()
        XCTAssertEqual(answerAll(rig), 9)
    }

    func test_largeBodiesOfHTTPWaitToo() throws {
        let rig = try rig()
        var exchanges: [HTTPExchange] = []
        rig.server.serveHTTP = { exchange in exchange.readBody { _ in exchanges.append(exchange) } }
        for _ in 0..<3 {
            let (client, accepted) = rig.world.pair(to: rig.address)
            rig.server.accept(accepted)
            client.write(Array("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: \(large.count)\r\n\r\n".utf8) + large)
        }
        for count in 1...3 {
            rig.world.run()
            XCTAssertEqual(exchanges.count, count)
            exchanges.last?.refuse(.noRoom)
        }
    }

    func test_aBodyOfHTTPKeepsOnlyTheRoomThatItNeeds() throws {
        let rig = try rig()
        var exchanges: [HTTPExchange] = []
        rig.server.serveHTTP = { exchange in exchange.readBody { _ in exchanges.append(exchange) } }
        for _ in 0..<3 {
            let (client, accepted) = rig.world.pair(to: rig.address)
            rig.server.accept(accepted)
            client.write(Array("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 200000\r\n\r\n".utf8) + large[..<200_000])
        }
        rig.world.run()
        XCTAssertEqual(exchanges.count, 2)
    }

    func test_aReadThatMustNotBeRepeatedRunsOnce() throws {
        let rig = try rig()
        forbidsRepetition = true
        for _ in 0..<10 { rig.channel.unary("/s/Read", [], timeout: nil) { _ in } }
        rig.world.run()
        XCTAssertEqual(turns.count, 10)
        XCTAssertEqual(rig.server.context.counters.postponedReadCount, 0)
    }

    func test_aSenderThatStopsDelaysAnotherConnectionOnlyOnce() throws {
        let rig = try rig()
        let peer = rig.rawClient()
        for number in 0..<100 as Range<Int32> {
            peer.sendHeaders(RawPeer.requestFields("/s/Start"), stream: 2 * number + 1)
            peer.sendData([0, 0, 4, 0, 0], stream: 2 * number + 1)
        }
        _ = rig.unary("/s/Start", large)
        XCTAssertEqual(open.count, 0)
        rig.world.advance(milliseconds: LargeMessageQueue.reservationMillisecondsMax)
        XCTAssertEqual(answerAll(rig), 1)
        peer.connection.close()
        rig.world.run()
        XCTAssertEqual(rig.server.context.clientRequests.grantedByteCount, 0)
    }

    func test_readsWaitWithoutTheirAnswersUntilTheClientCatchesUp() throws {
        let rig = try rig()
        let (peer, streams) = (rig.rawClient(), stride(from: Int32(1), to: 40, by: 2))
        for stream in streams { _ = rig.request(peer, RawPeer.requestFields("/s/Read"), stream: stream) }
        XCTAssertEqual(turns.count, 4)
        XCTAssertEqual(rig.unary("/s/Read"), .success(large))
        peer.sendReset(.cancel, stream: 39)
        peer.send(RawPeer.FrameType.settings, stream: 0, [0, 4, 0x7F, 0, 0, 0])
        peer.send(RawPeer.FrameType.windowUpdate, stream: 0, [0x7F, 0, 0, 0])
        rig.world.run()
        XCTAssertEqual(streams.filter { peer.fields(stream: $0)["grpc-status"] == "0" }.count, 19)
        XCTAssertEqual(rig.server.openCallCount, 0)
        XCTAssertEqual(rig.server.context.repeatedReads.grantedByteCount, 0)
    }

    func test_theReadsOfManyConnectionsLeaveHalfOfTheOutputToOtherCalls() throws {
        let rig = try rig(outboundByteCountMax: 4_000_000)
        let peers = (0..<40).map { _ in rig.rawClient() }
        for peer in peers { _ = rig.request(peer, RawPeer.requestFields("/s/Read"), stream: 1) }
        XCTAssertLessThan(rig.server.context.outboundByteCount, 3_000_000)
        XCTAssertEqual(rig.unary("/echo.Echo/Unary", large), .success(large))
        for peer in peers {
            peer.send(RawPeer.FrameType.settings, stream: 0, [0, 4, 0x7F, 0, 0, 0])
            peer.send(RawPeer.FrameType.windowUpdate, stream: 0, [0x7F, 0, 0, 0])
        }
        rig.world.run()
        rig.world.advance(milliseconds: 100)
        XCTAssertEqual(peers.count { $0.fields(stream: 1)["grpc-status"] == "0" }, 40)
    }

    func test_slowReadersDelayTheReadsOfOthersOnlyOnce() throws {
        let rig = try rig(outboundByteCountMax: 4_000_000)
        let peers = (0..<12).map { _ in rig.rawClient() }
        for peer in peers { _ = rig.request(peer, RawPeer.requestFields("/s/Read"), stream: 1) }
        var count = 0
        rig.channel.unary("/s/Read", [], timeout: nil) { if case .success = $0 { count += 1 } }
        for _ in 0..<5 {
            XCTAssertEqual(count, 0)
            for peer in peers {
                for stream: Int32 in [0, 1] { peer.send(RawPeer.FrameType.windowUpdate, stream: stream, [0, 0, 0, 1]) }
            }
            rig.world.advance(milliseconds: WireLimits().stalledOutputMilliseconds / 5 + 5)
        }
        XCTAssertEqual(count, 1)
        XCTAssertTrue(rig.unary("/s/Read") == .success(large))
        XCTAssertEqual(rig.server.context.counters.stalledConnectionCount, 0)
    }

    func test_aTurnAnswersOnlyAFewLargeReads() throws {
        let rig = try rig()
        var count = 0
        for _ in 0..<40 { rig.channel.unary("/s/Read", [], timeout: nil) { if case .success = $0 { count += 1 } } }
        rig.world.run()
        XCTAssertEqual(count, 40)
        XCTAssertLessThanOrEqual(Dictionary(grouping: turns) { $0 }.values.map(\.count).max() ?? 0, 4)
    }

    func test_aClientThatTakesNoDataIsRefusedUntilItDoes() throws {
        let rig = try rig()
        let peer = rig.rawClient()
        peer.send(RawPeer.FrameType.settings, stream: 0, [0, 4, 0, 0, 0, 0])
        let (fields, request) = (RawPeer.requestFields("/echo.Echo/Unary"), RawPeer.message(Array(large[..<16_000])))
        for stream in stride(from: Int32(1), to: 240, by: 2) { _ = rig.request(peer, fields, request, stream: stream) }
        XCTAssertEqual(peer.fields(stream: 239)["grpc-status"], "8")
        XCTAssertLessThan(rig.server.context.outboundByteCount, 1_800_000)
        peer.send(RawPeer.FrameType.settings, stream: 0, [0, 4, 0x7F, 0, 0, 0])
        peer.send(RawPeer.FrameType.windowUpdate, stream: 0, [0x7F, 0, 0, 0])
        rig.world.run()
        XCTAssertEqual(rig.request(peer, fields, stream: 241)["grpc-status"], "0")
    }
}
