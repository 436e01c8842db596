import CoreMetrics
import Foundation
import FoundationNetworking
import Raftoral
import XCTest

final class SwiftMetricsTests: XCTestCase {
    func testTheProgramsOwnMetricsStandBesideThoseOfTheNode() async throws {
        let metrics = MetricsRegistry()
        // Not by MetricsSystem.bootstrap, which only works once in a process.
        let backend = SwiftMetricsBackend(metrics)
        let calls = backend.makeCounter(label: "my-app.calls", dimensions: [("kind", "a")])
        calls.increment(by: 3)
        backend.makeTimer(label: "work", dimensions: []).recordNanoseconds(2_000_000)
        backend.makeMeter(label: "depth", dimensions: []).set(Int64(7))
        backend.makeRecorder(label: "size", dimensions: [], aggregate: true).record(Int64(15))
        backend.makeRecorder(label: "last", dimensions: [], aggregate: false).record(2.5)
        backend.makeFloatingPointCounter(label: "spent", dimensions: []).increment(by: 0.5)
        var configuration = temporaryConfiguration()
        configuration.metrics = metrics
        let answer = try await withNode(configuration, adminAddress: configuration.address, log: .silent) { node in
            let url = try XCTUnwrap(node.adminAddress.flatMap { URL(string: "http://\($0)/metrics") })
            return String(decoding: try await URLSession.shared.data(from: url).0, as: UTF8.self)
        }
        for line in [
            "my_app_calls_total{kind=\"a\"} 3", "work_seconds_bucket{le=\"0.0025\"} 1", "work_seconds_sum 0.002",
            "depth 7", "size_bucket{le=\"20\"} 1", "last 2.5", "spent_total 0.5",
            "raftoral_raft_has_leader{group=\"1\"} 1",
        ] {
            XCTAssertTrue(answer.contains("\n\(line)\n"), "no \(line) in \(answer)")
        }
    }
}
