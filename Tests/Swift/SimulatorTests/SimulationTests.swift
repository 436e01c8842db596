import Foundation
import RaftoralCluster
import RaftoralNode
import RaftoralBase
import XCTest

@testable import RaftoralSimulator

final class SimulationTests: XCTestCase {
    private func run(_ seed: UInt64, _ change: (inout SimulationOptions) -> Void = { _ in }) -> SimulationOutcome {
        var options = SimulationOptions(seed: seed)
        options.faultSeconds = 20
        change(&options)
        return simulate(options)
    }

    /// Workers that came later would have these seeds take another course.
    private func runWithoutWorkers(_ seed: UInt64) -> SimulationOutcome {
        run(seed) {
            $0.faultSeconds = 60
            $0.usesWorkers = false
        }
    }

    func testCalmWorld() {
        let outcome = run(1) { $0.profile = .calm }
        XCTAssertNil(outcome.violation)
        XCTAssertGreaterThan(outcome.statistics.workflowsEnded, 20)
        XCTAssertGreaterThan(outcome.statistics.variableOperations, 20)
        // Without faults nothing is left in doubt, and the first leader of each group stays.
        XCTAssertEqual(outcome.statistics.unknownOutcomes, 0)
        XCTAssertEqual(outcome.statistics.workflowsEnded, outcome.statistics.workflowsStarted)
    }

    func testCalmWorldWithWorkers() {
        let outcome = run(1) {
            $0.profile = .calm
            $0.profile?.workerThinkMilliseconds = 500
        }
        XCTAssertNil(outcome.violation)
        XCTAssertGreaterThan(outcome.statistics.executionsEnded, 10)
        XCTAssertGreaterThan(outcome.statistics.signals, 10)
        XCTAssertEqual(outcome.statistics.executionsEnded, outcome.statistics.executionsStarted)
    }

    func testWorkersMisbehaveWhereNothingElseFails() {
        var lives = 0
        for seed in UInt64(1)...3 {
            let outcome = run(seed) {
                $0.profile = .calm
                $0.profile?.workerThinkMilliseconds = 500
                $0.profile?.workerTroubleMilliseconds = 700
            }
            XCTAssertNil(outcome.violation, "seed \(seed)")
            XCTAssertEqual(outcome.statistics.executionsEnded, outcome.statistics.executionsStarted, "seed \(seed)")
            lives += outcome.statistics.workerLives
        }
        XCTAssertGreaterThan(lives, 10)
    }

    /// Without the injected bug, tasks of dead polls go to others at once: nothing waits for a timeout.
    func testTasksOfDeadPollsAreReturned() {
        for seed in UInt64(1)...2 { XCTAssertNil(run(seed) { $0.beCalmWithDyingPolls() }.violation, "seed \(seed)") }
    }

    func testSeedsPass() {
        for seed in Variants.seeds(few: 2, all: 6) {
            let outcome = run(seed)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            XCTAssertGreaterThan(outcome.statistics.workflowsEnded, 0, "seed \(seed)")
        }
    }

    /// Seeds that have found bugs, with what they found. Faults that are added later change what a seed does; the bugs have
    /// tests of their own where that could be had.
    func testSeedsThatFoundBugs() {
        let seeds: [UInt64] = [
            // A call that met a GOAWAY between its turn's beginning and end failed with INTERNAL.
            82, 84,
            // A node whose disk failed while it started counted as started.
            265,
            // A node that was out of the directory led another group, and never heard that it was.
            940_341,
            // The voter with the longest log had forgotten that a third one was committed.
            940_599,
            // Two leaders told each other that no majority had room, each because of the other.
            970_733,
            // No disk knew that a change of the members was committed, and the old ones were gone.
            1_200_088, 1_200_091,
        ]
        for seed in Variants.every(4, of: seeds) { XCTAssertNil(runWithoutWorkers(seed).violation, "seed \(seed)") }
    }

    /// An entry behind one that added a fourth voter was committed by a leader that still counted three: rightly, but the
    /// check went by the four of who applied it.
    func testSeedThatFoundAMistakeOfTheChecker() {
        XCTAssertNil(runWithoutWorkers(700_153).violation)
    }

    /// A byte of an image flipped after the image had been checked, and before it became the store: the node named the store,
    /// and the check knew of the image only.
    func testSeedThatFoundDamageUnderAnotherName() {
        XCTAssertNil(runWithoutWorkers(2_100_018).violation)
    }

    /// A node that was being removed was taken for a copy of itself, and ended with the wrong advice.
    func testSeedThatFoundARemovedNodeRefusedAsACopy() {
        XCTAssertNil(run(681_662_102_134) { $0.faultSeconds = 60 }.violation)
    }

    /// Bytes flip on disks: nodes refuse to start from them and are replaced or repaired, or are unharmed.
    func testFlippedBytes() {
        var flipped = 0
        var replaced = 0
        var repaired = 0
        // Which byte a seed hits changes with the layout of the files, so further seeds follow until each outcome was seen.
        for seed in UInt64(1)...40
        where seed <= (Variants.areAll ? 8 : 1) || flipped < 8 || replaced == 0 || repaired == 0 {
            let outcome = run(seed) { $0.weights = [.flipByte: 2, .kill: 1, .powerLoss: 1] }
            XCTAssertNil(outcome.violation, "seed \(seed)")
            flipped += outcome.statistics.flippedBytes
            replaced += outcome.statistics.replacedMachines
            repaired += outcome.statistics.repairedMachines
        }
        XCTAssertGreaterThanOrEqual(flipped, 8)
        XCTAssertGreaterThan(replaced, 0)
        XCTAssertGreaterThan(repaired, 0)
    }

    func testFiveNodes() {
        XCTAssertNil(run(11) { $0.nodeCount = 5 }.violation)
    }

    func testOtherSeedsTakeOtherCourses() {
        XCTAssertNotEqual(run(1).traceHash, run(2).traceHash)
    }

    /// Dictionaries and sets are ordered differently in each process: whatever goes through them unsorted shows here.
    func testTwoProcessesTakeTheSameCourse() throws {
        let runs =
            [3, 5, 52].map { "--seed \($0) --seconds 20" } + ["--seed 1 --features \(Self.allFeatures) --shards"]
        for arguments in Variants.every(3, of: runs) {
            let hashes = try (0..<2).map { _ in try traceLine(arguments) }
            XCTAssertTrue(hashes[0].contains("trace "), hashes[0])
            XCTAssertEqual(hashes[0], hashes[1])
        }
    }

    private static let allFeatures = Feature.allCases.filter { $0 != .lastingFaults && !$0.isOfBadDays }.map(\.rawValue)
        .joined(
            separator: ",")

    private func traceLine(_ arguments: String) throws -> String {
        let process = Process()
        process.executableURL = Bundle(for: Self.self).bundleURL.appendingPathComponent("raftoral-sim")
        process.arguments = arguments.components(separatedBy: " ") + ["--trace"]
        let output = Pipe()
        process.standardOutput = output
        try process.run()
        let data = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        XCTAssertEqual(process.terminationStatus, 0)
        // The other lines tell how long it took.
        return String(decoding: data, as: UTF8.self).split(separator: "\n").first { $0.hasPrefix("seed ") }
            .map(String.init) ?? ""
    }

    /// Leaving out what an injected bug does not need leaves a schedule that still shows it.
    func testMinimise() throws {
        var options = SimulationOptions(seed: 1)
        options.faultSeconds = 10
        options.bugs = [.readsClockInApply]
        let outcome = simulate(options)
        let rule = try XCTUnwrap(outcome.violation?.invariant)
        let smallest = minimise(outcome, options, attemptCountMax: 20)
        XCTAssertEqual(smallest.outcome.violation?.invariant, rule)
        XCTAssertLessThanOrEqual(
            smallest.outcome.schedule.count - smallest.options.leftOut.count, outcome.schedule.count)
    }
}
