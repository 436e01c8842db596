import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

/// The commands of Raftoral's own API. The subclass checks that the former format gives the same answers.
class CommandTests: XCTestCase {
    class var format: Bench.Format { .engine }

    lazy var bench = Bench(Self.format)
    let unknown = RunID(group: 1, index: 999)

    func test_aLostCommandIsRecognisedWhateverMayPassIt() {
        var limits = WorkflowLimits()
        limits.originWindowCountMax = 256
        for lost in UInt64(1)...130 {
            let bench = Bench(Self.format, limits: limits)
            func apply(_ sequence: UInt64) -> CommandResult {
                let origin = ProposalID(node: 1, incarnation: 1, sequence: sequence)
                return bench.apply(.variablePut(PutRequest(key: "a", value: [])), origin: origin)
            }
            for sequence in 1..<lost { _ = apply(sequence) }
            for distance in 1..<bench.machine.recognisedProposalCount { _ = apply(lost + distance) }
            guard case .variable = apply(lost) else { return XCTFail("\(lost) is taken for an old one") }
            XCTAssertEqual(apply(lost), .duplicate)
        }
    }

    // MARK: - Runs

    /// They stand in state stores and in what the command line prints.
    func test_namesOfStatuses() {
        XCTAssertEqual(
            WorkflowStatus.allCases.map(\.description),
            ["running", "completed", "failed", "cancelled", "terminated", "timedOut"])
    }

    func test_aStartMakesARunThatItsOwnerExecutes() throws {
        let run = RunID(group: 1, index: 1)
        XCTAssertEqual(bench.start(owner: 3, incarnation: 7), .started(run, workflowID: "w"))
        bench.expect([.execute(run)])
        let state = try bench.get(run)
        XCTAssertEqual(state.owner, 3)
        XCTAssertEqual(state.ownerIncarnation, 7)
        XCTAssertEqual(state.epoch, 1)
        XCTAssertEqual(state.status, .running)
        XCTAssertEqual(state.startedMilliseconds, 1000)
        XCTAssertEqual(bench.machine.newestRun("w")?.id, run)
        try bench.restart()
    }

    func test_aWorkflowIDHasOneRunThatIsNotOver() throws {
        let first = try bench.run()
        // The former format has no level at which an id runs once.
        let runsOnce = Self.format == .engine
        let repeated = CommandResult.started(first, workflowID: "w")
        XCTAssertEqual(bench.start(), runsOnce ? repeated : .refused(.alreadyExists(first)))
        XCTAssertEqual(bench.start(type: "other"), .refused(.alreadyExists(first)))
        bench.expect([])
        XCTAssertEqual(bench.end(first), .ended)
        if runsOnce {
            XCTAssertEqual(bench.start(), repeated)
            XCTAssertEqual(bench.start(type: "other"), .refused(.alreadyEnded(first)))
        }
        let answer = bench.start(options: runsOnce ? RunOptions(idReuse: .allow) : nil)
        guard case .started(let second, _) = answer else { return XCTFail("\(answer)") }
        XCTAssertNotEqual(first, second)
        XCTAssertEqual(bench.machine.newestRun("w")?.id, second)
        XCTAssertEqual(bench.machine.counts.runs, 2)
        try bench.restart()
    }

    func test_theSameRequestGetsTheSameRun() throws {
        let answer = bench.start(requestID: "r")
        guard case .started(let run, _) = answer else { return XCTFail("\(answer)") }
        XCTAssertEqual(bench.start(requestID: "r"), answer)
        bench.expect([])
        // A node that made up another id for the repeated request gets the first one.
        XCTAssertEqual(bench.start("made up", requestID: "r"), answer)
        XCTAssertEqual(bench.start(type: "other", requestID: "other"), .refused(.alreadyExists(run)))
        XCTAssertEqual(bench.end(run), .ended)
        XCTAssertEqual(bench.start(requestID: "r"), answer, "after the end too")
        XCTAssertEqual(bench.machine.counts.runs, 1)
        try bench.restart()
    }

    func test_startsThatAreRefused() {
        let long = String(repeating: "x", count: 513)
        XCTAssertEqual(bench.start(""), .refused(.invalid("the workflow id is empty")))
        XCTAssertEqual(bench.start("a", type: ""), .refused(.invalid("the workflow type is empty")))
        let limit = CommandResult.refused(.limitExceeded(.identifierByteCount, value: 513, max: 512))
        XCTAssertEqual(bench.start(long), limit)
        XCTAssertEqual(bench.start("a", type: long), limit)
        XCTAssertEqual(bench.start("a", requestID: long), limit)
        XCTAssertEqual(bench.start("a", owner: .none), .refused(.invalid("the run has no owner")))
        XCTAssertEqual(bench.machine.counts.runs, 0)
    }

    func test_theNumberOfRunningRunsIsBounded() throws {
        var limits = WorkflowLimits()
        limits.runningCountMax = 2
        let bench = Bench(Self.format, limits: limits)
        let first = try bench.run("a")
        _ = try bench.run("b")
        XCTAssertEqual(bench.start("c"), .refused(.limitExceeded(.runningCount, value: 3, max: 2)))
        XCTAssertEqual(bench.end(first), .ended)
        XCTAssertNoThrow(try bench.run("c"))
    }

    func test_anEndKeepsResultAndStatus() throws {
        let run = try bench.run()
        bench.time = 5000
        XCTAssertEqual(bench.end(run, .running), .refused(.invalid("a run cannot end as running")))
        let end = Command.End(run: run, epoch: 1, status: .failed, result: nil, failure: "why")
        XCTAssertEqual(bench.apply(.end(end)), .ended)
        bench.expect([.ended(run)])
        let state = try bench.get(run)
        XCTAssertEqual(state.status, .failed)
        XCTAssertEqual(state.failure, "why")
        XCTAssertEqual(state.endedMilliseconds, 5000)
        XCTAssertEqual(bench.end(run), .refused(.runEnded(run, .failed)))
        XCTAssertEqual(bench.checkpoint(run, 0), .refused(.runEnded(run, .failed)))
        XCTAssertEqual(bench.change(run), .refused(.runEnded(run, .failed)))
        XCTAssertEqual(bench.timer(run, 0, 1), .refused(.runEnded(run, .failed)))
        XCTAssertEqual(try bench.get(run).result, nil)
        try bench.restart()
    }

    func test_unknownRunsAreRefused() {
        let refused = CommandResult.refused(.unknownRun(unknown))
        XCTAssertEqual(bench.end(unknown), refused)
        XCTAssertEqual(bench.checkpoint(unknown, 0), refused)
        XCTAssertEqual(bench.change(unknown), refused)
        XCTAssertEqual(bench.timer(unknown, 0, 1), refused)
        XCTAssertEqual(bench.fire(unknown, 0), refused)
        XCTAssertEqual(bench.apply(.stall(Command.Stall(run: unknown, epoch: 1, reason: "r"))), refused)
        let foreign = RunID(group: 2, index: 1)
        XCTAssertEqual(bench.end(foreign), .refused(.unknownRun(foreign)))
    }

    func test_anOwnerChangeFencesTheOldOwner() throws {
        let run = try bench.run()
        XCTAssertEqual(bench.change(run, from: 9), .refused(.staleEpoch(current: 1)), "another owner than named")
        XCTAssertEqual(bench.change(run, epoch: 2), .refused(.staleEpoch(current: 1)))
        XCTAssertEqual(bench.change(run, to: .none), .refused(.invalid("the run's new owner is none")))
        XCTAssertEqual(bench.change(run, to: 2, incarnation: 4), .ownerChanged(2))
        bench.expect([.ownerChanged(run, oldOwner: 1, oldIncarnation: 1), .execute(run)])
        XCTAssertEqual(try bench.get(run).owner, 2)
        XCTAssertEqual(try bench.get(run).ownerIncarnation, 4)
        let stale = CommandResult.refused(.staleEpoch(current: 2))
        XCTAssertEqual(bench.checkpoint(run, 0), stale)
        XCTAssertEqual(bench.end(run), stale)
        XCTAssertEqual(bench.timer(run, 0, 1), stale)
        XCTAssertEqual(bench.apply(.stall(Command.Stall(run: run, epoch: 1, reason: "r"))), stale)
        XCTAssertEqual(bench.change(run, to: 3), stale)
        bench.expect([])
        XCTAssertEqual(bench.checkpoint(run, 0, epoch: 2), .recorded)
        XCTAssertEqual(try bench.get(run).records[0].epoch, 2)
        try bench.restart()
    }

    func test_aStalledRunWaitsForItsNextOwner() throws {
        let run = try bench.run()
        let stall = Command.stall(Command.Stall(run: run, epoch: 1, reason: "mismatch"))
        XCTAssertEqual(bench.apply(stall), .stalled)
        bench.expect([.stalled(run)])
        XCTAssertEqual(bench.apply(stall), .alreadyRecorded)
        bench.expect([])
        XCTAssertEqual(try bench.get(run).stalled, "mismatch")
        XCTAssertEqual(bench.end(run), .refused(.runStalled(run)))
        XCTAssertEqual(bench.checkpoint(run, 0), .recorded, "a parallel step that was under way counts")
        try bench.restart()
        XCTAssertEqual(bench.change(run, to: 1), .ownerChanged(2))
        XCTAssertEqual(try bench.get(run).stalled, "")
        XCTAssertEqual(bench.end(run, epoch: 2), .ended)
        try bench.restart()
    }

    func test_aStalledRunCanBeTerminated() throws {
        let run = try bench.run()
        bench.apply(.stall(Command.Stall(run: run, epoch: 1, reason: "mismatch")))
        XCTAssertEqual(bench.end(run, .terminated), .ended)
    }

    // MARK: - Checkpoints

    func test_theFirstRecordOfAPositionWins() throws {
        let run = try bench.run()
        XCTAssertEqual(bench.checkpoint(run, 0, "1"), .recorded)
        bench.expect([.checkpointRecorded(run, position: 0)])
        let before = bench.machine.text
        XCTAssertEqual(bench.checkpoint(run, 0, "2"), .alreadyRecorded)
        bench.expect([])
        XCTAssertEqual(bench.checkpoint(run, 0, failure: "no"), .alreadyRecorded)
        XCTAssertEqual(
            bench.checkpoint(run, 0, key: "other"),
            .refused(.positionConflict(position: 0, recordedKind: .step, recordedKey: "k")))
        XCTAssertEqual(
            bench.checkpoint(run, 0, kind: .variable),
            .refused(.positionConflict(position: 0, recordedKind: .step, recordedKey: "k")))
        XCTAssertEqual(
            bench.timer(run, 0, 5), .refused(.positionConflict(position: 0, recordedKind: .step, recordedKey: "k")))
        XCTAssertEqual(bench.machine.text, before)
    }

    func test_keysAreComparedByTheirBytes() throws {
        let run = try bench.run()
        XCTAssertEqual("\u{E9}", "e\u{301}", "equal to Swift")
        XCTAssertEqual(bench.checkpoint(run, 0, key: "\u{E9}"), .recorded)
        guard case .refused(.positionConflict) = bench.checkpoint(run, 0, key: "e\u{301}") else {
            return XCTFail("two spellings of a key were taken for one")
        }
        XCTAssertEqual(bench.put("\u{E9}", "1"), .variable(revision: 1))
        XCTAssertEqual(bench.put("e\u{301}", "2"), .variable(revision: 2))
        XCTAssertEqual(bench.machine.counts.variables, 2)
        try bench.restart()
    }

    func test_parallelStepsAreRecordedInAnyOrder() throws {
        let run = try bench.run()
        for position: UInt32 in [3, 0, 5, 1, 4, 2] {
            XCTAssertEqual(bench.checkpoint(run, position, "\(position)"), .recorded)
            try bench.restart()
        }
        let state = try bench.get(run)
        XCTAssertEqual(state.records.map(\.position), [0, 1, 2, 3, 4, 5])
        for position: UInt32 in 0..<6 {
            XCTAssertEqual(state.record(at: position)?.value, json("\(position)"))
            XCTAssertEqual(bench.checkpoint(run, position, "x"), .alreadyRecorded)
        }
        XCTAssertNil(state.record(at: 6))
    }

    func test_checkpointsThatAreRefused() throws {
        var limits = WorkflowLimits()
        limits.checkpointCountPerRunMax = 3
        limits.payloadByteCountMax = 10
        limits.failureByteCountMax = 5
        limits.historyByteCountPerRunMax = 500
        let bench = Bench(Self.format, limits: limits)
        let run = try bench.run()
        XCTAssertEqual(bench.checkpoint(run, 3), .refused(.limitExceeded(.position, value: 3, max: 2)))
        XCTAssertEqual(
            bench.checkpoint(run, 0, "12345678901"), .refused(.limitExceeded(.payloadByteCount, value: 11, max: 10)))
        XCTAssertEqual(
            bench.checkpoint(run, 0, failure: "123456"),
            .refused(.limitExceeded(.failureByteCount, value: 6, max: 5)))
        XCTAssertEqual(bench.checkpoint(run, 0, key: ""), .refused(.invalid("the key of the checkpoint is empty")))
        let neither = Command.Checkpoint(run: run, epoch: 1, position: 0, kind: .step, key: "k", value: nil)
        guard case .refused(.invalid) = bench.apply(.checkpoint(neither)) else { return XCTFail("it has no content") }
        XCTAssertEqual(bench.checkpoint(run, 0), .recorded)
        XCTAssertEqual(bench.checkpoint(run, 1), .recorded)
        guard case .refused(.limitExceeded(.historyByteCount, _, 500)) = bench.checkpoint(run, 2) else {
            return XCTFail("the history went over its limit")
        }
        try bench.restart()
    }

    // MARK: - Variables

    func test_variablesHaveRisingRevisions() throws {
        XCTAssertEqual(bench.put("a", "1"), .variable(revision: 1))
        XCTAssertEqual(bench.put("b", "1"), .variable(revision: 2))
        XCTAssertEqual(bench.put("a", "2"), .variable(revision: 3))
        XCTAssertEqual(bench.engine.variables["a"], Variable(value: Array("2".utf8), revision: 3))
        XCTAssertEqual(bench.swap("a", 1, "x"), .swapped(false, revision: 3))
        XCTAssertEqual(bench.swap("a", 3, "3"), .swapped(true, revision: 4))
        XCTAssertEqual(bench.swap("a", 0, "x"), .swapped(false, revision: 4))
        XCTAssertEqual(bench.swap("c", 7, "x"), .swapped(false, revision: 0))
        XCTAssertEqual(bench.swap("c", 0, "1"), .swapped(true, revision: 5))
        XCTAssertEqual(bench.delete("a"), .deleted(existed: true))
        XCTAssertEqual(bench.delete("a"), .deleted(existed: false))
        XCTAssertNil(bench.engine.variables["a"])
        XCTAssertEqual(bench.put("a", "4"), .variable(revision: 6), "a revision is never given twice")
        bench.expect([])
        try bench.restart()
    }

    func test_theSameRequestAboutAVariableGetsTheSameAnswer() throws {
        XCTAssertEqual(bench.put("a", "1", requestID: "r"), .variable(revision: 1))
        XCTAssertEqual(bench.put("a", "2"), .variable(revision: 2))
        XCTAssertEqual(bench.put("a", "1", requestID: "r"), .variable(revision: 1))
        XCTAssertEqual(bench.engine.variables["a"]?.value, Array("2".utf8), "it is not put again")
        XCTAssertEqual(bench.swap("a", 2, "3", requestID: "r"), .swapped(true, revision: 3), "another kind")
        XCTAssertEqual(bench.swap("a", 2, "3", requestID: "r"), .swapped(true, revision: 3))
        XCTAssertEqual(bench.swap("a", 1, "4", requestID: "s"), .swapped(false, revision: 3))
        XCTAssertEqual(bench.delete("a", requestID: "r"), .deleted(existed: true))
        XCTAssertEqual(bench.delete("a", requestID: "r"), .deleted(existed: true))
        try bench.restart()
        XCTAssertEqual(bench.put("a", "1", requestID: "r"), .variable(revision: 1))
        XCTAssertEqual(bench.swap("a", 1, "4", requestID: "s"), .swapped(false, revision: 3))
        XCTAssertEqual(bench.delete("a", requestID: "r"), .deleted(existed: true))
    }

    func test_variablesThatAreRefused() throws {
        var limits = WorkflowLimits()
        limits.variableKeyByteCountMax = 3
        limits.variableValueByteCountMax = 4
        limits.variableCountMax = 2
        let bench = Bench(Self.format, limits: limits)
        XCTAssertEqual(bench.put("", "1"), .refused(.invalid("the key is empty")))
        XCTAssertEqual(bench.delete(""), .refused(.invalid("the key is empty")))
        XCTAssertEqual(
            bench.put("abcd", "1"), .refused(.limitExceeded(.variableKeyByteCount, value: 4, max: 3)))
        XCTAssertEqual(
            bench.swap("abcd", 0, "1"), .refused(.limitExceeded(.variableKeyByteCount, value: 4, max: 3)))
        XCTAssertEqual(
            bench.put("a", "12345", requestID: "r"),
            .refused(.limitExceeded(.variableValueByteCount, value: 5, max: 4)))
        XCTAssertEqual(bench.put("a", "1234", requestID: "r"), .variable(revision: 1), "refusals are not kept")
        XCTAssertEqual(bench.put("b", "1"), .variable(revision: 2))
        XCTAssertEqual(bench.put("c", "1"), .refused(.limitExceeded(.variableCount, value: 3, max: 2)))
        XCTAssertEqual(bench.put("b", "2"), .variable(revision: 3))
        try bench.restart()
    }

    // MARK: - Origins

    func test_anOriginIsAppliedOnce() throws {
        func put(_ sequence: UInt64, node: NodeID = 1, incarnation: Incarnation = 1) -> CommandResult {
            let origin = ProposalID(node: node, incarnation: incarnation, sequence: sequence)
            return bench.apply(.variablePut(PutRequest(key: "a", value: [])), origin: origin)
        }
        XCTAssertEqual(put(1), .variable(revision: 1))
        XCTAssertEqual(put(3), .variable(revision: 2))
        XCTAssertEqual(put(1), .duplicate)
        XCTAssertEqual(put(3), .duplicate)
        XCTAssertEqual(put(2), .variable(revision: 3))
        XCTAssertEqual(put(1, node: 2), .variable(revision: 4))
        try bench.restart()
        XCTAssertEqual(put(2), .duplicate)
        XCTAssertEqual(put(1, incarnation: 2), .variable(revision: 5))
        XCTAssertEqual(put(4), .refused(.superseded), "nobody waits for an earlier life's answer")
        XCTAssertEqual(put(1, incarnation: 2), .duplicate)
        // Refusals use the origin up as well: the answer has been given.
        let origin = ProposalID(node: 1, incarnation: 2, sequence: 9)
        let refused = bench.apply(
            .end(Command.End(run: unknown, epoch: 1, status: .failed, result: nil)), origin: origin)
        XCTAssertEqual(refused, .refused(.unknownRun(unknown)))
        XCTAssertEqual(put(9, incarnation: 2), .duplicate)
    }
}
