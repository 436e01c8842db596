import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralRuntime

private struct Declared: Workflow {
    static let workflowType = "code"
    static let isStrict = true
    let code: Code

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int { try await code(context) }
}

/// The defaults of steps, their names and ids, and what stored runs keep.
final class StepRuleTests: XCTestCase {
    private static let formerLevel = Version.contractLevel - 1
    private let ledger = Ledger()

    /// Pays three items, of which each takes 400 ms.
    private func paying(hasIDs: Bool) -> Code {
        { [ledger] context in
            for item in ["a", "b", "c"] {
                try await context.step("pay", id: hasIDs ? item : nil) { (key: String) in
                    ledger.record("\(item) \(key)")
                    try await context.pause(for: .milliseconds(400))
                }
            }
            return 0
        }
    }

    private func stalls(_ workflow: some Workflow, level: UInt32) throws -> Bool {
        let (cluster, id) = try TestCluster.running(workflow, level: level)
        return try StallCause(reason: cluster.run(id).stalled) == .ambiguousCall
    }

    func test_onlyNewRunsAreStrictWithoutADeclaration() throws {
        let code = paying(hasIDs: false)
        for level in [Self.formerLevel, Version.contractLevel] {
            XCTAssertEqual(try stalls(Strict(code: code), level: level), level == Version.contractLevel)
            XCTAssertTrue(try stalls(Declared(code: code), level: level))
            XCTAssertFalse(try stalls(Lenient(code: code), level: level))
        }
    }

    func test_aClosureIsStrictUnlessItSaysOtherwise() throws {
        for isStrict in [nil, false] {
            var registry = WorkflowRegistry()
            registry.register("code", isStrict: isStrict) { [code = paying(hasIDs: false)] (context, _: Int?) in
                try await code(context)
            }
            let cluster = TestCluster(registry: registry)
            let id = try cluster.startRun("code")
            cluster.run()
            XCTAssertEqual(try cluster.run(id).status, isStrict == nil ? .running : .completed)
        }
    }

    func test_aRunThatIsNotStrictMayGainOrLoseItsIDsAtAnyTime() throws {
        for level in [Self.formerLevel - 1, Self.formerLevel, Version.contractLevel] {
            for (hadIDs, milliseconds) in [false, true].flatMap({ [($0, 200), ($0, 600), ($0, 1_000)] }) {
                let before = ledger.all.count
                let (cluster, id) = try TestCluster.running(
                    Lenient(code: paying(hasIDs: hadIDs)), level: level, until: .milliseconds(UInt64(milliseconds)))
                try cluster.deploy(.of(isStrict: false, paying(hasIDs: !hadIDs)), for: id)
                cluster.run()
                let (calls, title) = (ledger.all.dropFirst(before), "\(level) \(hadIDs) \(milliseconds)")
                XCTAssertEqual(try cluster.outcome(id), "completed 0", title)
                XCTAssertEqual([calls.count, Set(calls).count], [4, 3], "the running step keeps its key: \(title)")
                XCTAssertEqual(try cluster.verdict(on: id, with: .of(isStrict: false, paying(hasIDs: hadIDs))), .same)
            }
        }
    }

    func test_namesCountWithinEachUpdate() throws {
        for stepCount in 1...2 {
            let ledger = Ledger()
            let (cluster, id) = try TestCluster.running(
                Strict { context in
                    try await context.step("charge") { ledger.record($0) }
                    for _ in 0..<2 {
                        try await context.answer(UpdateDefinition<Int, Int>("pay")) { cents in
                            for _ in 0..<stepCount { try await context.step("charge") { ledger.record($0) } }
                            return cents
                        }
                    }
                    return 0
                })
            for cents in ["1", "2"] {
                try cluster.restartOwner(of: id)
                cluster.update("pay", cents)
                cluster.run()
            }
            XCTAssertEqual(try cluster.run(id).status, stepCount == 1 ? .completed : .running)
            XCTAssertEqual([ledger.all.count, Set(ledger.all).count], stepCount == 1 ? [3, 3] : [2, 2])
        }
    }

    func test_defaultAttemptsLastAboutAnHourAndThenPause() throws {
        for level in [Self.formerLevel, Version.contractLevel] {
            let (cluster, id) = try TestCluster.running(
                Lenient { [ledger] in try await $0.step("charge") { try ledger.attempt("charge", $0) } }, level: level)
            XCTAssertEqual(cluster.pausedIDs(id), ["0/charge"])
            XCTAssertEqual(ledger.all.last, "charge 43")
            XCTAssertEqual(cluster.clock.now, .seconds(3_627))
        }
    }

    func test_aStepNamesTheDelayBeforeItsNextAttempt() throws {
        for (delay, seconds) in [(Duration.seconds(30), 30), (.seconds(-1), 0), (.seconds(Int64.max), 86_400)] {
            let (cluster, id) = try TestCluster.running(
                Strict { context in
                    try await context.step("fetch") { (key: String) -> Int in
                        if key.attempt == 1 { throw RetryLater(delay: delay) }
                        if key.attempt == 2 { throw Outage() }
                        return Int(key.attempt + "another text".attempt)
                    }
                }, until: .seconds(100_000))
            XCTAssertEqual(try cluster.outcome(id), "completed 3")
            XCTAssertEqual(cluster.clock.now, .seconds(UInt64(seconds) + 2))
        }
    }

    func test_noNewOwnerRepeatsASingleAttemptThatChoosesToFail() throws {
        let (cluster, id) = try TestCluster.running(
            Strict { [ledger] context in
                try await context.step("wire", retry: .none.onMaxAttempts(.fail)) { () -> Int in
                    ledger.record("wire")
                    try await context.pause(for: .seconds(60))
                    return 1
                }
            }, until: .seconds(1))
        try cluster.restartOwner(of: id)
        XCTAssertEqual(cluster.pausedSteps(id).map(\.isOutcomeUnknown), [true])
        XCTAssertEqual(ledger.all, ["wire"])
    }

    func test_aCancellationEndsTheWaitForTheNextAttempt() throws {
        let (cluster, id) = try TestCluster.running(
            Strict { [ledger] context in
                try await context.step("fetch") { () -> Int in
                    ledger.record("fetch")
                    throw RetryLater(delay: .seconds(3_600))
                }
            }, until: .seconds(1))
        cluster.cancel()
        cluster.run(until: .seconds(2))
        XCTAssertEqual([try cluster.outcome(id)] + ledger.all, ["cancelled ", "fetch"])
    }

    func test_onlyAStoredRunThatIsNotStrictInterruptsTheLoserOfARace() throws {
        let race = Lenient { context in
            try await withThrowingTaskGroup(of: Int.self) { group in
                group.addTask {
                    try await context.step("charge") {
                        try await context.pause(for: .seconds(3))
                        return 1
                    }
                }
                try await context.sleep(for: .seconds(1))
                group.cancelAll()
                return (try? await group.next()) ?? 0
            }
        }
        for (level, outcome) in [(Self.formerLevel, "completed 0"), (Version.contractLevel, "completed 1")] {
            let (cluster, id) = try TestCluster.running(race, level: level)
            XCTAssertEqual(try cluster.outcome(id), outcome)
        }
    }
}
