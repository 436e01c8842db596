import XCTest

@testable import RaftoralSimulator

/// Short plans for what seeds have found in clusters that half work.
final class BadDayTests: XCTestCase {
    private func check(nodes: Int, shards: Int = 1, archive: Bool = false, _ steps: [String], line: UInt = #line) throws
    {
        let numbered = steps.enumerated().map { "\n\($0 + 1) \($1)" }.joined()
        var options = SimulationOptions(seed: 2)
        options.plan = try Plan("nodes \(nodes) shards \(shards) archive \(archive)" + numbered)
        XCTAssertNil(simulate(options).violation, line: line)
    }

    func testAStreamReaderNoticesARewind() throws {
        try check(
            nodes: 1, archive: true,
            ["0 function commented stream 20000", "0 function commented retried 4000", "1000 loseSite 3000 2000"])
    }

    func testALostResultOfASingleAttemptDoesNotTimeOut() throws {
        try check(nodes: 1, archive: true, ["0 function plain payment 2500", "2000 loseSite 1000 15000"])
    }

    func testARestoredParentAdoptsItsChild() throws {
        try check(
            nodes: 1, shards: 3,
            Array(repeating: "0 function commented sleep 3000 child 300", count: 4) + ["100 restoreGroup 2 4000"])
    }

    func testAHungDiskEndsNoLease() throws {
        try check(nodes: 3, ["0 function plain payment 15000", "1000 hangDisks used"])
    }

    func testASwitchWithASlowBucketEndsNoLease() throws {
        try check(
            nodes: 1, archive: true,
            (1...6).map { "\($0 * 100) function plain payment 25000" } + ["3000 switchSites 1000"])
    }

    /// The step has just begun, so its worker has only polls open until the node sends its clients away.
    func testASwitchIsAnnouncedToAWorkerThatOnlyPolls() throws {
        try check(
            nodes: 1, archive: true, ["4100 function plain empty 300 payment 20000", "4677 switchSites 1000"])
    }

    func testSlowDisksElectALeader() throws {
        try check(nodes: 3, ["0 slowDisks all 1500 killingLeader"])
    }

    func testShortPollsGetTasksFromSlowDisks() throws {
        try check(nodes: 1, ["0 slowDisks all 5000 plain"])
    }

    func testShortPollsGetTasksFromASlowShard() {
        var options = SimulationOptions(seed: 970_100_281)
        options.drawPlan()
        XCTAssertEqual(options.plan?.has("slowDisks"), true)
        XCTAssertEqual(options.plan?.shardCount, 3)
        XCTAssertNil(simulate(options).violation)
    }

    func testABacklogPassesSlowDisksWithAnyRoomForTasks() {
        for variesCaches in [false, true] {
            var options = SimulationOptions(seed: 653_259_957_153)
            options.drawPlan()
            options.variesCaches = variesCaches
            XCTAssertEqual(options.plan?.has("slowDisks"), true)
            XCTAssertNil(simulate(options).violation)
        }
    }

    func testAFullDiskThatHangsIsReportedAsDown() {
        var options = SimulationOptions(seed: 653_259_957_514)
        options.drawPlan()
        XCTAssertEqual(options.plan?.has("hangDisks"), true)
        XCTAssertNil(simulate(options).violation)
    }

    func testASlowLeaderRenewsTheLeasesOfRunsThatAreNotInMemory() throws {
        let functions = (1...30).map { "\($0 * 10) function plain retried 20000" }
        try check(nodes: 3, functions + ["5000 slowDisks followers 5000 plain"])
    }

    func testAMajorityOfHungDisksIsReportedAsDown() throws {
        try check(nodes: 3, ["0 hangDisks followers"])
        try check(nodes: 1, shards: 3, ["0 hangDisks leader"])
    }

    func testTheTimeCatchesUpWithCorrectedClocks() throws {
        try check(nodes: 3, ["0 bootClocks all stale inOutage"])
    }

    func testAClockThatIsAheadPrunesNothing() throws {
        try check(nodes: 1, archive: true, ["0 function plain empty 300", "1000 bootClocks all ahead alone"])
    }

    func testAnOrderlyStopFailsNoLongPoll() throws {
        try check(nodes: 1, ["0 function plain sleep 4000", "2000 stopInOrder all"])
    }

    func testALateResultAnswersItsPause() throws {
        try check(nodes: 1, ["0 function plain pausing 4000", "1000 cutOffApp 13000"])
    }

    func testFunctionsWaitQuietlyForAFixAndThenEnd() throws {
        let functions = Array(repeating: "0 function commented empty 300 empty 300", count: 3)
        try check(nodes: 3, ["0 badDeploy 20000"] + functions)
    }

    func testAnOlderWorkerGetsNoTaskOfFormat2() throws {
        try check(nodes: 1, ["0 olderWorker"] + Array(repeating: "0 function plain empty 300 empty 300", count: 3))
    }
}
