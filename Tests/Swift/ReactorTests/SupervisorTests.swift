import Glibc
import RaftoralBase
import XCTest

@testable import RaftoralReactor

final class SupervisorTests: LoopTestCase {
    private func manager(at path: String) -> Int32 {
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let status = withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        XCTAssertEqual(status, 0)
        return descriptor
    }

    private func messages(at descriptor: Int32) -> [String] {
        var found: [String] = []
        var buffer = [UInt8](repeating: 0, count: 100)
        while case let count = recv(descriptor, &buffer, 100, 0), count > 0 {
            found.append(String(decoding: buffer[..<count], as: UTF8.self))
        }
        return found
    }

    func testAManagerWithAFullQueueGetsTheNewestStatusAndStateLater() throws {
        let path = try temporaryDirectory(self) + "/notify"
        let descriptor = manager(at: path)
        defer { _ = Glibc.close(descriptor) }
        let supervisor = try XCTUnwrap(Supervisor(environment: ["NOTIFY_SOCKET": path], clock: loop.clock))
        defer { supervisor.close() }
        for (report, message) in [(supervisor.reportReady, "READY=1"), (supervisor.willStop, "STOPPING=1")] {
            for number in 0...5_000 { supervisor.report(status: "\(number)") }
            report()
            XCTAssertFalse(messages(at: descriptor).contains(message), "the queue was full")
            var later: [String] = []
            wait(message) {
                later += messages(at: descriptor)
                return later.contains(message)
            }
            XCTAssertEqual(later, ["STATUS=5000", message])
        }
    }
}
