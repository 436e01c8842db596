import Foundation
import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Callers derive the ids of their calls as the SDKs do. Whatever is reset without consent, each call acts once.
final class RandomCallTests: XCTestCase {
    private var bench = Bench()
    private var random = SeededRandom(seed: 0)
    private var completed: [String] = []
    private var resetCount = 0
    private var refusalCount = 0

    /// `RAFTORAL_CALL_SEEDS` sets the number of streams.
    func test_noResetLosesOrRepeatsACall() {
        let count = ProcessInfo.processInfo.environment["RAFTORAL_CALL_SEEDS"].flatMap { UInt64($0) } ?? 0
        for seed in 1...max(12, count) {
            bench = Bench.withObjects()
            random = SeededRandom(seed: seed)
            completed = []
            bench.start()
            for _ in 0..<80 {
                step()
                bench.idle(draw(6) == 0 ? Bench.callRetention * Int64(1 + draw(4)) / 2 : 1_000)
                let isBusy = bench.machine.cache.runs.contains { $0.call.isOne && $0.isRunning }
                XCTAssertEqual(bench.holders.count, isBusy ? 1 : 0, "seed \(seed)")
            }
            XCTAssertEqual(bench.log().map { callID($0) }, completed, "seed \(seed)")
            XCTAssertEqual(Set(completed).count, completed.count, "seed \(seed): \(story)")
        }
        XCTAssertGreaterThan(min(resetCount, refusalCount), 20)
    }

    private var story: [String] {
        bench.machine.cache.runs.map { run in
            let times = "\(run.state.startedMilliseconds)-\(run.state.closedMilliseconds)"
            let parent = run.state.parent?.run ?? 0
            return
                "\(run.id.index) \(run.request.workflowID) \(times) \(run.state.status), parent \(parent), reset \(run.state.resetRun)"
        }
    }

    private func draw(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
    private func one<Value>(of values: [Value]) -> Value? { values.isEmpty ? nil : values[draw(values.count)] }

    private func events(_ type: Temporal.EventType, of run: Execution) -> [Int64] {
        (1...run.history.count).filter { run.history.event($0)?.eventType == type }
    }

    private func step() {
        let runs = bench.machine.cache.runs.filter { $0.kind == .workflow && !$0.state.isDeleted }
        guard draw(4) > 0, let run = one(of: runs.filter { $0.isRunning && !$0.call.waitsForKey }) else {
            guard let base = one(of: Array(runs.suffix(draw(2) == 0 ? 3 : 100))) else { return }
            let result = bench.reset(base, to: one(of: events(.workflowTaskCompleted, of: base)) ?? 4)
            if result.beginsRun { resetCount += 1 }
            if result.refuses("--allow-repeats") { refusalCount += 1 }
            return
        }
        let id = run.request.workflowID
        if draw(16) == 0 { return bench.stop(id) }
        if draw(12) == 0 { return bench.decide(.failedCall, in: id) }
        guard run.call.isOne else { return decide(in: run, choice: draw(12)) }
        bench.work(id)
        completed.append(id)
    }

    /// The input of a caller is the stem of its ids.
    private func decide(in run: Execution, choice: Int) {
        let id = run.request.workflowID
        guard case .workflowExecutionStartedEventAttributes(let start)? = run.history[1] else { return }
        let stem = String(decoding: start.input, as: UTF8.self)
        let name = "\(stem).\(events(.startChildWorkflowExecutionInitiated, of: run).count)"
        switch choice {
        case 0:
            bench.decide(.continueAsNewWorkflowExecutionCommandAttributes(.init(input: Array("\(stem)+".utf8))), in: id)
        case 1:
            let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: name, workflowType: .init(name: "t"), input: Array(name.utf8))
            bench.decide(.startChildWorkflowExecutionCommandAttributes(child), in: id)
            // A reset knows only of the calls that were made before it.
            decide(in: bench.run(name), choice: 5)
        case 2...4: bench.decide(.write(nil), in: id)
        default: bench.decide(.call(callID(name), choice % 2 == 0 ? .terminate : .abandon), in: id)
        }
    }
}
