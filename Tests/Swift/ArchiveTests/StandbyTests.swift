import RaftoralBase
import RaftoralMessages
import RaftoralStorage
import XCTest

@testable import RaftoralArchive

extension ReplayBench {
    func standby(of group: GroupID = 1) throws -> Standby {
        try Standby(
            directory: group == 1 ? "/standby" : "/standby\(group)",
            address: HostPort(host: "127.0.0.1", port: UInt16(group.rawValue)), clusterID: nil, group: group,
            store: self,
            keys: .plain, machines: machines, environment: environment, limits: limits)
    }

    /// Runs a standby until it has caught up or failed.
    func follow(_ group: GroupID = 1) async throws -> StandbyReport {
        let standby = try standby(of: group)
        standby.onEvent = { [unowned standby] event in
            switch event {
            case .caughtUp, .failed: standby.stop()
            default: break
            }
        }
        _ = try await standby.run()
        return standby.report
    }

    fileprivate func seal(_ report: StandbyReport, _ proof: Promotion.Proof) async -> String {
        do {
            let seal = try await Promotion(chain: chain, standbys: [report], environment: environment).seal(proof)
            return "\(seal.members.members[0].address) after \(seal.last) waits \(seal.fenceMilliseconds)"
        } catch {
            return "\(error)"
        }
    }

    /// A leader creates each of these objects just after a promotion has found the one before it.
    fileprivate func race(upTo last: UInt64) async throws {
        let before = objects
        for index in end.last.rawValue + 1...last { try await log(upTo: index) }
        let after = objects
        objects = before
        willGet = { [unowned self] name in
            if let next = after.keys.filter({ $0 > name }).min() { objects[next] = after[next] }
            return nil
        }
    }
}

final class StandbyTests: XCTestCase {
    func testEachAttemptAtASealTakesTheBoundOfTheObjectBeforeIt() throws {
        let cases: [(UInt64?, UInt64, String)] = [
            (9_000, 4, "after 4 waits 9900"), (nil, 4, "--old-cluster-is-down"), (4_000, 210, "after 210 waits 4400"),
        ]
        for (bound, last, words) in cases {
            try ReplayBench.run { bench in
                bench.end.boundMilliseconds = 4_000
                try await bench.gap(upTo: 2)
                let report = try await bench.follow()
                bench.end.boundMilliseconds = bound
                try await bench.race(upTo: last)
                let outcome = await bench.seal(report, .archivedBound)
                XCTAssert(outcome.contains(words), outcome)
            }
        }
    }

    func testAPlannedSealFollowsTheStopEntryAndARivalAdoptsIt() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 2)
            var report = try await bench.follow()
            let early = await bench.seal(report, .stopEntries([1: 3]))
            XCTAssert(early.contains("before the stop entry 3"), early)
            try await bench.log(upTo: 3)
            let first = await bench.seal(report, .stopEntries([1: 3]))
            report.record.address = "127.0.0.1:2"
            let second = await bench.seal(report, .archivedBound)
            XCTAssertEqual([first, second], Array(repeating: "127.0.0.1:1 after 3 waits 0", count: 2))
        }
    }

    func testAStandbyPassesPruningAndAGapAndTakesTheSuccessionOnce() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 2)
            _ = try await bench.follow()
            try await bench.image(at: 7)
            try await bench.log(upTo: 5, 10)
            _ = try await Pruner(bench.chain).prune(before: 9_000)
            let report = try await bench.follow()
            XCTAssertEqual(report.index, 10)
            try await bench.gap(upTo: 13)
            try await bench.log(upTo: 15)
            _ = await bench.seal(report, .oldClusterIsDown)
            let disk = bench.environment.disk
            for _ in 0..<2 {
                let identity = try await bench.standby().run()
                XCTAssertEqual(identity?.nodeID, 10, "node 9 has made proposals")
                let stored = try StateStore.read(
                    1, directory: "/standby/state", schema: bench.machines.schema, disk: disk)
                XCTAssertEqual(stored?.blob, Array(1...15) + [0])
                stored?.database.close()
                try disk.remove("/standby/identity")
            }
        }
    }

    func testAReportIsReadAsItWasWrittenAndAMalformedOneIsNot() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 2)
            var report = try await bench.follow()
            (report.problem, report.record.seal) = ("full", bench.end)
            XCTAssertEqual(StandbyReport(try .init(decoding: report.message.encoded())), report)
            var wrong = Array(repeating: report.message, count: 6)
            (wrong[0].address, wrong[1].clusterID, wrong[2].token) = ("", "../other", "\u{1B}")
            (wrong[3].phase, wrong[4].highestProposerNodeID) = (.unrecognized(9), NodeID(.max))
            wrong[5].seal.removeLast()
            for message in wrong { XCTAssertNil(StandbyReport(message)) }
        }
    }
}
