import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralStorage
import XCTest

@testable import RaftoralArchive

extension ReplayBench {
    fileprivate func write(to other: GroupID) async throws {
        group = other
        end = try await chain.end() ?? ObjectHeader(.entries)
    }

    fileprivate func chains() async throws -> GroupChains {
        let chains = GroupChains(chain)
        try await chains.refresh()
        return chains
    }

    /// Group 1 has entries up to 10, of which entry 4 splits group 2 off.
    fileprivate func split(since milliseconds: Int64 = 3_001) async throws {
        if end.last == 0 {
            try await gap(upTo: 2)
            try await log(upTo: 3)
        }
        end.members.groups = [GroupRecord(groupID: 2, phase: .planned, sourceGroupID: 1)]
        end.announceBranches(of: 1, split: ListMachine().split, since: milliseconds)
        try await log(upTo: 5, 10)
    }

    fileprivate func beginSecondGroup(upTo last: UInt64) async throws {
        guard case .continuing(let gap) = try await ChainOpening.of(2, parent: chain, splitIndex: 4) else {
            return XCTFail("the source has archived the split")
        }
        group = 2
        try await append(LogObject(gap))
        try await log(upTo: last)
    }

    /// Returns the indexes of the cut, or the refusal.
    fileprivate func promote(
        _ reports: [StandbyReport], _ proof: Promotion.Proof = .oldClusterIsDown, _ choice: Cut.Choice? = nil
    ) async -> String {
        var promotion = Promotion(chain: chain.chain(ofGroup: 1), standbys: reports, environment: environment)
        promotion.choice = choice
        do {
            _ = try await promotion.seal(proof)
            let positions = try await chain.storedCut()?.positions ?? []
            return "\(positions.map(\.point.index.rawValue))"
        } catch {
            return "\(error)"
        }
    }

    fileprivate func promotedState(of group: GroupID) async throws -> [UInt8]? {
        let identity = try await standby(of: group).run()
        XCTAssertEqual(identity?.groups, [0, group])
        let directory = group == 1 ? "/standby/state" : "/standby\(group)/state"
        let stored = try StateStore.read(group, directory: directory, schema: machines.schema, disk: environment.disk)
        defer { stored?.database.close() }
        return stored?.blob
    }
}

final class GroupChainsTests: XCTestCase {
    func testAPlanIsAnnouncedFromItsSplitUntilItsAbort() {
        var header = ObjectHeader(.entries)
        header.members.groups = [
            GroupRecord(groupID: 2, phase: .planned, sourceGroupID: 1),
            GroupRecord(groupID: 3, phase: .serving, firstMilliseconds: 15),
            GroupRecord(groupID: 4, phase: .serving, sourceGroupID: 3),
        ]
        func announce(_ phase: SplitState.Phase?, at time: Int64) -> [String] {
            header.announceBranches(
                of: 1, split: phase.map { SplitState(plan: 2, index: 4, founders: [], phase: $0) }, since: time)
            return header.branches.map { "\($0.group) since \($0.sinceMilliseconds)" }
        }
        XCTAssertEqual(announce(nil, at: 10), ["3 since 15"])
        XCTAssertEqual(announce(.frozen, at: 20), ["2 since 20", "3 since 15"])
        XCTAssertEqual(announce(.frozen, at: 30), ["2 since 20", "3 since 15"])
        XCTAssertEqual(announce(.aborted, at: 40), ["3 since 15"])
    }

    func testTheCommonTimeWaitsForEachChainAndAvoidsAllGaps() throws {
        try ReplayBench.run { bench in
            try await bench.split()
            var times = [try await bench.chains().commonMilliseconds()]
            try await bench.beginSecondGroup(upTo: 7)
            times.append(try await bench.chains().commonMilliseconds())
            try await bench.gap(upTo: 12)
            try await bench.log(upTo: 20)
            times.append(try await bench.chains().commonMilliseconds())
            try await bench.write(to: 1)
            try await bench.log(upTo: 14)
            let chains = try await bench.chains()
            XCTAssertEqual(times + [chains.commonMilliseconds()], [3_000, 6_999, 6_999, 13_999])
            XCTAssertEqual(chains.commonSpans(from: [1: 2_000, 2: 4_000]), [2_000...6_999, 12_000...13_999])
            let cases: [(Int64, [LogIndex]?)] = [
                (3_999, [3]), (4_000, [4, 4]), (8_000, nil), (12_500, [12, 12]), (14_000, nil),
            ]
            for (time, indexes) in cases {
                let cut = try? await chains.cut(at: time)
                XCTAssertEqual(cut?.positions.map(\.point.index), indexes, "\(time)")
            }
        }
    }

    func testPruningKeepsWhatASplitGroupAndAGroupThatIsDownNeed() throws {
        try ReplayBench.run { bench in
            try await bench.split()
            try await bench.beginSecondGroup(upTo: 5)
            let without = try await bench.chains().pruningMilliseconds(of: 1, keepingFrom: 9_000)
            try await bench.image(at: 6)
            try await bench.log(upTo: 8)
            let with = try await bench.chains().pruningMilliseconds(of: 1, keepingFrom: 9_000)
            XCTAssertEqual([without, with], [3_999, 7_999])
        }
    }

    func testStandbysStopAtTheCommonTimeAndTheFirstCutHolds() throws {
        try ReplayBench.run { bench in
            try await bench.split()
            try await bench.beginSecondGroup(upTo: 7)
            let reports = [try await bench.follow(1), try await bench.follow(2)]
            XCTAssertEqual(reports.map(\.index), [6, 6])
            let alone = await bench.promote([reports[0]])
            XCTAssert(alone.contains("No standby follows group 2"), alone)
            let outcomes = [await bench.promote(reports), await bench.promote(reports, .oldClusterIsDown, .newest)]
            XCTAssertEqual(outcomes, ["[6, 6]", "[6, 6]"])
            for group: GroupID in [1, 2] {
                let state = try await bench.promotedState(of: group)
                XCTAssertEqual(state, [1, 2, 3, 4, 5, 6, 0])
            }
        }
    }

    func testAPromotionAsksBeforeItLosesMuchAndStopEntriesLoseNothing() throws {
        try ReplayBench.run { bench in
            try await bench.split()
            let early = await bench.promote([try await bench.follow()], .stopEntries([1: 10, 2: 41]))
            XCTAssert(early.contains("before the stop entry 41"), early)
            try await bench.beginSecondGroup(upTo: 41)
            let reports = [try await bench.follow(1), try await bench.follow(2)]
            let cases: [(Promotion.Proof, String)] = [
                (.stopEntries([1: 10]), "group 2 has not stopped"), (.archivedBound, "--old-cluster-is-down"),
                (.oldClusterIsDown, "group 1 is 31 s behind"), (.stopEntries([1: 10, 2: 41]), "[10, 41]"),
            ]
            for (proof, words) in cases {
                let outcome = await bench.promote(reports, proof)
                XCTAssert(outcome.contains(words), outcome)
            }
        }
    }

    func testAChainThatHasNotBegunIsSealedAndAStandbyAfterTheCutBeginsAgain() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 2)
            try await bench.log(upTo: 3)
            _ = try await bench.follow()
            try await bench.split(since: 3_000)
            let report = try await bench.follow()
            XCTAssertEqual(report.index, 3)
            let outcome = await bench.promote([report])
            let (state, second) = (try await bench.promotedState(of: 1), try await bench.chain.chain(ofGroup: 2).end())
            XCTAssertEqual(outcome, "[2]")
            XCTAssertEqual(state, [1, 2, 0])
            XCTAssertEqual(second?.kind, .seal)
        }
    }
}
