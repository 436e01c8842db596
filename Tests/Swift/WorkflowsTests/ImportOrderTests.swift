import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralStorage
import RaftoralTemporalMessages
import XCTest

final class ImportOrderTests: XCTestCase {
    /// One replica answers from its cache, and the other one from its store.
    func test_replicasAgreeOnTheNewestRunWhateverIsImportedAndDeleted() throws {
        let (cached, stored) = (try makeGroup(seed: 1), try makeGroup(seed: 1) { $0.workflow.cachedRunCountMax = 0 })
        var (random, newest) = (SeededRandom(seed: 1), Set<String?>())
        for step in 0..<400 {
            let number = Int64(random.next() % 6)
            let execution = Temporal.WorkflowExecution(workflowID: "w", runID: "run \(number)")
            let choices: [ExecutionCommand] = [
                arrival(execution, .running, at: number), arrival(execution, .completed, at: number),
                arrival(execution, .completed, at: number), .delete(execution: execution),
                .delete(execution: .init(workflowID: "w")),
            ]
            let command = step == 0 ? .beginImport(id: "i") : choices[Int(random.next() % 5)]
            XCTAssertEqual(cached.apply(command), stored.apply(command), "step \(step)")
            stored.save()
            let byteCount = try stored.store.inspect { database throws(StorageError) in
                try database.all("SELECT events FROM run_events") {
                    $0.bytes(0).withUnsafeBytes(PackedRow.plainByteCount) ?? 0
                }
            }?.reduce(0, +)
            XCTAssertEqual(
                Int(stored.engine.namespaces.standard.storedByteCount), byteCount)
            if step % 20 == 0 { try stored.restart() }
            XCTAssertEqual(cached.newest("w")?.state.runID, stored.newest("w")?.state.runID, "step \(step)")
            newest.insert(stored.newest("w")?.state.runID)
        }
        XCTAssertEqual(newest.count, 7, "each run was the newest one, and at times none was")
    }

    func test_aFrozenRunKeepsItsIDToItself() throws {
        let group = try makeGroup(seed: 1) { $0.workflow.cachedRunCountMax = 0 }
        group.apply(.registerNamespace(record: .init(name: "shop")))
        group.apply(TestGroup.start("w", runID: "r") { _ in }, in: "shop")
        group.apply(.beginImport(id: "i"))
        group.apply(.split(plan: 2, namespaces: [.init(number: 1, name: "shop")]))
        group.save()
        let result = group.apply(arrival(.init(workflowID: "w", runID: "r"), .running, at: 1))
        guard case .refused(.unavailable)? = result else { return XCTFail(String(describing: result)) }
    }

    func test_theJournalRefusesNotesBeyondItsLimit() throws {
        let group = try makeGroup(seed: 1)
        group.apply(.beginImport(id: "i"))
        for key in ["a", "b", "c"] {
            group.apply(.updateImport(epoch: 1, notes: [.init(key: key, value: .init(repeating: 1, count: 400_000))]))
        }
        group.save()
        try group.restart()
        XCTAssertEqual(group.engine.namespaces.standard.record.journal?.notes.map(\.key), ["a", "b"])
    }

    func test_aParentStopsFollowingRunsThatContinueEachOther() throws {
        let group = try makeGroup(seed: 1)
        group.apply(.beginImport(id: "i"))
        for (id, next) in [("a", "b"), ("b", "a")] {
            let run = Temporal.WorkflowExecution(workflowID: "c", runID: id)
            group.apply(
                arrival(run, .continuedAsNew, at: 1) {
                    $1.attributes = .workflowExecutionContinuedAsNew(newExecutionRunID: next)
                })
        }
        let parent = Temporal.WorkflowExecution(workflowID: "p", runID: "p")
        let search = Adoption(
            child: .init(execution: .init(workflowID: "c", runID: "a")), runID: "a", importedCount: 9_990)
        group.apply(arrival(parent, .running, at: 1) { state, _ in state.outbox = [.init(content: .adoption(search))] })
        group.apply(.markRun(epoch: 1, execution: parent, stage: .fenced))
        group.apply(.updateImport(epoch: 1, phase: .releasing))
        XCTAssertEqual(group.apply(.releaseRun(execution: parent, importID: "i")), .done)
        let run = try XCTUnwrap(group.newest("p"))
        XCTAssertEqual(run.outbox.messages.count, 1)
        for _ in 0..<10 { group.apply(.advance(run: run.id.index)) }
        XCTAssertEqual(group.newest("p")?.outbox.messages, [])
    }

    private func arrival(
        _ run: Temporal.WorkflowExecution, _ status: Temporal.WorkflowExecutionStatus, at time: Int64,
        _ change: (inout ExecutionState, inout Temporal.HistoryEvent) -> Void = { _, _ in }
    )
        -> ExecutionCommand
    {
        var state = ExecutionState(
            runID: run.runID, request: .init(workflowID: run.workflowID), status: status, startedMilliseconds: time,
            closedMilliseconds: status == .running ? 0 : time + 1)
        var history: [UInt8] = []
        var event = Temporal.HistoryEvent(eventID: 1, eventTime: .init(milliseconds: time + 1))
        change(&state, &event)
        history.appendField(HistoryField.events, event.encoded())
        return ExecutionCommand.importing(
            state, history: history, description: [], stage: .saved, epoch: 1, pieceID: "", byteCountMax: 1 << 20)[0]
    }
}
