import RaftoralEngineMessages
import RaftoralMessages
import XCTest

@testable import RaftoralEngine

final class EarlierUpdateTests: XCTestCase {
    func test_aRunRemembersOnlyTheNewestUpdatesOfEarlierRuns() {
        let bench = Bench()
        bench.start()
        let count = UInt64(UpdatePart.earlierUpdateCountMax)
        bench.run.state.earlierUpdates = (0...count).map {
            EarlierUpdate(fingerprint: $0, askedMilliseconds: bench.now)
        }
        bench.complete(bench.take(), .continued)
        XCTAssertEqual(bench.run.state.earlierUpdates.map(\.fingerprint), Array(1...count))
    }

    func test_theTimeForARetryBeginsAgainAfterAHold() {
        let window = UpdatePart.rememberedUpdateMillisecondsMax
        for (level, isRenewed) in [(UInt32(9), false), (10, true)] {
            let bench = Bench(level: level)
            bench.start()
            let held = bench.now
            bench.run.state.earlierUpdates = [held - window, held - 1].map { EarlierUpdate(askedMilliseconds: $0) }
            XCTAssertEqual(bench.apply(.holdRun(.init(execution: bench.run.execution, holder: "move"))), .done)
            bench.now += 2 * window
            XCTAssertEqual(bench.apply(.releaseRun(.init(execution: bench.run.execution))), .done)
            XCTAssertEqual(
                bench.run.state.earlierUpdates.map(\.askedMilliseconds),
                [held - window, isRenewed ? bench.now : held - 1])
        }
    }

    func test_anUpdateThatWasRecentAtItsHoldIsRecentAtItsArrival() {
        let window = UpdatePart.rememberedUpdateMillisecondsMax
        let updates = [window, 2 * window - 1, .max].map { RecentUpdate(askedMilliseconds: $0) }
        for (held, times) in [(2 * window, [1, 9, 9].map { $0 * window }), (0, [window, 2 * window - 1, 9 * window])] {
            let unrecorded = UnrecordedState(heldMilliseconds: held, earlierUpdates: updates)
            let state = unrecorded.added(to: ExecutionState(request: .init()), at: 9 * window)
            XCTAssertEqual(state.earlierUpdates.map(\.askedMilliseconds), times)
        }
    }

    func test_aMoveTakesTheNewestInheritedSignalIDs() {
        let ids = ["a", "b", "c"].map { String(repeating: $0, count: SignalPart.movedSignalIDByteCountMax / 3) }
        XCTAssertEqual(SignalPart.moving(ids[...]).map(\.first), ["b", "c"])
        XCTAssertFalse(UnrecordedState(signalIDs: ids).isValid)
    }
}
