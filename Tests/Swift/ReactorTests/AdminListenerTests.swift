import Glibc
import RaftoralBase
import RaftoralTransport
import XCTest

@testable import RaftoralReactor

/// The listener for operators answers whoever asks, whatever others do to it.
final class AdminListenerTests: LoopTestCase {
    private func listener(_ change: (inout AdminLimits) -> Void = { _ in }) throws -> AdminListener {
        var limits = AdminLimits()
        change(&limits)
        let listener = try AdminListener(
            address: HostPort(host: "127.0.0.1", port: 0), limits: limits, network: loop.adminNetwork,
            clock: loop.clock, turns: loop.turns)
        listener.page = { HTTPResponse(text: "\($0)\n") }
        return listener
    }

    private func caller(_ address: HostPort) throws -> (any Connection, Recorder) {
        var result: Result<any Connection, NetworkError>?
        loop.network.connect(to: address, timeout: .seconds(60)) { result = $0 }
        wait("connected") { result != nil }
        let connection = try XCTUnwrap(result).get()
        let recorder = Recorder()
        connection.handler = recorder
        return (connection, recorder)
    }

    private func checkAnswer(_ address: HostPort, line: UInt = #line) throws {
        let (connection, recorder) = try caller(address)
        connection.write("GET /x?y=z HTTP/1.1\r\nHost: x\r\n\r\n")
        wait("an answer", line: line) { !recorder.received.isEmpty || !recorder.closings.isEmpty }
        let text = String(decoding: recorder.received, as: UTF8.self)
        XCTAssertTrue(text.hasPrefix("HTTP/1.1 200"), text, line: line)
        XCTAssertTrue(text.hasSuffix("/x\n"), text, line: line)
        connection.close()
        wait("closed", line: line) { !recorder.closings.isEmpty }
    }

    /// Returns the lines that arrive until the listener closes the connection, without the values of dates.
    private func lines(after request: String, at address: HostPort) throws -> [String] {
        let (connection, recorder) = try caller(address)
        connection.write(request)
        wait("closed") { !recorder.closings.isEmpty }
        let lines = String(decoding: recorder.received, as: UTF8.self).split(whereSeparator: \.isNewline)
        return lines.map { $0.hasPrefix("Date: ") ? "Date" : String($0) }
    }

    func testHeaderNamesAreCapitalizedAndNoHostIsNeeded() throws {
        let listener = try listener()
        let head = [
            "HTTP/1.1 200 OK", "Content-Type: text/plain; charset=utf-8", "Cache-Control: no-store",
            "X-Content-Type-Options: nosniff", "Date", "Content-Length: 3", "Connection: close",
        ]
        XCTAssertEqual(
            try lines(after: "GET /%78 HTTP/1.1\r\nConnection: close\r\n\r\n", at: listener.address), head + ["/x"])
        XCTAssertEqual(try lines(after: "HEAD /x HTTP/1.0\r\n\r\n", at: listener.address), head)
        listener.close()
    }

    func testALongBodyIsDroppedAndALongHeadIsRefused() throws {
        let listener = try listener { $0.connectionMemoryByteCount = 4 << 10 }
        let filler = String(repeating: "a", count: 5_000)
        let post = "POST / HTTP/1.1\r\nContent-Length: 5000\r\n\r\n\(filler)"
        let found = try lines(after: post + "GET / HTTP/1.1\r\nX: \(filler)\r\n\r\n", at: listener.address)
        XCTAssertEqual(found.filter { $0.hasPrefix("HTTP/") }.map { $0.prefix(12) }, ["HTTP/1.1 405", "HTTP/1.1 431"])
        XCTAssertTrue(found.contains("Allow: GET, HEAD"))
        listener.close()
    }

    func testOneAddressHasABoundedNumberOfConnections() throws {
        let listener = try listener { $0.connectionCountPerAddressMax = 2 }
        let callers = try (0..<3).map { _ in try caller(listener.address) }
        wait("the third is refused") { !callers[2].1.closings.isEmpty }
        XCTAssertEqual(callers.map(\.1.closings.isEmpty), [true, true, false])
        listener.close()
        wait("all are closed") { callers.allSatisfy { !$0.1.closings.isEmpty } }
    }

    func testItAnswersAfterItWasFull() throws {
        let listener = try listener { $0.connectionCountMax = 4 }
        let callers = try (0..<4).map { _ in try caller(listener.address) }
        for (connection, _) in callers { connection.close() }
        wait("they are gone") { callers.allSatisfy { !$0.1.closings.isEmpty } }
        for _ in 0..<10 { try checkAnswer(listener.address) }
        XCTAssertEqual(listener.requestCount, 10)
        listener.close()
    }

    func testIdleCallersLockOutNobody() throws {
        let listener = try listener { $0.connectionCountMax = 4 }
        let idle = try (0..<4).map { _ in try caller(listener.address) }
        try checkAnswer(listener.address)
        wait("the first made room") { !idle[0].1.closings.isEmpty }
        XCTAssertEqual(idle.filter { $0.1.closings.isEmpty }.count, 3)
        listener.close()
        wait("all are closed") { idle.allSatisfy { !$0.1.closings.isEmpty } }
    }

    func testWithoutDescriptorsItRestsAndThenAnswers() throws {
        let listener = try listener()
        let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { _ = Glibc.close(client) }
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        let before = limit
        limit.rlim_cur = rlim_t(client) + 64
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        var taken: [Int32] = []
        while case let next = dup(client), next >= 0 { taken.append(next) }
        let target = try XCTUnwrap(NameResolution.literal(listener.address))
        XCTAssertEqual(target.withPointer { connect(client, $0, $1) }, 0)
        let turns = loop.turnNumber
        var isOver = false
        _ = loop.clock.schedule(after: .milliseconds(500)) { isOver = true }
        wait("a while") { isOver }
        XCTAssertLessThan(loop.turnNumber - turns, 100, "it looks again now and then")
        for descriptor in taken { _ = Glibc.close(descriptor) }
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), [before])
        try checkAnswer(listener.address)
        listener.close()
    }

    /// Each byte would count as a sign of life.
    func testARequestHasToComeToItsEnd() throws {
        let listener = try listener { $0.connectionTimeoutSeconds = 1 }
        let (slow, recorder) = try caller(listener.address)
        slow.write("GET / HTTP/1.1\r\nX: ")
        func sayALittle() {
            _ = loop.clock.schedule(after: .milliseconds(100)) {
                guard recorder.closings.isEmpty else { return }
                slow.write("a")
                sayALittle()
            }
        }
        sayALittle()
        wait("it is cut") { !recorder.closings.isEmpty }
        XCTAssertEqual(listener.requestCount, 0)
        listener.close()
    }

    func testManyRequestsOnOneConnection() throws {
        let listener = try listener { $0.connectionTimeoutSeconds = 1 }
        let (connection, recorder) = try caller(listener.address)
        // For longer than one request may take.
        let end = loop.clock.now + .milliseconds(2_500)
        var count = 0
        while loop.clock.now < end {
            recorder.received = []
            connection.write("GET / HTTP/1.1\r\nHost: x\r\n\r\n")
            wait("an answer") { recorder.received.suffix(2) == Array("/\n".utf8)[...] || !recorder.closings.isEmpty }
            count += 1
            guard recorder.closings.isEmpty else { break }
        }
        XCTAssertEqual(recorder.closings, [])
        XCTAssertEqual(listener.requestCount, UInt64(count))
        connection.close()
        wait("closed") { !recorder.closings.isEmpty }
        listener.close()
    }
}
