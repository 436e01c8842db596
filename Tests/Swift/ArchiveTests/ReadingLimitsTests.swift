import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import XCTest

@testable import RaftoralArchive

/// Each wait ends in the next turn of the loop, and moves the time on.
private final class SkippingClock: RaftoralBase.Clock {
    var now: Nanoseconds = 0
    let wallMilliseconds: Int64 = 0
    var willWait: (_ milliseconds: UInt64) -> Void = { _ in }
    private let real: any RaftoralBase.Clock

    init(in bench: ReplayBench) {
        real = bench.environment.clock
        bench.environment.clock = self
    }

    func schedule(after delay: Nanoseconds, _ action: @escaping () -> Void) -> any ScheduledTimer {
        now += delay
        willWait(delay / .milliseconds(1))
        return real.schedule(after: 0, action)
    }
}

final class ReadingLimitsTests: XCTestCase {
    func testOnlyAnUnavailableStoreGetsSixAttempts() throws {
        try ReplayBench.run { bench in
            let clock = SkippingClock(in: bench)
            for kind in [ObjectStoreError.Kind.unavailable, .refused] {
                var waits: [UInt64] = []
                clock.willWait = { waits.append($0) }
                bench.willGet = { _ in ObjectStoreError(kind, "down") }
                _ = try? await RetryingStore(bench, clock: clock) { _ in }.get("a", byteCountMax: 1)
                XCTAssertEqual(waits, kind == .refused ? [] : [200, 400, 800, 1_600, 3_200])
            }
        }
    }

    func testAPartOfAnImageGetsFourAttempts() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            var count = 0
            bench.willGet = { name in
                guard name.hasSuffix("/0") else { return nil }
                count += 1
                return ObjectStoreError(.unavailable, "down")
            }
            _ = try? await bench.replayer().advance(to: .end)
            XCTAssertEqual(count, 4)
        }
    }

    func testListsThatNeverEndAreRefused() throws {
        try ReplayBench.run { bench in
            let (chain, page) = (bench.chain, [String](repeating: "foreign", count: 1_000))
            let calls: [(String, () async throws -> Any)] = [
                ("over 1000000 objects", { try await chain.allNames(in: "images/") }),
                ("did not write", { try await chain.logNames(after: 0, countMax: 1) }),
                ("too many folders", { try await ArchiveChain.clusterIDs(in: bench) }),
            ]
            for (words, call) in calls {
                var count = 0
                bench.willList = { _, countMax in
                    count += 1
                    return Array(page.prefix(countMax))
                }
                do {
                    _ = try await call()
                    XCTFail(words)
                } catch {
                    XCTAssertTrue("\(error)".contains(words) && count == 1_000, "\(error) after \(count) lists")
                }
            }
        }
    }

    func testAReplayListsTheLogAfterFourNewObjectsOr10Seconds() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            let (clock, folder) = (SkippingClock(in: bench), bench.chain.names.logFolder)
            let replayer = bench.replayer()
            let rounds: [(second: UInt64, objectCount: Int, lists: Bool)] = [
                (0, 0, true), (1, 3, false), (2, 4, true), (9, 0, false), (10, 0, true),
            ]
            for round in rounds {
                for _ in 0..<round.objectCount { try await bench.log(upTo: bench.end.last.rawValue + 1) }
                var hasListed = false
                bench.willList = { prefix, _ in
                    if prefix == folder { hasListed = true }
                    return nil
                }
                clock.now = .seconds(round.second)
                _ = try await replayer.advance(to: .end)
                XCTAssertEqual(hasListed, round.lists, "\(round)")
            }
        }
    }

    func testAReplayApplies256EntriesInOneTurn() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            try await bench.log(upTo: 600)
            bench.limits = Limits()
            let clock = SkippingClock(in: bench)
            let replayer = bench.replayer()
            var reached: [LogIndex] = []
            clock.willWait = { [unowned replayer] _ in reached.append(replayer.index) }
            _ = try await replayer.advance(to: .end)
            XCTAssertEqual(reached, [257, 513, 600])
        }
    }

    func testAStandbyPollsEachSecondAndWaitsUpToAMinuteAfterRefusals() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            let clock = SkippingClock(in: bench)
            let standby = try bench.standby()
            var seconds: [UInt64] = []
            clock.willWait = { [unowned standby] milliseconds in
                seconds.append(milliseconds / 1_000)
                if seconds.count == 10 { standby.stop() }
            }
            bench.willGet = { _ in (2..<9).contains(seconds.count) ? ObjectStoreError(.refused, "denied") : nil }
            bench.willList = { [names = bench.chain.names] prefix, _ in
                // A listed object makes the standby read in every round.
                (2..<9).contains(seconds.count) && prefix == names.logFolder ? [names.log(2)] : nil
            }
            _ = try await standby.run()
            XCTAssertEqual(seconds, [1, 1, 2, 4, 8, 16, 32, 60, 60, 1])
        }
    }

    func testAStandbyMakesItsStateDurableAfter10Seconds() throws {
        for (lastSecond, durable) in [(9, 1), (10, 2)] as [(UInt64, LogIndex)] {
            try ReplayBench.run { bench in
                try await bench.gap(upTo: 1)
                try await bench.log(upTo: 2)
                let clock = SkippingClock(in: bench)
                let standby = try bench.standby()
                clock.willWait = { [unowned standby, unowned clock] _ in
                    if clock.now > .seconds(lastSecond) { standby.stop() }
                }
                _ = try await standby.run()
                bench.willGet = { _ in ObjectStoreError(.unavailable, "down") }
                let restarted = bench.replayer(in: "/standby/state")
                _ = try? await restarted.advance(to: .end)
                XCTAssertEqual(restarted.index, durable)
            }
        }
    }
}
