import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// What spares a connection repeated work changes nothing for its calls.
final class KnownHeadersTests: XCTestCase {
    private let path = "/echo.Echo/Unary"

    private func call(_ stream: Int32, _ more: [UInt8], isContinued: Bool = false) -> [UInt8] {
        let block = RawPeer.headerBlock(RawPeer.requestFields(path))
        let headers: [UInt8] =
            isContinued
            ? RawPeer.frame(1, stream: stream, block)
                + RawPeer.frame(9, flags: RawPeer.endHeaders, stream: stream, more)
            : RawPeer.frame(1, flags: RawPeer.endHeaders, stream: stream, block + more)
        return headers + RawPeer.frame(0, flags: RawPeer.endStream, stream: stream, RawPeer.message([]))
    }

    func test_equalBlocksFollowTheTableHoweverTheyAreSplit() throws {
        for seed in 0..<40 as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            let rig = try Rig()
            if seed % 2 == 0 { rig.server.authorize = { _ in nil } }
            var (expected, seen, sent, newest) = ([String?](), [String?](), [UInt8](), UInt8(0))
            rig.server.unary(path) { call, _ in seen.append(call.metadata["k"]) }
            let peer = rig.rawClient()
            for number in 0..<60 as Range<Int32> {
                let isNew = number == 0 || random.next() % 4 == 0
                if isNew { newest = 0x61 + UInt8(random.next() % 3) }
                // The field `k` enters the table, or is named as the table's newest entry.
                sent += call(
                    2 * number + 1, isNew ? [0x40, 1, 0x6B, 1, newest] : [0xBE], isContinued: random.next() % 5 == 0)
                expected.append(String(decoding: [newest], as: UTF8.self))
            }
            // nghttp2 takes a CONTINUATION that arrives byte by byte for a flood.
            (rig.world.chunkByteCountMax, rig.world.chunkRandom) = (9 + 40 * Int(seed), random)
            peer.connection.write(sent)
            rig.world.run()
            XCTAssertEqual(seen, expected, "seed \(seed)")
        }
    }

    func test_aConnectionRemembersFewAndSmallBlocks() throws {
        let rig = try Rig()
        rig.echo()
        let peer = rig.rawClient()
        let decoder = try XCTUnwrap(rig.server.openConnections.first?.handler as? ServerConnection).decoder
        var stream: Int32 = -1
        func count(after name: String, _ value: String) -> Int {
            stream += 2
            XCTAssertEqual(
                rig.request(peer, RawPeer.requestFields(path, [(name, value)]), stream: stream)["grpc-status"], "0")
            return decoder.known.count
        }
        XCTAssertEqual(count(after: "k", String(repeating: "v", count: KnownHeaders.knownBlockByteCountMax)), 0)
        XCTAssertEqual(count(after: "content-length", "8"), 0)
        XCTAssertEqual(["a", "b", "a"].map { count(after: "k", $0) }, [1, 2, 2])
        XCTAssertEqual((0..<40).map { count(after: "k", "\($0)") }.max(), KnownHeaders.knownBlockCountMax)
    }

    func test_aRepeatedBlockIsAuthorizedAndRoutedAnew() throws {
        let rig = try Rig()
        rig.echo()
        let (peer, fields) = (rig.rawClient(), RawPeer.requestFields(path))
        XCTAssertEqual(rig.request(peer, fields, stream: 1)["grpc-status"], "0")
        rig.server.unary(path) { call, _ in call.fail(GRPCStatus(.notFound)) }
        XCTAssertEqual(rig.request(peer, fields, stream: 3)["grpc-status"], "5")
        rig.server.authorize = { _ in GRPCStatus(.permissionDenied) }
        XCTAssertEqual(rig.request(peer, fields, stream: 5)["grpc-status"], "7")
    }

    func test_aDistantDeadlineEndsItsCallOnTime() throws {
        let rig = try Rig()
        rig.server.unary(path) { _, _ in }
        let peer = rig.rawClient()
        for (stream, milliseconds) in [(1, 1_001), (3, 2_500), (5, 2_500)] as [(Int32, UInt64)] {
            _ = rig.request(peer, RawPeer.requestFields(path, [("grpc-timeout", "\(milliseconds)m")]), stream: stream)
            rig.world.advance(milliseconds: milliseconds - 1)
            XCTAssertNil(peer.fields(stream: stream)["grpc-status"])
            rig.world.advance(milliseconds: 1)
            XCTAssertEqual(peer.fields(stream: stream)["grpc-status"], "4")
        }
    }

    func test_onlyAPingForBandwidthWaitsAndOnlyWhileLittleIsSent() throws {
        let rig = try Rig()
        rig.server.unary(path) { call, _ in call.respond(bytes(BandwidthPing.sampleByteCount)) }
        let peer = rig.rawClient()
        let (ofGo, other): ([UInt8], [UInt8]) = ([2, 4, 16, 16, 9, 14, 7, 7], [1, 2, 3, 4, 5, 6, 7, 8])
        for payload in [ofGo, other] { peer.send(6, stream: 0, payload) }
        rig.world.run()
        XCTAssertEqual(peer.frames(6).map(\.payload), [other])
        rig.world.advance(milliseconds: ServerConnection.sweepMilliseconds)
        XCTAssertEqual(peer.frames(6).map(\.payload), [other, ofGo])
        peer.send(6, stream: 0, ofGo)
        _ = rig.request(peer, RawPeer.requestFields(path))
        XCTAssertEqual(peer.frames(6).map(\.flags), [1, 1, 1])
    }
}
