import Foundation
import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// TLS over a network in memory. What it does over sockets is in RaftoralTests/TLSTests.
final class TLSConnectionTests: XCTestCase {
    private typealias Files = (certificate: [UInt8], key: [UInt8])

    /// For the address of the rig, by its own authority.
    private static let files: Result<Files, any Error> = Result {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("wire-tls-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = [
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
            "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", folder.path + "/key", "-out",
            folder.path + "/certificate",
        ]
        process.standardError = FileHandle.nullDevice
        try process.run()
        process.waitUntilExit()
        return (
            Array(try Data(contentsOf: folder.appendingPathComponent("certificate"))),
            Array(try Data(contentsOf: folder.appendingPathComponent("key")))
        )
    }

    private func network(over world: TestWorld) throws -> TLSNetwork {
        let files = try Self.files.get()
        world.wallMilliseconds = Int64(Date().timeIntervalSince1970 * 1000) + 60_000
        return try TLSNetwork(
            over: world, clock: world, limits: WireLimits(),
            settings: TLSSettings(
                server: TLSCredentials(certificates: files.certificate, privateKey: files.key),
                client: TLSCredentials(trusted: files.certificate)))
    }

    private func channel(_ world: TestWorld, _ network: TLSNetwork, to address: HostPort) -> GRPCChannel {
        GRPCChannel(
            network: network, clock: world, turns: world, target: address,
            authority: HostPort(host: "name.example", port: 5), limits: WireLimits(), random: SeededRandom(seed: 1))
    }

    private final class Handler: ConnectionHandler {
        var received = 0
        func connectionDidRead(_ bytes: UnsafeRawBufferPointer) { received += bytes.count }
        func connectionDidDrain() {}
        func connectionDidClose(_ reason: NetworkError) {}
    }

    /// Each later message would pay for the memory of the largest one.
    func testLargeMessagesLeaveNoMemoryBehind() throws {
        let world = TestWorld()
        let network = try network(over: world)
        var ends: [TLSConnection] = []
        let listener = try network.listen(on: HostPort(host: "127.0.0.1", port: 0)) {
            if let end = $0 as? TLSConnection { ends.append(end) }
        }
        network.connect(to: listener.address, timeout: .seconds(1)) {
            if case .success(let connection) = $0, let end = connection as? TLSConnection { ends.append(end) }
        }
        world.run()
        XCTAssertEqual(ends.count, 2)
        let handlers = ends.map { _ in Handler() }
        for (end, handler) in zip(ends, handlers) { end.handler = handler }
        for end in ends {
            end.isReadingPaused = true
            ends.first { $0 !== end }?.write([UInt8](repeating: 7, count: 1_000_000))
            world.run()
            end.isReadingPaused = false
            world.run()
        }
        XCTAssertEqual(handlers.map(\.received), [1_000_000, 1_000_000])
        for end in ends { XCTAssertLessThanOrEqual(end.heldByteCount, 4 << 10) }
    }

    func testTheServerIsToldTheSchemeAndTheNameAskedFor() throws {
        let world = TestWorld()
        let network = try network(over: world)
        var peers: [RawPeer] = []
        let listener = try network.listen(on: HostPort(host: "127.0.0.1", port: 0)) { connection in
            let peer = RawPeer(connection, isServer: true)
            peer.send(RawPeer.FrameType.settings, stream: 0, [])
            peers.append(peer)
        }
        let channel = channel(world, network, to: listener.address)
        channel.unary("/a.B/C", [], timeout: nil) { _ in }
        world.run()
        let fields = try XCTUnwrap(peers.first).fields(stream: 1)
        XCTAssertEqual(fields[":scheme"], "https")
        XCTAssertEqual(fields[":authority"], "name.example:5")
    }

    // MARK: Files

    private func failure(trusted: String) throws -> String? {
        do throws(TLSFailure) {
            _ = try TLSContext(client: TLSCredentials(trusted: Array(trusted.utf8)), time: 0)
            return nil
        } catch {
            XCTAssertEqual(error.part, .trusted)
            return error.reason
        }
    }

    func testAFileWithADamagedCertificateIsRefusedWhole() throws {
        let good = String(decoding: try Self.files.get().certificate, as: UTF8.self)
        XCTAssertNil(try failure(trusted: good + "# a remark\n" + good.replacingOccurrences(of: "\n", with: "\r\n")))
        XCTAssertEqual(try failure(trusted: "nothing"), "it holds no certificate in PEM form")
        let begin = "-----BEGIN CERTIFICATE-----\n"
        XCTAssertEqual(
            try failure(trusted: good + good.replacingOccurrences(of: begin + "MII", with: begin + "MI!")),
            "certificate 2 in it is damaged")
        XCTAssertEqual(
            try failure(trusted: good + good.replacingOccurrences(of: "BEGIN CERT", with: "BEGIN CRRT")),
            "certificate 2 in it is damaged")
        XCTAssertEqual(
            try failure(trusted: good.replacingOccurrences(of: begin, with: "") + good),
            "a certificate in it is damaged: its first or last line is missing or misspelt")
        XCTAssertNotNil(try failure(trusted: good + good.dropLast(40)))
    }

    func testTheSameHoldsForTheChainOfANode() throws {
        let (certificate, key) = try Self.files.get()
        let damaged = certificate + certificate.dropLast(40)
        let now = Int64(Date().timeIntervalSince1970) + 60
        XCTAssertNoThrow(
            try TLSContext(
                server: TLSCredentials(certificates: certificate, privateKey: key), clients: .none, peers: nil,
                time: now))
        XCTAssertThrowsError(
            try TLSContext(
                server: TLSCredentials(certificates: damaged, privateKey: key), clients: .none, peers: nil, time: now))
    }
}
