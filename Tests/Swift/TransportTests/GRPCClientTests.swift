import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// The channel: against our server, and against one that writes its frames by hand.
final class GRPCClientTests: XCTestCase {
    let path = "/echo.Echo/Unary"
    typealias Outcome = Result<[UInt8], GRPCStatus>

    func failure(_ result: Result<[UInt8], GRPCStatus>?) -> GRPCStatus? {
        if case .failure(let status) = result { status } else { nil }
    }

    // MARK: The request as it goes out

    func testRequestHeaders() throws {
        let rig = try Rig()
        let server = try RawServer(rig)
        var metadata = Metadata(["key": "value"])
        metadata.add("raw-bin", bytes: [0, 255, 1])
        rig.channel.unary(path, [9], metadata: metadata, timeout: .milliseconds(1500)) { _ in }
        rig.world.run()
        let fields = server.peer.fields(stream: 1)
        XCTAssertEqual(fields[":method"], "POST")
        XCTAssertEqual(fields[":scheme"], "http")
        XCTAssertEqual(fields[":path"], path)
        XCTAssertEqual(fields[":authority"], rig.address.description)
        XCTAssertEqual(fields["te"], "trailers")
        XCTAssertEqual(fields["content-type"], "application/grpc")
        XCTAssertEqual(fields["grpc-timeout"], "1500000u")
        XCTAssertEqual(fields["key"], "value")
        XCTAssertEqual(fields["raw-bin"], "AP8B")
        XCTAssertEqual(server.peer.data(stream: 1), RawPeer.message([9]))
        XCTAssertEqual(server.peer.frames(0).map(\.flags), [RawPeer.endStream])
    }

    func testMetadataBothWays() throws {
        let rig = try Rig()
        rig.server.unary(path) { call, _ in
            XCTAssertEqual(call.metadata.texts("two"), ["1", "2"])
            XCTAssertEqual(call.metadata.bytes("some-bin"), [[1, 2, 3], []])
            XCTAssertEqual(call.metadata.count, 4)
            call.responseMetadata = call.metadata
            call.responseTrailers.add("tail-bin", bytes: [UInt8](0...255))
            call.respond([])
        }
        var metadata = Metadata(["two": "1", "TWO": "2"])
        metadata.add("some-bin", bytes: [1, 2, 3])
        metadata.add("some-bin", bytes: [])
        let call = rig.channel.unary(path, [], metadata: metadata, timeout: nil) { _ in }
        rig.world.run()
        XCTAssertEqual(call.responseMetadata, metadata)
        XCTAssertEqual(call.responseTrailers.bytes("tail-bin"), [[UInt8](0...255)])
    }

    // MARK: Answers of all kinds

    private func answer(
        _ fields: [(String, String)], data: [UInt8] = [], trailers: [(String, String)]? = nil,
        reset: HTTP2ErrorCode? = nil
    ) throws -> Result<[UInt8], GRPCStatus>? {
        let rig = try Rig()
        let server = try RawServer(rig)
        var result: Result<[UInt8], GRPCStatus>?
        rig.channel.unary(path, [1], timeout: nil) { result = $0 }
        rig.world.run()
        let isBare = data.isEmpty && trailers == nil && reset == nil
        if !fields.isEmpty { server.peer.sendHeaders(fields, stream: 1, isEnd: isBare) }
        if !data.isEmpty { server.peer.sendData(data, stream: 1, isEnd: trailers == nil && reset == nil) }
        if let trailers { server.peer.sendHeaders(trailers, stream: 1, isEnd: true) }
        if let reset { server.peer.sendReset(reset, stream: 1) }
        rig.world.run()
        XCTAssertNotNil(result)
        XCTAssertEqual(rig.channel.context.inboundByteCount, 0)
        return result
    }

    private let good = [(":status", "200"), ("content-type", "application/grpc")]

    func testOrderlyAnswers() throws {
        let message = RawPeer.message([5])
        XCTAssertEqual(try answer(good, data: message, trailers: [("grpc-status", "0")]), .success([5]))
        XCTAssertEqual(
            try answer(good + [("grpc-status", "5"), ("grpc-message", "a%20b%C3%BC%zz")]),
            .failure(GRPCStatus(.notFound, "a bü%zz")))
        XCTAssertEqual(
            failure(try answer(good, data: message, trailers: [("grpc-status", "16")]))?.code, .unauthenticated)
    }

    func testDisorderlyAnswers() throws {
        let message = RawPeer.message([5])
        let ok = [("grpc-status", "0")]
        let cases: [(GRPCCode, Result<[UInt8], GRPCStatus>?)] = [
            (.unimplemented, try answer(good, trailers: ok)),
            (.unimplemented, try answer(good, data: message + message, trailers: ok)),
            (.internalError, try answer(good, data: message + [0], trailers: ok)),
            (.internalError, try answer(good, data: RawPeer.message([5], flag: 1), trailers: ok)),
            (.resourceExhausted, try answer(good, data: [0, 0xFF, 0, 0, 0], trailers: ok)),
            (.unknown, try answer(good, data: message, trailers: [("grpc-status", "99")])),
            (.unknown, try answer(good, data: message, trailers: [("grpc-status", "x")])),
            (.unknown, try answer(good, data: message, trailers: [("other", "x")])),
            (.unknown, try answer(good, data: message)),
            (.unknown, try answer([(":status", "200"), ("content-type", "text/html")], data: [1], trailers: ok)),
        ]
        for (number, (code, result)) in cases.enumerated() {
            XCTAssertEqual(failure(result)?.code, code, "case \(number)")
        }
    }

    func testHTTPStatuses() throws {
        let statuses: [(String, GRPCCode)] = [
            ("400", .internalError), ("401", .unauthenticated), ("403", .permissionDenied), ("404", .unimplemented),
            ("429", .unavailable), ("502", .unavailable), ("503", .unavailable), ("504", .unavailable),
            ("500", .unknown),
            ("302", .unknown),
        ]
        for (status, code) in statuses {
            XCTAssertEqual(failure(try answer([(":status", status)]))?.code, code, status)
            XCTAssertEqual(failure(try answer([(":status", status)], data: [1, 2, 3]))?.code, code, status)
        }
        // A gRPC status is worth more than an HTTP status.
        XCTAssertEqual(failure(try answer([(":status", "503"), ("grpc-status", "7")]))?.code, .permissionDenied)
    }

    func testResets() throws {
        let resets: [(HTTP2ErrorCode, GRPCCode)] = [
            (.noError, .internalError), (.protocolError, .internalError), (.internalError, .internalError),
            (.flowControlError, .internalError), (.settingsTimeout, .internalError), (.frameSizeError, .internalError),
            (.cancel, .cancelled), (.compressionError, .internalError), (.connectError, .internalError),
            (.enhanceYourCalm, .resourceExhausted), (.inadequateSecurity, .permissionDenied),
        ]
        for (error, code) in resets {
            XCTAssertEqual(failure(try answer([], reset: error))?.code, code, error.description)
            XCTAssertEqual(failure(try answer(good, reset: error))?.code, code, error.description)
        }
        XCTAssertEqual(failure(try answer(good, reset: .refusedStream))?.code, .unavailable)
    }

    func testRefusedCallIsTriedOnceMore() throws {
        let rig = try Rig()
        let server = try RawServer(rig)
        var result: Outcome?
        rig.channel.unary(path, [1, 2], timeout: nil) { result = $0 }
        rig.world.run()
        server.peer.sendReset(.refusedStream, stream: 1)
        rig.world.run()
        XCTAssertNil(result)
        XCTAssertEqual(server.peer.data(stream: 3), RawPeer.message([1, 2]))
        server.peer.sendReset(.refusedStream, stream: 3)
        rig.world.run()
        XCTAssertEqual(failure(result)?.code, .unavailable)
    }

    func testAnswerBeforeTheRequestsEnd() throws {
        let rig = try Rig()
        rig.server.streaming("/s/Early") { stream in stream.finish(GRPCStatus(.permissionDenied, "no")) }
        let call = rig.channel.stream("/s/Early")
        var status: GRPCStatus?
        call.onEnd = { ended, _ in status = ended }
        for _ in 0..<20 { call.send(bytes(100_000)) }
        rig.world.run()
        XCTAssertEqual(status, GRPCStatus(.permissionDenied, "no"))
        XCTAssertFalse(call.send([1]))
        rig.echo()
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
    }

    // MARK: Cancellation and deadlines

    func testCancelReachesTheServer() throws {
        let rig = try Rig()
        let server = try RawServer(rig)
        var result: Outcome?
        let call = rig.channel.unary(path, [], timeout: nil) { result = $0 }
        rig.world.run()
        call.cancel()
        XCTAssertNil(result)
        rig.world.run()
        XCTAssertEqual(failure(result)?.code, .cancelled)
        XCTAssertEqual(server.peer.resets(stream: 1), [.cancel])
        result = nil
        call.cancel()
        rig.world.run()
        XCTAssertNil(result)
    }

    func testCancelTellsTheHandlerOnce() throws {
        let rig = try Rig()
        var cancelCount = 0
        rig.server.streaming("/s/Hold") { stream in
            stream.onMessage = { _ in }
            stream.onCancel = { cancelCount += 1 }
        }
        let call = rig.channel.stream("/s/Hold")
        call.send([1])
        rig.world.run()
        call.cancel()
        rig.world.run()
        XCTAssertEqual(cancelCount, 1)
        XCTAssertEqual(rig.server.openCallCount, 0)
    }

    func testCancelBeforeAnythingWasSent() throws {
        let rig = try Rig()
        rig.echo()
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
        var results: [Outcome] = []
        let first = rig.channel.unary(path, [7], timeout: nil) { results.append($0) }
        rig.channel.unary(path, [8], timeout: nil) { results.append($0) }
        first.cancel()
        rig.world.run()
        XCTAssertEqual(results.count, 2)
        XCTAssertTrue(results.contains(.success([8])))
        XCTAssertEqual(rig.server.openCallCount, 0)
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
    }

    func testDeadline() throws {
        let rig = try Rig()
        rig.world.latency = .milliseconds(1)
        var cancelCount = 0
        rig.server.unary(path) { call, _ in call.onCancel = { cancelCount += 1 } }
        var result: Outcome?
        rig.channel.unary(path, [], timeout: .milliseconds(100)) { result = $0 }
        rig.world.advance(milliseconds: 99)
        XCTAssertNil(result)
        rig.world.advance(milliseconds: 1)
        XCTAssertEqual(failure(result)?.code, .deadlineExceeded)
        rig.world.advance(milliseconds: 5)
        XCTAssertEqual(cancelCount, 1)
        XCTAssertEqual(rig.server.openCallCount, 0)
    }

    func testDeadlineWhileWaitingForAConnection() throws {
        let rig = try Rig()
        rig.world.latency = .seconds(1)
        var results: [Outcome] = []
        rig.channel.unary(path, [], timeout: .milliseconds(100)) { results.append($0) }
        rig.channel.unary(path, [], timeout: 0) { results.append($0) }
        rig.world.advance(milliseconds: 1)
        XCTAssertEqual(results.map { failure($0)?.code }, [.deadlineExceeded])
        rig.world.advance(milliseconds: 100)
        XCTAssertEqual(results.map { failure($0)?.code }, [.deadlineExceeded, .deadlineExceeded])
    }
}
