import RaftoralBase
import RaftoralEngineMessages
import XCTest

@testable import RaftoralEngine

final class RunFigureTests: XCTestCase {
    func test_eachWrongFigureIsNamed() {
        let use = VersionUse(WorkerVersion(deployment: "d", build: "1"), isPinned: true)
        let mistakes: [String: (Execution, Namespace) -> Void] = [
            "the size": { run, _ in run.state.signalRequestIDs.append("uncounted") },
            "the deadline": { run, _ in run.state.expiresMilliseconds = 5 },
            "the slot": { run, _ in run.slotMemory.charged = Slot(queue: "t") },
            "the version": { run, _ in run.versionMemory.counted = use },
            "the running count": { $1.runningCount += 1 },
            "the slot count": { $1.slotCounts.add(1, to: Slot(queue: "q"), isOfRuns: false) },
            "the version count": { $1.madeDeployments.runCounts[use] = 1 },
        ]
        for (figure, makeMistake) in mistakes {
            let bench = Bench()
            bench.start()
            makeMistake(bench.run, bench.machine.namespaces.standard)
            XCTAssertEqual(bench.machine.runInconsistency()?.contains("\(figure) is "), true, figure)
        }
    }
}
