import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

final class SwiftKeyTests: XCTestCase {
    /// Events have a slash before a key, and a combining mark makes one character with that.
    func testARecordIsFoundAgainWhateverItsKeyBeginsWith() throws {
        var machine = ExecutionMachine(group: 1)
        machine.rules = .newest
        var index: LogIndex = 0
        func apply(_ command: Command) -> CommandResult {
            index = index + 1
            return machine.apply(command, ApplyContext(group: 1, index: index, timeMilliseconds: 1_000)).result
        }
        let (run, key) = (RunID(group: 1, index: 1), "\u{301}a/b")
        _ = apply(.start(.init(workflowID: "w", type: "t", version: 1, input: .null, owner: 2, ownerIncarnation: 1)))
        let commands: [Command] = [
            .checkpoint(.init(run: run, epoch: 1, position: 0, key: key, value: .null)),
            .delegation(.init(run: run, epoch: 1, position: 1, key: key, workflowID: key, type: "t", taskQueue: "q")),
        ]
        XCTAssertEqual(commands.map(apply), [.recorded, .recorded])
        machine = try machine.reloaded()
        XCTAssertEqual(commands.map(apply), [.alreadyRecorded, .alreadyRecorded])
    }
}
