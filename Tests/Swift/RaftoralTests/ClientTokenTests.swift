import Raftoral
import RaftoralAccess
import RaftoralBase
import XCTest

final class ClientTokenTests: LoopTestCase {
    /// 127.0.0.1 as one number. The client takes it for the name of another machine, and the system resolves it without a query.
    private static let otherMachine = "2130706433"
    private static let tlsHandshake: UInt8 = 0x16

    private final class Recorder: ConnectionHandler {
        var received: [UInt8] = []
        func connectionDidRead(_ bytes: UnsafeRawBufferPointer) { received.append(contentsOf: bytes) }
        func connectionDidDrain() {}
        func connectionDidClose(_ reason: NetworkError) {}
    }

    /// The first byte that a client with a token sends to the host.
    private func firstByte(to host: String, allowsCleartext: Bool = false) throws -> UInt8? {
        let recorder = Recorder()
        var connections: [any Connection] = []
        let listener = try loop.network.listen(on: .anyPort) { connection in
            connections.append(connection)
            connection.handler = recorder
        }
        var security = ClientSecurityFiles()
        security.token = "token"
        security.contents = ["token": "secret"]
        security.allowsCleartextToken = allowsCleartext
        let peer = HostPort(host: host, port: listener.address.port)
        let client = try RaftoralClient(peers: [peer], on: loop, security: security)
        let call = Task { _ = try? await client.get("key") }
        wait("the client has sent something", within: .seconds(60)) { !recorder.received.isEmpty }
        try onLoop {
            await client.close()
            await call.value
        }
        listener.close()
        for connection in connections { connection.close() }
        return recorder.received.first
    }

    func testATokenLeavesTheMachineOnlyOverTLS() throws {
        XCTAssertEqual(try firstByte(to: Self.otherMachine), Self.tlsHandshake)
        // The preface of HTTP/2.
        XCTAssertEqual(try firstByte(to: "127.0.0.1"), UInt8(ascii: "P"))
        XCTAssertEqual(try firstByte(to: Self.otherMachine, allowsCleartext: true), UInt8(ascii: "P"))
    }
}
