import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// What the engine makes of the batches of a Swift step, whenever and however often they come.
final class SwiftStreamTests: XCTestCase {
    private var machine = ExecutionMachine(group: 1)
    private var index: LogIndex = 0
    private let run = RunID(group: 1, index: 1)
    private let marks = CallMarks(keyNumber: 77)

    override func setUp() {
        machine.rules = .newest
        let start = Command.Start(workflowID: "w", type: "t", version: 1, input: .null, owner: 2, ownerIncarnation: 1)
        XCTAssertEqual(apply(.start(start)), .started(run, workflowID: "w"))
    }

    /// The time stands still.
    @discardableResult
    private func apply(_ command: Command) -> CommandResult {
        index = index + 1
        return machine.apply(command, ApplyContext(group: 1, index: index, timeMilliseconds: 1_000)).result
    }

    private func emit(_ json: String?, epoch: Epoch = 1, serial: UInt64, _ sequence: UInt32) -> CommandResult {
        let batch = Command.EmittedBatch(
            run: run, epoch: epoch, position: 0, key: "say", call: marks, attempt: 1, serial: serial,
            sequence: sequence,
            values: json.map { Payload(data: Array($0.utf8)) })
        return apply(.emittedBatch(batch))
    }

    private func end(epoch: Epoch = 1, serial: UInt64, batchCount: UInt32) {
        let step = Command.Checkpoint(
            run: run, epoch: epoch, position: 0, key: "say", value: .null, call: marks, streamSerial: serial,
            streamBatchCount: batchCount)
        XCTAssertEqual(apply(.checkpoint(step)), .recorded)
    }

    /// `BEGAN SEQUENCE VALUES` of each.
    private func batches() throws -> [String] {
        let history = try XCTUnwrap(machine.run(run.index)).history
        return try (1...history.count).compactMap { id in
            guard case .workflowExecutionSignaledEventAttributes(let signal)? = history[id] else { return nil }
            let payloads = try Temporal.Payloads(decoding: signal.input).payloads
            let label = try XCTUnwrap(StreamLabel(json: payloads[0].data))
            let values = payloads.count > 1 ? String(decoding: payloads[1].data, as: UTF8.self) : "truncated"
            return "\(label.began) \(label.sequence) \(values)"
        }
    }

    func testLateAndRepeatedBatchesAreDropped() throws {
        XCTAssertEqual(emit("[1]", serial: 4, 1), .recorded)
        XCTAssertEqual(emit("[2]", serial: 4, 2), .recorded)
        machine = try machine.reloaded()
        XCTAssertEqual(emit("[1]", serial: 4, 1), .alreadyRecorded)
        XCTAssertEqual(emit("[3]", serial: 9, 1), .recorded)
        XCTAssertEqual(emit("[late]", serial: 4, 3), .alreadyRecorded)
        apply(.ownerChange(.init(run: run, oldOwner: 2, newOwner: 3, newOwnerIncarnation: 1, epoch: 1)))
        XCTAssertEqual(emit("[stale]", serial: 9, 2), .refused(.staleEpoch(current: 2)))
        XCTAssertEqual(emit("[4]", epoch: 2, serial: 1, 1), .recorded)
        end(epoch: 2, serial: 1, batchCount: 1)
        XCTAssertEqual(emit("[over]", epoch: 2, serial: 1, 2), .alreadyRecorded)
        XCTAssertEqual(try batches(), ["1000 1 [1]", "1000 2 [2]", "1001 1 [3]", "1002 1 [4]"])
        XCTAssertEqual(machine.function(run)?.unreadMessages(at: []).count, 0)
    }

    func testTheEndOfAStepSaysThatBatchesAreMissing() throws {
        XCTAssertEqual(emit("[1]", serial: 4, 1), .recorded)
        end(serial: 4, batchCount: 3)
        XCTAssertEqual(try batches(), ["1000 1 [1]", "1000 2 truncated"])
    }

    func testTheEndOfAStepVoidsTheValuesOfAnotherAttempt() throws {
        XCTAssertEqual(emit("[1]", serial: 4, 1), .recorded)
        end(serial: 5, batchCount: 1)
        XCTAssertEqual(try batches(), ["1000 1 [1]", "1001 1 truncated"])
    }

    func testBatchesLeaveAQuarterOfTheEventsToTheRun() throws {
        machine.limits.checkpointCountPerRunMax = 20
        let results = (1...20).map { emit("[1]", serial: 1, $0) }
        XCTAssertEqual(results.firstIndex { $0 != .recorded }, 15)
        XCTAssertEqual(emit(nil, serial: 1, 17), .recorded)
        end(serial: 1, batchCount: 17)
        XCTAssertEqual(try batches().suffix(2), ["1000 15 [1]", "1000 17 truncated"])
    }
}
