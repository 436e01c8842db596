import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// Each call has exactly the token that it was sent with, and none reaches a handler before it is authorized.
final class AuthorizationTests: XCTestCase {
    private let path = "/echo.Echo/Unary"

    func test_everyEncodingAndEverySplitGivesEachCallItsOwnToken() throws {
        let literal = { (value: String) in RawPeer.headerBlock([("authorization", value)]) }
        let long = String(repeating: "t", count: 140)
        let cases: [(field: [UInt8], tokens: [String])] = [
            (literal(long), [long]), (literal(long), [long]), ([], []),
            (literal("u" + long.dropFirst()), ["u" + long.dropFirst()]),
            // These have their name from the static table. The second is "a" in Huffman's code, and the third enters the table.
            ([0x0F, 8, 1, 0x62], ["b"]), ([0x1F, 8, 0x81, 0x1F], ["a"]), ([0x57, 1, 0x63], ["c"]),
            (literal("d") + literal("e"), ["d", "e"]), ([0xBE], ["c"]), (literal("é"), []), ([], []),
        ]
        var bytes: [UInt8] = []
        for (index, (field, _)) in cases.enumerated() {
            let stream = Int32(2 * index + 1)
            let block = RawPeer.headerBlock(RawPeer.requestFields(path)) + field + RawPeer.headerBlock([("k", "v")])
            let headers = RawPeer.frame(RawPeer.FrameType.headers, flags: RawPeer.endHeaders, stream: stream, block)
            // The message looks like a frame, and must stay as it is.
            bytes += headers + RawPeer.frame(0, flags: RawPeer.endStream, stream: stream, RawPeer.message(headers))
        }
        for size in [1, 2, 3, 10, bytes.count] + Array(stride(from: 101, to: 700, by: 7)) {
            let rig = try Rig()
            var callers: [Caller] = []
            rig.server.authorize = { _ in nil }
            rig.server.unary(path) { call, _ in callers.append(call.caller) }
            let peer = rig.rawClient()
            for start in stride(from: 0, to: bytes.count, by: size) {
                peer.connection.write(Array(bytes[start...].prefix(size)))
                rig.world.run()
            }
            XCTAssertEqual(callers.map { $0.metadata.texts("authorization") }, cases.map(\.tokens), "\(size)")
            XCTAssertEqual(callers.map { $0.authorization?.text }, cases.map(\.tokens.first), "\(size)")
            XCTAssertTrue(callers.allSatisfy { $0.metadata["k"] == "v" })
            if size == 1 || size == bytes.count {
                XCTAssertTrue(callers.first?.authorization === callers.dropFirst().first?.authorization)
            }
        }
    }

    func test_theFilterSparesTheSessionTheToken() {
        let frame = { (fields: [(String, String)]) in RawPeer.frame(1, flags: 4, stream: 1, RawPeer.headerBlock(fields))
        }
        var filter = AuthorizationFilter()
        let shortened = frame([("a", "1"), ("authorization", "2"), ("b", "3")]).withUnsafeBytes { filter.shorten($0) }
        XCTAssertEqual(shortened?.frame, frame([("a", "1"), ("b", "3")]))
    }

    func test_undecidedCallsWaitWithinLimits() throws {
        let rig = try Rig()
        var (decision, codes) = (nil as GRPCStatus?, [GRPCCode]())
        rig.server.authorizePatiently { _ in decision }
        rig.echo()
        func call(byteCount: Int = 1) {
            rig.channel.unary(path, [UInt8](repeating: 1, count: byteCount), timeout: .seconds(60)) { result in
                if case .failure(let status) = result { codes.append(status.code) } else { codes.append(.ok) }
            }
            rig.world.run()
        }
        for end in [GRPCCode.ok, .unauthenticated, .unavailable] {
            (decision, codes) = (GRPCStatus(.unavailable), [])
            call(byteCount: UndecidedCalls.undecidedRequestByteCountMax + 1)
            XCTAssertEqual(codes, [.unavailable])
            for _ in 0...UndecidedCalls.undecidedCallCountMax { call() }
            rig.world.advance(milliseconds: 100)
            XCTAssertEqual(codes, [.unavailable, .unavailable])
            (decision, codes) = (end == .ok ? nil : GRPCStatus(end), [])
            rig.world.advance(milliseconds: UndecidedCalls.undecidedMillisecondsMax)
            XCTAssertEqual(codes, Array(repeating: end, count: UndecidedCalls.undecidedCallCountMax))
        }
    }
}
