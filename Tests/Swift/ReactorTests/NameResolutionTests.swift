import RaftoralBase
import XCTest

@testable import RaftoralReactor

/// A resolver may say nothing for long, and `getaddrinfo` cannot be stopped.
final class NameResolutionTests: LoopTestCase {
    /// What stands in the way of a thread for as long as a test wants.
    private final class Gate: @unchecked Sendable {
        private let lock = Lock()
        init() { lock.lock() }
        func open() { lock.unlock() }
        func pass() { lock.withLock {} }
    }

    func testNeitherALoopNorFilesWaitForTheResolver() throws {
        let gate = Gate()
        var limits = ReactorLimits()
        limits.lookupMillisecondsMax = 50
        let other = try EventLoop(limits: limits)
        for _ in 0..<other.limits.resolverThreadCountMax {
            other.resolverThreads.perform { gate.pass() }
        }
        var outcome: Result<any Connection, NetworkError>?
        other.network.connect(to: HostPort(host: "localhost", port: 1), timeout: .milliseconds(50)) { outcome = $0 }
        XCTAssertTrue(other.run(until: { outcome != nil }, within: .seconds(60)))
        guard case .failure(.cannotResolve) = outcome else { return XCTFail("\(String(describing: outcome))") }
        var isDone = false
        other.work.perform({}, completion: { isDone = true })
        XCTAssertTrue(other.run(until: { isDone }, within: .seconds(60)))
        other.network.resolve(HostPort(host: "localhost", port: 1)) { _ in XCTFail("nobody answers") }
        // Would hang here.
        other.close()
        gate.open()
    }

    private func holdUpResolver() -> Gate {
        let gate = Gate()
        for _ in 0..<loop.limits.resolverThreadCountMax { loop.resolverThreads.perform { gate.pass() } }
        return gate
    }

    private func listenByName() throws -> (listener: any Listener, name: HostPort) {
        let listener = try loop.network.listen(on: HostPort(host: "127.0.0.1", port: 0)) { $0.close() }
        return (listener, HostPort(host: "localhost", port: listener.address.port))
    }

    func testASlowLookupDelaysAConnectionAndIsNamed() throws {
        let (listener, name) = try listenByName()
        defer { listener.close() }
        let gate = holdUpResolver()
        var reported: [String] = []
        loop.onSlowLookup { host, _ in reported.append(host) }
        var outcome: Result<any Connection, NetworkError>?
        loop.network.connect(to: name, timeout: .milliseconds(NameCache.quickLookupMillisecondsMax)) { outcome = $0 }
        // Nothing else wakes the loop while the lookup becomes slow.
        for _ in 0..<300 where loop.network.lookupNote(for: [name]).isEmpty {
            var hasPaused = false
            _ = loop.clock.schedule(after: .milliseconds(100)) { hasPaused = true }
            wait("a pause") { hasPaused }
        }
        XCTAssertTrue(loop.network.lookupNote(for: [name]).contains("DNS lookup of localhost is slow"))
        XCTAssertTrue(outcome == nil)
        gate.open()
        wait("the outcome") { outcome != nil }
        try XCTUnwrap(outcome).get().close()
        XCTAssertEqual(reported, ["localhost"])
    }

    func testTheLastAddressServesWhileTheResolverIsSilent() throws {
        let (listener, name) = try listenByName()
        defer { listener.close() }
        var found: Result<[HostPort], NetworkError>?
        loop.network.resolve(HostPort(host: "localhost", port: 7)) { found = $0 }
        wait("the first answer") { found != nil }
        let gate = holdUpResolver()
        defer { gate.open() }
        var outcome: Result<any Connection, NetworkError>?
        found = nil
        loop.network.connect(to: name, timeout: .seconds(120)) { outcome = $0 }
        loop.network.resolve(name) { found = $0 }
        wait("the outcomes") { outcome != nil && found != nil }
        try XCTUnwrap(outcome).get().close()
        XCTAssertTrue(try XCTUnwrap(found).get().contains(listener.address))
    }

    func testNamesAreResolved() throws {
        var found: Result<[HostPort], NetworkError>?
        loop.network.resolve(HostPort(host: "localhost", port: 7)) { found = $0 }
        wait("an answer") { found != nil }
        XCTAssertTrue(try XCTUnwrap(found).get().contains(HostPort(host: "127.0.0.1", port: 7)))
    }
}
