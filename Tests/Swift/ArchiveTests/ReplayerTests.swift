import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRaft
import RaftoralStorage
import XCTest

@testable import RaftoralArchive

extension Replayer {
    fileprivate func expect(_ state: some Sequence<UInt8>, at target: ReplayTarget = .end, line: UInt = #line)
        async throws
    {
        _ = try await reach(target)
        XCTAssertEqual((machine as? ListMachine)?.indexes, Array(state), line: line)
    }

    fileprivate func expectRefusal(_ words: String, at target: ReplayTarget = .end, line: UInt = #line) async {
        do {
            let point = try await reach(target)
            XCTFail("it has reached \(point)", line: line)
        } catch {
            XCTAssert("\(error)".contains(words), "\(error)", line: line)
        }
    }
}

final class ReplayerTests: XCTestCase {
    func testEachIndexAndTimeGivesItsStateUnlessItIsInAGap() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 2)
            try await bench.image(at: 7)
            try await bench.log(upTo: 5, 10)
            try await bench.gap(upTo: 13)
            try await bench.log(upTo: 14, 16)
            let survey = try await ArchiveSurvey(bench.chain)
            XCTAssertEqual(survey.ranges.flatMap { [$0.first.index, $0.last.index] }, [2, 10, 13, 16])
            let inGap = "(entry 10) and 1970-01-01T00:00:13.000Z (entry 13)"
            let refusals: [UInt8: String] = [1: "(entry 2)", 11: inGap, 12: inGap, 17: "(entry 16)"]
            let stepping = bench.replayer()
            for index in UInt8(1)...17 {
                let (exact, time) = (
                    ReplayTarget.index(LogIndex(UInt64(index))), ReplayTarget.time(Int64(index) * 1_000)
                )
                let fresh = [bench.replayer(in: "/a\(index)"), bench.replayer(in: "/b\(index)")]
                for (replayer, target) in zip(fresh + [stepping], [exact, time, exact]) {
                    if let words = refusals[index] {
                        await replayer.expectRefusal(words, at: target)
                        if index > 1 { XCTAssertThrowsError(try survey.check(target)) }
                    } else {
                        try survey.check(target)
                        try await replayer.expect(1...index, at: target)
                    }
                }
            }
        }
    }

    func testARestartContinuesAfterTheLastBatchWithoutAnImage() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            try await bench.log(upTo: 3, 11)
            let (first, second) = (bench.replayer(), bench.replayer())
            try await first.expect(1...11)
            await first.close()
            bench.objects = bench.objects.filter { !$0.key.contains("image") }
            var replayed: [LogIndex] = []
            second.onEntry = { replayed.append($0.index) }
            try await second.expect(1...11)
            XCTAssertEqual(replayed, [10, 11])
            try await bench.log(upTo: 12, 13, 14, 15, 16, 17, 18)
            try await second.expect(1...18)
        }
    }

    func testAReplayContinuesAfterEachFailedRead() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            try await bench.log(upTo: 3, 9)
            try await bench.gap(upTo: 12)
            var (seen, replayer) = (Set<String>(), bench.replayer())
            try await replayer.expect([1], at: .index(1))
            bench.willGet = { seen.insert($0).inserted ? ObjectStoreError(.unavailable, "busy") : nil }
            for _ in 0..<2 { await replayer.expectRefusal("busy") }
            try await replayer.expect(1...12)
            bench.willGet = { $0.hasSuffix("/0") ? ObjectStoreError(.unavailable, "down") : nil }
            replayer = bench.replayer(in: "/other")
            await replayer.expectRefusal("down")
        }
    }

    func testASealBelowTheFloorIsVoid() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 3)
            let (replayer, stale) = (bench.replayer(), bench.end)
            try await replayer.expect(1...3)
            try await bench.image(at: 8)
            try await bench.log(upTo: 6, 9)
            _ = try await Pruner(bench.chain).prune(before: .max)
            bench.end = stale
            try await bench.seal(for: "void")
            try await replayer.expect(1...9)
        }
    }

    func testASuccessorWithoutAnImageBeginsInItsPredecessors() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 2)
            try await bench.image(at: 9)
            try await bench.log(upTo: 4)
            try await bench.seal(for: "second")
            try await bench.replayer(in: "/sealed").expect(1...4)
            try await bench.succeed()
            try await bench.log(upTo: 6)
            try await bench.seal(for: "newest")
            try await bench.succeed()
            try await bench.log(upTo: 8)
            let chosen = try await ArchiveChain.choose(nil, in: bench, keys: .plain, work: bench.environment.work)
            XCTAssertEqual(chosen.clusterID, "newest")
            try await bench.replayer().expect([1, 2, 3, 4, 0, 6, 0, 8])
            await bench.replayer(in: "/early").expectRefusal("--cluster second", at: .index(6))
            let name = chosen.chain(of: "old").names.log(3)
            bench.objects[name] = nil
            let verification = Verification(chosen, executor: bench.environment.executor) { _ in }
            try await verification.run()
            XCTAssertEqual(verification.problems.map { $0.contains("\(name) is missing") }, [true])
        }
    }

    func testAnotherHistoryAndAHigherLevelAreRefused() throws {
        let changes: [(String, (inout ObjectHeader) -> Void)] = [
            ("06 is foreign", { $0.digestAfter ^= 1 }), ("06 is too new", { $0.protocolLevel = .max }),
        ]
        for (words, change) in changes {
            try ReplayBench.run { bench in
                try await bench.gap(upTo: 2)
                try await bench.log(upTo: 5)
                change(&bench.end)
                try await bench.log(upTo: 8)
                let replayer = bench.replayer()
                for _ in 0..<2 { await replayer.expectRefusal(words) }
                XCTAssertEqual(replayer.index, 5)
            }
        }
    }

    func testALongLogIsReadAheadOnlyWithinTheLimits() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            for last in UInt64(2)...1_100 { try await bench.log(upTo: last) }
            var (readCount, takenCount, leadMax) = (0, 0, 0)
            bench.willGet = { _ in
                (readCount, leadMax) = (readCount + 1, max(leadMax, readCount - takenCount))
                return nil
            }
            let stream = LogStream(bench.chain, from: 1, executor: bench.environment.executor)
            while case .object = try await stream.next() { takenCount += 1 }
            XCTAssertEqual([readCount, takenCount], [1_100, 1_100])
            XCTAssert((2...256).contains(leadMax), "\(leadMax)")
            bench.objects = bench.objects.mapValues { $0 + [0] }
            let verification = Verification(bench.chain, executor: bench.environment.executor) { _ in }
            try await verification.run()
            XCTAssertEqual(verification.problems.count, Verification.archiveProblemCountMax)
        }
    }

    func testAnExtractSpendsAllNodeIDsAndReportsAnotherProgram() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            let change = ConfChange(changes: [ConfChangeSingle(kind: .addLearner, node: 5)])
            var (header, programs) = (bench.end.next(.entries), [String]())
            header.program = "0.0.1"
            let entry = Entry(term: 1, index: 2, kind: .confChange, data: change.encoded())
            try await bench.append(LogObject(header, entries: [entry]))
            try await Extraction.run(
                chain: bench.chain, target: .end, out: "/out/backup", machines: bench.machines,
                environment: bench.environment, limits: bench.limits
            ) { if case .otherProgram(let name) = $0 { programs.append(name) } }
            let backup = try BackupFile.read(
                "/out/backup", group: 1, schema: bench.machines.schema, disk: bench.environment.disk)
            XCTAssertEqual(try MembershipState(decoding: backup.info.directory).removedNodeIDs, [2, 5, 9])
            XCTAssertEqual(programs, ["0.0.1"])
        }
    }

    func testADeepVerificationNamesTheImageThatTheLogDoesNotLeadTo() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            try await bench.image(at: 3)
            let wrong = try await bench.image(at: 5, state: [1, 2, 3, 5]).image
            try await bench.log(upTo: 4, 8)
            let deep = DeepVerification(
                bench.chain, machines: bench.machines, environment: bench.environment, limits: bench.limits
            ) { _ in }
            try await deep.run(replayingIn: "/a", comparingIn: "/b")
            let name = bench.chain.describe(try XCTUnwrap(wrong))
            XCTAssertEqual(deep.problems.map { $0.hasPrefix(name + " differs") }, [true])
            XCTAssertEqual(deep.imageCount, 2)
        }
    }
}
