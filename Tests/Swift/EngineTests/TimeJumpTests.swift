import RaftoralBase
import RaftoralEngineMessages
import XCTest

@testable import RaftoralEngine

final class TimeJumpTests: XCTestCase {
    func test_aRunExpiresByElapsedTimeAndNeverReturns() {
        var random = SeededRandom(seed: 5)
        var (jumps, times) = (TimeJumps(), [Int64(1_000)])
        for _ in 0..<300 {
            var now = times[times.count - 1]
            if random.next() % 25 == 0 {
                jumps.all.append(TimeJump(fromMilliseconds: now, toMilliseconds: now + 70))
                now += 70
            }
            times.append(now + 1)
        }
        for (tick, now) in times.enumerated().dropFirst(41) {
            XCTAssertTrue((times[tick - 40]..<times[tick - 39]).contains(jumps.time(40, before: now)))
            XCTAssertGreaterThan(jumps.time(40, before: jumps.end(of: 41, since: times[tick - 41])), times[tick - 41])
        }
    }

    func test_onlyTheNewestLongGapsAreRemembered() {
        let (engine, gap) = (Bench(level: Version.protocolLevel).machine, TimeJumps.jumpMillisecondsMin)
        let restarted = ProposalID(node: 9, incarnation: 2, sequence: 1)
        TimeJumps.note(in: engine, from: 1, to: gap, by: restarted)
        XCTAssertEqual(engine.namespaces.jumps.all, [])
        for count in Int64(1)...20 {
            TimeJumps.note(in: engine, from: count * gap, to: (count + 1) * gap, by: restarted)
        }
        XCTAssertEqual(engine.namespaces.jumps.all.count, TimeJumps.jumpCountMax)
        XCTAssertEqual(engine.storedState.jumps.last?.toMilliseconds, 21 * gap)
    }
}
