import XCTest

@testable import RaftoralSimulator

final class RestoredWorkTests: XCTestCase {
    private static let work = """
        1 0 start a plain refuse idle
        2 0 createSchedule b skip complete
        3 1500 backUp
        """

    private func run(_ header: String, _ disaster: String, seed: UInt64) throws -> SimulationOutcome {
        var options = SimulationOptions(seed: seed)
        options.plan = try Plan(
            """
            \(header)
            \(Self.work)
            4 3000 \(disaster)
            5 3000 restartWorkers all
            6 3100 signal a current step single
            7 3200 signal a current outage brittle
            8 5400 release
            """)
        options.recordsCommands = true
        return simulate(options)
    }

    func testHeldWorkWaitsForTheReleaseAndThenContinues() throws {
        for (header, disaster) in [
            ("nodes 1 shards 1 archive false", "restore plain"), ("nodes 1 shards 2 archive false", "restore plain"),
            ("nodes 3 shards 1 archive false", "recover"),
            ("nodes 1 shards 1 archive true", "promote afterOutage oldStaysDown"),
            ("nodes 1 shards 1 archive true", "promote planned oldStaysDown"),
        ] {
            let outcome = try run(header, disaster, seed: 1)
            XCTAssertNil(outcome.violation, "\(header), \(disaster)")
            XCTAssertEqual(outcome.hasResumedAttempts, !disaster.contains("planned"), "\(header), \(disaster)")
            XCTAssertEqual(outcome.examined?.methods.contains { $0.hasSuffix("/ReleaseRestoredWork") }, true)
        }
    }
}

extension SimulationOutcome {
    fileprivate var hasResumedAttempts: Bool {
        statistics.acceptedCommands.contains { $0.lowercased().hasSuffix(".resumeattempts") }
    }
}
