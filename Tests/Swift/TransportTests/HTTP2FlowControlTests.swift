import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// Flow control of a connection, in both directions.
final class HTTP2FlowControlTests: XCTestCase {
    private let path = "/echo.Echo/Unary"
    private let streamPath = "/s/Stream"

    // MARK: Flow control towards us

    func testPausedHandlerHoldsTheCallerBack() throws {
        var limits = WireLimits()
        limits.streamWindowByteCount = 65_536
        let rig = try Rig(server: limits)
        var stream: ServerStream?
        var taken = 0
        rig.server.streaming(streamPath) { given in
            stream = given
            given.isReadingPaused = true
            given.onMessage = { taken += $0.count }
            given.onHalfClose = { given.finish() }
        }
        rig.echo()
        let call = rig.channel.stream(streamPath)
        var status: GRPCStatus?
        call.onEnd = { ended, _ in status = ended }
        var writableCount = 0
        call.onWritable = { writableCount += 1 }
        var sent = 0
        for _ in 0..<100 {
            sent += 10_000
            if !call.send([UInt8](repeating: 1, count: 10_000)) { break }
        }
        XCTAssertEqual(sent, 270_000, "the watermark is 256 KiB")
        call.halfClose()
        rig.world.run()
        XCTAssertEqual(taken, 0)
        XCTAssertEqual(rig.server.context.inboundByteCount, 65_536, "what the window allows and no more")
        XCTAssertEqual(writableCount, 0)
        // Another call on the same connection is not held back.
        XCTAssertEqual(rig.unary(path, [1]), .success([1]))
        XCTAssertNil(status)
        stream?.isReadingPaused = false
        rig.world.run()
        XCTAssertEqual(taken, sent)
        XCTAssertEqual(writableCount, 1)
        XCTAssertEqual(status, .ok)
        XCTAssertEqual(rig.server.context.inboundByteCount, 0)
    }

    func testHandlerThatPausesAfterEachMessage() throws {
        for seed in 1...20 as ClosedRange<UInt64> {
            var limits = WireLimits()
            limits.streamWindowByteCount = 65_536
            limits.connectionWindowByteCount = 65_536
            let rig = try Rig(server: limits)
            rig.world.chunkByteCountMax = 3000
            rig.world.chunkRandom = SeededRandom(seed: seed)
            var sizes: [Int] = []
            rig.server.streaming(streamPath) { stream in
                stream.onMessage = { message in
                    sizes.append(message.count)
                    stream.isReadingPaused = true
                    rig.world.later(1) { stream.isReadingPaused = false }
                }
                stream.onHalfClose = { stream.finish() }
            }
            var random = SeededRandom(seed: seed)
            let calls = (0..<4).map { _ in rig.channel.stream(streamPath) }
            var sent: [Int] = []
            var endCount = 0
            for call in calls {
                call.onEnd = { status, _ in
                    XCTAssertEqual(status, .ok)
                    endCount += 1
                }
                for _ in 0..<50 {
                    sent.append(Int.random(in: 0...9000, using: &random))
                    call.send([UInt8](repeating: 7, count: sent[sent.count - 1]))
                }
                call.halfClose()
            }
            rig.world.advance(milliseconds: 1)
            XCTAssertEqual(endCount, 4, "seed \(seed)")
            XCTAssertEqual(sizes.sorted(), sent.sorted(), "seed \(seed)")
            XCTAssertEqual(rig.server.context.inboundByteCount, 0, "seed \(seed)")
        }
    }

    func testManyPausedStreamsHoldTheConnectionBack() throws {
        var limits = WireLimits()
        limits.streamWindowByteCount = 65_536
        limits.connectionWindowByteCount = 131_072
        let rig = try Rig(server: limits)
        var streams: [ServerStream] = []
        var taken = 0
        rig.server.streaming(streamPath) { stream in
            streams.append(stream)
            stream.isReadingPaused = true
            stream.onMessage = { taken += $0.count }
        }
        for _ in 0..<10 {
            let call = rig.channel.stream(streamPath)
            call.send([UInt8](repeating: 1, count: 100_000))
        }
        rig.world.run()
        // The window, and as much again that is held at the connection's cost.
        XCTAssertEqual(rig.server.context.inboundByteCount, 2 * 131_072)
        for stream in streams { stream.isReadingPaused = false }
        rig.world.run()
        XCTAssertEqual(taken, 1_000_000)
        XCTAssertEqual(rig.server.context.inboundByteCount, 0)
    }

    func testUnfinishedMessagesAreBounded() throws {
        var limits = WireLimits()
        limits.inboundByteCountPerConnectionMax = 300_000
        let rig = try Rig(server: limits)
        rig.echo()
        let peer = rig.rawClient()
        for number in 0..<4 {
            let stream = Int32(1 + 2 * number)
            peer.sendHeaders(RawPeer.requestFields(path), stream: stream)
            let message = RawPeer.message([UInt8](repeating: 1, count: 110_000))
            for start in stride(from: 0, to: 100_000, by: 10_000) {
                peer.sendData(Array(message[start..<start + 10_000]), stream: stream)
                rig.world.run()
            }
        }
        XCTAssertEqual((0..<4).map { peer.fields(stream: Int32(1 + 2 * $0))["grpc-status"] }, [nil, nil, nil, "8"])
        XCTAssertEqual(rig.server.context.inboundByteCount, 300_000)
        XCTAssertNil(peer.closeReason)
    }

    // MARK: Flow control towards the peer

    func testAnswerWaitsForTheWindow() throws {
        let rig = try Rig()
        var stream: ServerStream?
        var writableCount = 0
        rig.server.streaming(streamPath) { given in
            stream = given
            given.onMessage = { _ in }
            given.onWritable = { writableCount += 1 }
        }
        let peer = rig.rawClient()
        peer.sendHeaders(RawPeer.requestFields(streamPath), stream: 1)
        rig.world.run()
        var isWelcome = true
        var sent = 0
        while isWelcome {
            isWelcome = stream?.send([UInt8](repeating: 2, count: 50_000)) ?? false
            sent += 50_005
        }
        rig.world.run()
        XCTAssertEqual(sent, 300_030)
        XCTAssertEqual(peer.data(stream: 1).count, 65_535)
        XCTAssertEqual(writableCount, 0)
        for _ in 0..<4 {
            for id in [0, 1] as [Int32] { peer.send(8, stream: id, [0, 0, 0xC3, 0x50]) }
            rig.world.run()
        }
        XCTAssertEqual(peer.data(stream: 1).count, 65_535 + 200_000)
        XCTAssertEqual(writableCount, 1)
    }

    func testHandlerThatDoesNotStopWritingFails() throws {
        var limits = WireLimits()
        limits.streamOutputByteCountMax = 1 << 20
        let rig = try Rig(server: limits)
        var isCancelled = false
        rig.server.streaming(streamPath) { stream in
            stream.onMessage = { _ in }
            stream.onCancel = { isCancelled = true }
            for _ in 0..<100 { stream.send([UInt8](repeating: 2, count: 50_000)) }
        }
        let peer = rig.rawClient()
        peer.sendHeaders(RawPeer.requestFields(streamPath), stream: 1)
        rig.world.run()
        XCTAssertEqual(peer.fields(stream: 1)["grpc-status"], "8")
        XCTAssertEqual(rig.server.openCallCount, 0)
        XCTAssertFalse(isCancelled, "it was the handler's own doing")
    }

    /// Many calls that are each within their own bound.
    func testOutputThatWaitsIsBoundedPerConnectionAndInAll() throws {
        for isPerConnection in [true, false] {
            var limits = WireLimits()
            limits.outboundByteCountPerConnectionMax = isPerConnection ? 1 << 20 : 64 << 20
            // One connection may hold as much as it leaves free: the half.
            limits.outboundByteCountMax = isPerConnection ? 64 << 20 : 2 << 20
            let rig = try Rig(server: limits)
            rig.server.unary(path) { call, _ in call.respond([UInt8](repeating: 1, count: 100_000)) }
            let peer = rig.rawClient()
            // No credit for the answers, but for what is left of the first 64 KiB.
            for stream in stride(from: Int32(1), to: 41, by: 2) {
                peer.sendHeaders(RawPeer.requestFields(path), stream: stream)
                peer.sendData(RawPeer.message([]), stream: stream, isEnd: true)
            }
            rig.world.run()
            let failed = stride(from: Int32(1), to: 41, by: 2).filter { peer.fields(stream: $0)["grpc-status"] == "8" }
            XCTAssertEqual(failed.count, 9, "ten answers fit, and what the windows took makes room for one more")
            XCTAssertEqual(rig.server.context.counters.unreadOutputCount, UInt64(failed.count))
            XCTAssertLessThanOrEqual(rig.server.context.outboundByteCount, 1 << 20)
            peer.connection.close()
            rig.world.run()
            XCTAssertEqual(rig.server.context.outboundByteCount, 0)
        }
    }

    func testPeerThatDoesNotReadIsNotReadFrom() throws {
        var limits = WireLimits()
        limits.outputHighWatermarkByteCount = 100_000
        let rig = try Rig(server: limits)
        var calls = 0
        rig.server.unary(path) { call, _ in
            calls += 1
            call.respond([UInt8](repeating: 3, count: 1000))
        }
        rig.world.socketByteCountMax = 10_000
        let peer = rig.rawClient()
        for id in [0] as [Int32] { peer.send(8, stream: id, [0x7F, 0, 0, 0]) }
        peer.connection.isReadingPaused = true
        var stream: Int32 = 1
        for _ in 0..<50 {
            for _ in 0..<20 {
                peer.sendHeaders(RawPeer.requestFields(path), stream: stream)
                peer.sendData(RawPeer.message([]), stream: stream, isEnd: true)
                stream += 2
            }
            rig.world.run()
        }
        XCTAssertLessThan(calls, 200)
        XCTAssertGreaterThan(calls, 90)
        peer.connection.isReadingPaused = false
        rig.world.run()
        XCTAssertEqual(calls, 1000)
        XCTAssertEqual(rig.server.openCallCount, 0)
        XCTAssertEqual(peer.fields(stream: stream - 2)["grpc-status"], "0")
    }

    func testLongAnswerThroughASmallWatermark() throws {
        var limits = WireLimits()
        limits.outputHighWatermarkByteCount = 20_000
        let rig = try Rig(server: limits)
        rig.server.unary(path) { call, _ in call.respond(bytes(1_000_000)) }
        for socket in [Int.max, 5_000, 0] {
            rig.world.socketByteCountMax = socket
            guard case .success(let answer) = rig.unary() else { return XCTFail("socket of \(socket) bytes") }
            XCTAssertTrue(answer == bytes(1_000_000))
        }
    }
}
