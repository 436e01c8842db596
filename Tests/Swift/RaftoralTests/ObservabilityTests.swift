import Raftoral
import RaftoralBase
import XCTest

/// A program that has metrics of its own and embeds a node with an admin address.
final class ObservabilityTests: LoopTestCase {
    func testTheProgramsOwnMetricsStandBesideThoseOfTheNode() throws {
        let nodes = TestNodes(loop: loop)
        let loop = loop
        let metrics = MetricsRegistry()
        metrics.counter("my-app.calls_total", help: "Calls.", labels: [("kind", "a")]).increment(by: 3)
        metrics.histogram("work_seconds", help: "Work.").observe(0.002)
        metrics.gauge("depth", help: "Depth.").set(7)
        metrics.histogram("size", help: "Size.", bounds: [10, 20]).observe(15.0)
        metrics.gauge("last", help: "The last value.").set(2.5)
        metrics.counter("spent_total", help: "Costs.").increment(by: 0.5)
        try onLoop {
            var configuration = NodeConfiguration(address: .anyPort, dataDirectory: "/data", bootstrap: true)
            configuration.metrics = metrics
            let node = try await nodes.start(configuration, adminAddress: .anyPort)
            let admin = try XCTUnwrap(node.adminAddress)
            let answer = try await loop.get("/metrics", at: admin)
            for line in [
                "my_app_calls_total{kind=\"a\"} 3", "work_seconds_bucket{le=\"0.0025\"} 1", "work_seconds_sum 0.002",
                "depth 7", "size_bucket{le=\"20\"} 1", "last 2.5", "spent_total 0.5",
                "raftoral_raft_has_leader{group=\"1\"} 1",
            ] {
                XCTAssertTrue(answer.contains("\n\(line)\n"), "no \(line) in \(answer)")
            }
            let state = try await loop.get("/debug/state", at: admin)
            XCTAssertTrue(state.contains("\"clusterID\" : \"\(node.clusterID)\""), state)
            await node.shutdown()
            let afterwards = try? await loop.get("/livez", at: admin)
            XCTAssertNil(afterwards)
        }
    }
}

extension EventLoop {
    /// The whole answer to a GET, with its head.
    fileprivate func get(_ path: String, at address: HostPort) async throws -> String {
        let result = await withCheckedContinuation { continuation in
            network.connect(to: address, timeout: .seconds(60)) { result in
                switch result {
                case .failure(let error): continuation.resume(returning: Result<String, NetworkError>.failure(error))
                case .success(let connection):
                    connection.handler = Download { continuation.resume(returning: .success($0)) }
                    let request = "GET \(path) HTTP/1.1\r\nHost: \(address)\r\nConnection: close\r\n\r\n"
                    Array(request.utf8).withUnsafeBytes { connection.write($0) }
                }
            }
        }
        return try result.get()
    }
}

private final class Download: ConnectionHandler {
    private var bytes: [UInt8] = []
    private let completion: (String) -> Void

    init(completion: @escaping (String) -> Void) { self.completion = completion }

    func connectionDidRead(_ bytes: UnsafeRawBufferPointer) { self.bytes.append(contentsOf: bytes) }
    func connectionDidDrain() {}
    func connectionDidClose(_ reason: NetworkError) { completion(String(decoding: bytes, as: UTF8.self)) }
}
