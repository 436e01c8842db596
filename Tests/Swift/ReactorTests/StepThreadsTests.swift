import Glibc
import Synchronization
import XCTest

@testable import RaftoralReactor

final class StepThreadsTests: XCTestCase {
    func testBodiesThatBlockTakeNoMoreThreadsThanTheLimit() async {
        let threads = StepThreads(countMax: 2)
        let running = Counter()
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<20 {
                group.addTask(executorPreference: threads) {
                    running.enter()
                    sched_yield()
                    running.leave()
                }
            }
        }
        XCTAssertLessThanOrEqual(running.most, 2)
        XCTAssertLessThanOrEqual(threads.threads.count, 2)
        threads.end()
    }

    private final class Counter: Sendable {
        private let now = Atomic<Int>(0)
        private let highest = Atomic<Int>(0)

        var most: Int { highest.load(ordering: .acquiring) }

        func enter() { highest.max(now.add(1, ordering: .acquiringAndReleasing).newValue, ordering: .relaxed) }

        func leave() { now.subtract(1, ordering: .acquiringAndReleasing) }
    }
}
