import Glibc
import RaftoralBase
import XCTest

@testable import RaftoralReactor

final class CurlClientTests: LoopTestCase {
    private typealias Outcome = Result<OutsideResponse, OutsideFailure>

    /// Sends `answer` whenever a request has arrived up to the body "end".
    private final class Server {
        var requests: [String] = []
        var connections: [Recorder] = []
        var port: UInt16 = 0
    }

    private func serve(_ answer: String) throws -> Server {
        let server = Server()
        server.port = try loop.network.listen(on: HostPort(host: "127.0.0.1", port: 0)) { connection in
            let (recorder, suffix) = (Recorder(), Array("end".utf8))
            var bytes: [UInt8] = []
            recorder.onRead = {
                bytes += $0
                guard bytes.suffix(3) == suffix[...] else { return }
                server.requests.append(String(decoding: bytes, as: UTF8.self))
                bytes = []
                connection.write(answer)
            }
            connection.handler = recorder
            server.connections.append(recorder)
        }.address.port
        return server
    }

    private func client() throws -> CurlClient {
        try CurlClient.load()
        return CurlClient(on: loop)
    }

    private func request(_ url: String, fields: HTTPFields = [], timeout: Nanoseconds = .seconds(60)) throws
        -> OutsideRequest
    {
        try OutsideRequest(
            to: AllowedURLs(["127.0.0.1:*", "localhost:*"]).permit(OutsideURL(url)), fields: fields,
            body: Array("the\0end".utf8), timeout: timeout, responseByteCountMax: 8)
    }

    private func post(_ request: OutsideRequest, by client: CurlClient? = nil) throws -> Outcome {
        var outcome: Outcome?
        _ = try (client ?? self.client()).post(request) { outcome = $0 }
        XCTAssertNil(outcome)
        wait("the call ends") { outcome != nil }
        return try XCTUnwrap(outcome)
    }

    private func assertFails(_ outcome: Outcome, _ words: String, line: UInt = #line) {
        guard case .failure(let failure) = outcome else { return XCTFail("\(outcome)", line: line) }
        XCTAssertTrue(failure.description.contains(words), failure.description, line: line)
    }

    func testCallsToANameShareAConnection() throws {
        let server = try serve(
            "HTTP/1.1 100 Go\r\nX: 0\r\n\r\nHTTP/1.1 201 Yes\r\nX:  1 \r\nContent-Length: 2\r\n\r\nok")
        let client = try client()
        let request = try request("http://localhost:\(server.port)/a%2Fb?c", fields: [("A", "1"), ("b", "")])
        for _ in 0..<2 {
            let response = try post(request, by: client).get()
            XCTAssertEqual(response.status, 201)
            XCTAssertEqual(response.fields.map { "\($0.name)=\($0.value)" }, ["x=1", "content-length=2"])
            XCTAssertEqual(response.body, Array("ok".utf8))
        }
        let sent =
            "POST /a%2Fb?c HTTP/1.1\r\nHost: localhost:\(server.port)\r\nAccept: */*\r\nAccept-Encoding: identity\r\na: 1\r\nb:\r\n"
            + "Content-Length: 7\r\n\r\nthe\0end"
        XCTAssertEqual(server.requests, [sent, sent])
        XCTAssertEqual(server.connections.count, 1)
    }

    func testNeitherARedirectNorAProxyOfTheEnvironmentIsFollowed() throws {
        let other = try serve("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        let server = try serve(
            "HTTP/1.1 307 Go\r\nLocation: http://127.0.0.1:\(other.port)/\r\nContent-Length: 0\r\n\r\n")
        let before = ["http_proxy", "no_proxy"].map { (name: String) in (name, getenv(name).map { String(cString: $0) })
        }
        defer { for (name, value) in before { _ = value.map { setenv(name, $0, 1) } ?? unsetenv(name) } }
        setenv("http_proxy", "http://127.0.0.1:\(other.port)", 1)
        setenv("no_proxy", "other.test", 1)
        XCTAssertEqual(try post(request("http://127.0.0.1:\(server.port)")).get().status, 307)
        XCTAssertEqual(other.connections.count, 0)
    }

    func testTimeAndSizeAreBounded() throws {
        let long = String(repeating: "x: y\r\n", count: OutsideRequest.outsideHeaderByteCountMax / 5)
        for (answer, timeout, words) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no", 50, "no response within 50 ms"),
            ("HTTP/1.1 200 OK\r\n" + long, 60_000, "the headers of the response have more"),
        ] as [(String, UInt64, String)] {
            let url = "http://127.0.0.1:\(try serve(answer).port)"
            assertFails(try post(request(url, timeout: .milliseconds(timeout))), words)
        }
        let response = try post(request("http://127.0.0.1:\(try serve("HTTP/1.1 200 OK\r\n\r\n123456789").port)")).get()
        XCTAssertTrue(response.status == 200 && response.isCut && response.body.isEmpty)
    }

    func testTheStatusCountsWhateverBecomesOfABodyThatIsNotNeeded() throws {
        for (status, rest) in [
            (200, "Content-Length: 2\r\n\r\no"), (200, "Transfer-Encoding: chunked\r\n\r\nno number\r\n"),
            (429, "Content-Encoding: gzip\r\nContent-Length: 4\r\n\r\nnope"),
        ] {
            var request = try request("http://127.0.0.1:\(try serve("HTTP/1.1 \(status) So\r\n" + rest).port)")
            (request.needsBody, request.timeout) = (false, .seconds(3_600))
            let response = try post(request).get()
            XCTAssertTrue(response.status == status && response.isCut, "\(response)")
        }
    }

    func testARefusedConnectionIsAFailure() throws {
        let listener = try loop.network.listen(on: HostPort(host: "127.0.0.1", port: 0)) { _ in }
        let url = "http://\(listener.address)"
        listener.close()
        assertFails(try post(request(url)), "onnect")
    }

    func testACancelledCallAndOneOfAClosedLoopNeverComplete() throws {
        let (server, client) = (try serve(""), try client())
        let request = try request("http://127.0.0.1:\(server.port)")
        let cancels = (0..<2).map { _ in client.post(request) { XCTFail("\($0)") } }
        wait("both have arrived") { server.requests.count == 2 }
        cancels[0]()
        wait("one connection is closed") { server.connections.count { !$0.closings.isEmpty } == 1 }
    }
}
