import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Keys, their lines of calls, and their states.
final class ObjectTests: XCTestCase {
    private let bench = Bench.withObjects()
    private let a = callID("a")
    private let b = callID("b")
    private let c = callID("c")

    private func failureType(of id: String) -> String? {
        guard case .workflowExecutionFailedEventAttributes(let end)? = bench.run(id).history.last,
            case .applicationFailureInfo(let info)? = Temporal.Failure(reading: end.failure)?.failureInfo
        else { return nil }
        return info.type
    }

    func test_callsRunOneAtATimeInTheOrderOfTheirStarts() {
        let names = (0...30).map { "\(30 - $0)" }
        for name in names { bench.call(callID(name)) }
        bench.call(callID("x", key: "free"))
        bench.work(callID("x", key: "free"))
        for name in names {
            XCTAssertEqual(bench.holders, [callID(name)])
            bench.work(callID(name))
        }
        XCTAssertEqual(bench.log(), names)
        XCTAssertEqual(bench.log("free"), ["x"])
        XCTAssertEqual(bench.machine.namespaces.standard.keyLines, KeyLines())
    }

    func test_onlyTheMarkerOfTheCompletingTaskChangesTheState() {
        for id in [a, b, c] { bench.call(id) }
        bench.work(a)
        bench.complete(bench.take(b), .write("failed"), .failedCall)
        bench.complete(bench.take(c), .write("early"), force: true)
        bench.complete(bench.take(c), .done)
        XCTAssertEqual(bench.log(), ["a"])
    }

    func test_aStaleOrOversizedWriteFailsItsCall() {
        bench.didApply = nil
        for id in [a, b, c] { bench.call(id) }
        bench.work(a)
        bench.run(b).state.objectCall?.readVersion = "older"
        bench.work(b)
        let result = bench.complete(
            bench.take(c), .write(String(repeating: "x", count: ObjectID.objectStateByteCountMax)), .done)
        guard case .refused(.notFound) = result else { return XCTFail("the worker hears \(result)") }
        XCTAssertEqual([failureType(of: b), failureType(of: c)], ["Conflict", "BadState"])
        XCTAssertEqual(bench.log(), ["a"])
    }

    func test_aClearedKeyBeginsAnew() {
        for id in [a, b, c] { bench.call(id) }
        bench.work(a)
        bench.complete(bench.take(b), .write(nil), .done)
        XCTAssertNil(bench.state())
        bench.work(c)
        XCTAssertEqual(bench.log(), ["c"])
    }

    func test_aDeletionNeedsAFreeKeyAndTheCurrentVersion() {
        func delete(after id: String) -> ExecutionResult {
            bench.apply(.deleteObject(objectID: "raftoral/object/Log/k", version: bench.run(id).state.runID))
        }
        for id in [a, b] { bench.call(id) }
        bench.work(a)
        XCTAssertTrue(delete(after: a).refuses("open calls"))
        bench.work(b)
        XCTAssertTrue(delete(after: a).refuses("another version"))
        XCTAssertEqual([delete(after: b), delete(after: b)], [.done, .done])
        XCTAssertNil(bench.state())
    }

    func test_allCallersOfAnIDGetItsOutcomeAndOnlyItsParentEndsIt() {
        for id in ["w", "joiner", "leaver", "late"] { bench.start(id) }
        for id in ["w", "joiner", "leaver"] { bench.decide(.call(a), in: id) }
        bench.stop("leaver")
        bench.idle()
        XCTAssertFalse(bench.call(a).beginsRun)
        bench.work(a)
        bench.decide(.call(a), in: "late")
        for id in ["w", "joiner", "late"] {
            let events = bench.events(id).filter { $0.hasPrefix("child") }
            XCTAssertEqual(events, ["childWorkflowExecutionStarted", "childWorkflowExecutionCompleted"], id)
        }
        XCTAssertEqual(bench.log(), ["a"])
    }

    func test_aCallTakesALimitedNumberOfJoiners() {
        bench.didApply = nil
        bench.call(a)
        let other = ParentExecution(run: 1, execution: .init(workflowID: "other"))
        bench.run(a).state.objectCall?.joiners = Array(repeating: other, count: CallPart.joinerCountMax - 1)
        for id in ["last", "w"] {
            bench.start(id)
            bench.decide(.call(a), in: id)
            XCTAssertEqual(bench.events(id).contains("startChildWorkflowExecutionFailed"), id == "w")
        }
    }

    func test_aDelayedCallJoinsTheLineWhenItIsDue() {
        bench.start()
        bench.decide(.call(a, delay: "5000"))
        bench.decide(.call(callID("bad"), delay: "soon"))
        XCTAssertFalse(bench.has(callID("bad")))
        bench.idle(4_999)
        bench.call(b)
        bench.idle(1)
        bench.call(c)
        for id in [b, a, c] { bench.work(id) }
        XCTAssertEqual(bench.log(), ["b", "a", "c"])
    }

    func test_aWaitingCallThatIsCancelledOrTimesOutNeverRuns() {
        for id in [a, b] { bench.call(id) }
        bench.call(c) { $0.workflowRunTimeout = .init(milliseconds: 1_000) }
        bench.apply(.cancel(.init(request: .init(workflowExecution: .init(workflowID: b)))))
        bench.idle(1_000)
        bench.work(a)
        XCTAssertEqual([bench.run(b).state.status, bench.run(c).state.status], [.canceled, .timedOut])
        XCTAssertEqual(bench.holders, [])
    }

    func test_aFullBacklogRefusesOnlyNewCallsOfClients() {
        bench.limit(.keyBacklog, to: 1)
        for id in [a, b] { XCTAssertTrue(bench.call(id).beginsRun) }
        XCTAssertTrue(bench.call(c).refuses("backlog of 1 calls"))
        XCTAssertFalse(bench.call(b).refuses("backlog"))
        bench.start()
        bench.decide(.call(c))
        XCTAssertTrue(bench.has(c))
    }

    func test_onlyTheGrantOfTheNextCallActsAndOnlyOnce() {
        bench.start()
        bench.decide(.call(a))
        for id in [b, c] { bench.call(id) }
        bench.terminate()
        XCTAssertEqual(bench.machine.objects.callsWithFreeKeys(), [bench.run(b).id.index])
        for id in [c, b, b, c] { bench.apply(.grantKey(run: bench.run(id).id.index)) }
        XCTAssertEqual(bench.holders, [b])
        XCTAssertEqual(bench.events(b).count, 3)
    }

    func test_aCallIsResetOnlyWithItsKeyAndTheCurrentState() {
        for id in [a, b] { bench.call(id) }
        bench.complete(bench.take(a), force: true)
        bench.complete(bench.take(a), force: true)
        XCTAssertTrue(bench.reset(bench.run(a), to: 8).beginsRun)
        XCTAssertEqual(bench.holders, [a])
        bench.complete(bench.take(a), .failedCall)
        let failed = bench.run(a)
        XCTAssertTrue(bench.reset(failed, to: 5).refuses("another call holds"))
        bench.work(b)
        XCTAssertTrue(bench.reset(failed, to: 11).refuses("first-task"))
        XCTAssertTrue(bench.reset(failed, to: 5).beginsRun)
        bench.work(a)
        XCTAssertEqual(bench.log(), ["b", "a"])
        for run in [failed, bench.run(a)] { XCTAssertTrue(bench.reset(run, to: 5).refuses("has completed")) }
        bench.idle(2 * Bench.callRetention)
        XCTAssertEqual(bench.machine.cache.runs.filter { !$0.state.isDeleted }.map(\.kind), [.object])
    }
}
