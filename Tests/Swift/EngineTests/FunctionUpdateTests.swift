import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

/// Updates of functions inside nodes: each is answered once, by the place that took it.
final class FunctionUpdateTests: XCTestCase {
    private var machine = ExecutionMachine(group: 1)
    private var index: LogIndex = 0
    private var run = RunID(group: 1, index: 1)

    override func setUp() {
        run = RunID(group: 1, index: 1)
        let start = Command.Start(
            workflowID: "w", type: "order", version: 1, input: Payload(data: []), owner: 2, ownerIncarnation: 1)
        XCTAssertEqual(apply(.start(start)), .started(run, workflowID: "w"))
    }

    private var context: ApplyContext {
        index = index + 1
        return ApplyContext(group: 1, index: index, timeMilliseconds: Int64(index.rawValue) * 10)
    }

    @discardableResult
    private func apply(_ command: Command) -> CommandResult { machine.apply(command, context).result }

    private func update(_ id: String, _ name: String, _ argument: String) -> ExecutionResult {
        let input = Temporal.Input(name: name, args: Payload(data: Array(argument.utf8)).list)
        let request = Temporal.UpdateWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"),
            request: .init(meta: .init(updateID: id), input: input.encoded()))
        return machine.apply(.update(.init(request: request)), context).result
    }

    private func wait(_ position: UInt32, _ name: String, milliseconds: UInt64 = 0) {
        apply(
            .signalWait(
                .init(
                    run: run, epoch: 1, position: position, key: name, durationMilliseconds: milliseconds,
                    isUpdate: true)))
    }

    private func answer(_ position: UInt32, to wait: UInt32, _ name: String, failure: String = "") {
        apply(
            .checkpoint(
                .init(
                    run: run, epoch: 1, position: position, kind: .answer, key: "\(wait)/\(name)",
                    value: failure.isEmpty ? Payload(data: Array("\(position)".utf8)) : nil, failure: failure)))
    }

    private func value(_ position: UInt32) -> String? {
        machine.function(run)?.record(at: position)?.value.map { String(decoding: $0.data, as: UTF8.self) }
    }

    private func outcome(_ id: String) -> String {
        switch machine.run(run.index)?.updates.stage(ofUpdate: id, machine.rules) {
        case .completed(let encoded):
            let outcome = UpdateOutcome(encoded)
            return outcome.failure + String(decoding: outcome.value?.data ?? [], as: UTF8.self)
        case let stage: return "\(stage.map { "\($0)" } ?? "none")"
        }
    }

    /// Whoever reads the run from a store goes on from the same place.
    private func restore() throws {
        machine = try machine.reloaded()
    }

    func test_eachUpdateGoesToThePlaceThatWaitsForItsName() throws {
        wait(0, "other")
        XCTAssertEqual(update("a", "address", "1"), .updating(1))
        XCTAssertEqual(update("b", "address", "2"), .updating(1))
        XCTAssertNil(value(0))
        try restore()
        wait(1, "address")
        wait(2, "address")
        wait(3, "address")
        XCTAssertEqual(value(1), "1")
        XCTAssertEqual(value(2), "2")
        XCTAssertNil(value(3))
        XCTAssertEqual(outcome("a"), "accepted")
        answer(4, to: 2, "address")
        try restore()
        answer(5, to: 1, "address", failure: "too late")
        XCTAssertEqual(outcome("a"), "too late")
        XCTAssertEqual(outcome("b"), "4")
        // The same update again is the same answer, and nothing that the function has to do.
        XCTAssertEqual(update("a", "address", "9"), .updating(1))
        XCTAssertNil(value(3))
        XCTAssertEqual(outcome("a"), "too late")
        // Nobody is answered twice.
        let eventCount = machine.run(run.index)?.history.count ?? 0
        answer(6, to: 1, "address")
        XCTAssertEqual(machine.run(run.index)?.history.count, eventCount + 1)
        XCTAssertEqual(outcome("a"), "too late")
    }

    func test_updatesWhoseIDsUnicodeCallsEquivalentHaveTheirOwnAnswers() {
        for (level, outcomes) in [(UInt32(9), ["3", "accepted"]), (10, ["2", "3"])] {
            (machine, index) = (ExecutionMachine(group: 1), 0)
            machine.restore(MachineState(level: level))
            setUp()
            let ids = ["\u{E9}", "e\u{301}"]
            for (position, id) in zip(UInt32(0)..., ids) {
                wait(position, "address")
                XCTAssertEqual(update(id, "address", ""), .updating(1))
            }
            answer(2, to: 0, "address")
            answer(3, to: 1, "address")
            XCTAssertEqual(ids.map(outcome), outcomes)
        }
    }

    func test_signalsAndUpdatesOfOneNameAreDifferentThings() {
        wait(0, "address")
        let signal = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), signalName: "address")
        XCTAssertEqual(machine.apply(.signal(.init(request: signal)), context).result, .done)
        XCTAssertEqual(machine.function(run)?.record(at: 0)?.isPending, true)
    }

    func test_aRunThatEndsFailsTheUpdatesThatItHasNotAnswered() {
        wait(0, "address")
        XCTAssertEqual(update("a", "address", "1"), .updating(1))
        apply(.end(.init(run: run, epoch: 1, status: .completed)))
        XCTAssertTrue(outcome("a").hasPrefix("Workflow Update failed because the Workflow completed"), outcome("a"))
    }

    func test_aSignalThatAFullHistoryRefusedIsRefusedAgain() {
        machine.limits.historyByteCountPerRunMax = 1000
        let signal = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), signalName: "s",
            input: Payload(data: .init(repeating: 49, count: 1000)).list, requestID: "r")
        for _ in 0..<2 {
            let result = machine.apply(.signal(.init(request: signal)), context).result
            guard case .refused(.invalid) = result else { return XCTFail("\(result)") }
        }
    }

    func test_aFullStateTakesOnlyRepeatedUpdates() {
        XCTAssertEqual(update("a", "address", "1"), .updating(1))
        machine.limits.stateByteCountMax = machine.byteCount
        XCTAssertEqual(update("a", "address", "1"), .updating(1))
        guard case .refused(.exhausted) = update("b", "address", "1") else { return XCTFail("it is taken") }
    }

    func test_unwantedUpdatesDoNotKeepOutTheAwaitedOne() {
        wait(0, "address")
        for number in 0..<UpdatePart.openUpdateCountMax {
            XCTAssertEqual(update("\(number)", "typo", "1"), .updating(1))
        }
        guard case .refused(.exhausted) = update("more", "typo", "1") else { return XCTFail("it is taken") }
        XCTAssertEqual(update("a", "address", "2"), .updating(1))
        XCTAssertEqual(value(0), "2")
    }

    func test_anEndedRunKeepsItsLastValuesWithoutItsRecords() throws {
        for (position, key) in ["total", "progress", "total"].enumerated() {
            apply(
                .checkpoint(
                    .init(
                        run: run, epoch: 1, position: UInt32(position), kind: .variable, key: key,
                        value: Payload(data: [UInt8(position)]))))
        }
        apply(.end(.init(run: run, epoch: 1, status: .completed)))
        for _ in 0..<2 {
            XCTAssertEqual(machine.function(run)?.records, [])
            XCTAssertEqual(machine.function(run)?.published("total")?.data, [2])
            XCTAssertEqual(machine.function(run)?.progress?.value?.data, [1])
            try restore()
        }
    }

    func test_aFullHistoryTakesNoUpdate() {
        machine.limits.historyByteCountPerRunMax = 1000
        let refused = update("a", "address", String(repeating: "1", count: 1000))
        guard case .refused(.invalid(let reason)) = refused else { return XCTFail("\(refused)") }
        XCTAssertTrue(reason.contains("no space for the update"), reason)
        XCTAssertEqual(outcome("a"), "unknown")
        XCTAssertEqual(update("b", "address", "1"), .updating(1))
    }
}
