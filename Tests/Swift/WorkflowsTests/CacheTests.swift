import Foundation
import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

/// What a node has in memory changes no result: one with a tiny cache agrees with one that never evicts.
final class CacheTests: XCTestCase {
    private struct Disagreement: Error { let description: String }

    private struct Outcome: Equatable {
        var results: String
        var effects: [ExecutionEffect]
        /// What the workers get who are handed a task.
        var tasks: [[UInt8]?]

        init(_ proposal: AnyObject?, _ group: TestGroup) {
            let proposed = proposal as? ProposedCommand
            results = proposed?.executionResult.map { "\($0)" } ?? proposed?.commandResult.map { "\($0)" } ?? "none"
            (effects, tasks) = (group.machine.effects.take(), [])
            for case .handedOut(_, let token) in effects {
                let run = group.engine.run(token.run)
                tasks.append(run?.activities.taskAnswer(token)?.encoded())
                // The first page ends before an event that is not in memory.
                for hasCache in [false, true] {
                    tasks.append(run?.workflowTask.answer(token, hasCache: hasCache)?.taskToken)
                }
            }
        }
    }

    private var eventTypes: Set<String> = []

    private func require<Value: Equatable>(_ found: Value, _ expected: Value, _ what: @autoclosure () -> String) throws
    {
        if found != expected { throw Disagreement(description: "\(what()): \(found) instead of \(expected)") }
    }

    /// `RAFTORAL_CACHE_SEEDS` sets the number of streams.
    func test_aNodeThatEvictsStoresAndRestartsAgreesWithOneThatDoesNot() throws {
        let count = ProcessInfo.processInfo.environment["RAFTORAL_CACHE_SEEDS"].flatMap { UInt64($0) } ?? 9
        for seed in 1...max(9, count) {
            do { try compareStream(seed: seed) } catch { XCTFail("seed \(seed): \(error)") }
        }
        XCTAssertGreaterThan(eventTypes.count, 30, "the streams reach most of the engine: \(eventTypes.sorted())")
    }

    func test_theyAlsoAgreeWhileNamespacesAreFrozenThawedAndGivenUp() throws {
        for seed: UInt64 in 1...4 {
            let moved = [NamespaceRecord(name: defaultNamespace)]
            let splits: [Int: ExecutionCommand] = [
                230: .split(plan: 2, namespaces: moved), 330: .endSplit(plan: 2),
                610: .split(plan: 3, namespaces: moved), 660: .endSplit(plan: 3, isCommitted: true),
            ]
            do { try compareStream(seed: seed, splits: splits) } catch { XCTFail("seed \(seed): \(error)") }
        }
    }

    /// - Parameter splits: the commands that replace the random ones of these steps.
    private func compareStream(seed: UInt64, splits: [Int: ExecutionCommand] = [:]) throws {
        let whole = try TestGroup()
        var limits = Limits()
        limits.workflow.cachedRunCountMax = [0, 2, 16][Int(seed % 3)]
        limits.workflow.cachedHistoryByteCountMax = [300, 1_500][Int(seed % 2)]
        // With so little, a fetch reads one run only.
        if seed % 4 == 0 { limits.workflow.cacheByteCountMax = 30_000 }
        let small = try TestGroup(limits: limits, seed: seed)
        defer { for group in [whole, small] { group.close() } }
        let commands = RandomCommands(seed: seed, whole.engine)
        var (expected, found): ([Outcome], [(place: Int, Outcome)]) = ([], [])
        whole.onApply = { [unowned whole] in expected.append(Outcome($0, whole)) }
        small.onApply = { [unowned small] in found.append((Int(small.appliedIndex.rawValue) - 1, Outcome($0, small))) }
        var hasEvicted = false
        for step in 1...800 {
            let (command, pause) = (
                commands.next(), Nanoseconds.milliseconds(UInt64(commands.draw(3) * commands.draw(100)))
            )
            for group in [whole, small] {
                group.clock.pass(pause)
                switch splits[step].map({ .execution($0, offers: [], namespace: "") }) ?? command {
                case .own(let own): group.propose(own) { _ in }
                case .execution(let inner, let offers, let namespace, _):
                    group.propose(inner, offers: offers, in: namespace) { _ in }
                }
            }
            // Its batches never end, so it keeps all runs and all events.
            whole.turn()
            for _ in 0..<commands.draw(12) {
                if commands.draw(8) == 0 { small.beginBatch() }
                small.turn()
                if commands.draw(3) > 0 { small.work.step() }
            }
            if commands.draw(150) == 0 { try small.restart() }
            if step % 200 == 0 { small.save() }
            for (place, outcome) in found { try require(outcome, expected[place], "entry \(place + 1)") }
            (found, hasEvicted) = ([], hasEvicted || small.engine.cache.evictedCount > 0)
            if step % 200 == 0 { try compareRuns(of: small, with: whole.engine) }
        }
        XCTAssertTrue(hasEvicted)
    }

    private func compareRuns(of small: TestGroup, with whole: ExecutionMachine) throws {
        try require(small.engine.hasSameState(as: whole), true, "the same state")
        try require(
            small.engine.nextDeadlineMilliseconds ?? .max <= whole.nextDeadlineMilliseconds ?? .max, true,
            "no late timer")
        let present = whole.cache.runs.filter { whole.run($0.id.index) != nil }
        for run in whole.cache.runs where !whole.hasMoved(run.namespaceName) {
            let name: Runs.Name =
                run.kind == .workflow ? .index(run.id.index) : .standalone(run.kind, id: "", runID: run.state.runID)
            let (other, expected) = (small.find(name, in: run.namespaceName), whole.run(run.id.index))
            try require(other?.wholeState, expected?.wholeState, "run \(run.id)")
            try require(other?.history, expected?.history, "the history of run \(run.id)")
            for id in 1...run.history.count { eventTypes.insert("\(run.history.event(id)?.eventType ?? .unspecified)") }
        }
        for namespace in whole.namespaces.all {
            for id in RandomCommands.workflowIDs {
                let expected = whole.run(workflowID: id, in: namespace.number)?.id
                try require(small.newest(id, in: namespace.name)?.id, expected, "the newest run of \(id)")
            }
        }
        let sums: [(String, Int)] = [
            ("count(*) FROM run_tasks", present.filter(\.isRunning).reduce(0) { $0 + $1.taskRows.count }),
            ("count(due_ms) FROM run_states", present.count { $0.wakeMilliseconds != nil }),
            ("count(owner) FROM run_states", present.count { $0.swift.activeOwner != nil }),
            ("sum(count) FROM slot_counts", present.reduce(0) { $0 + $1.slot.counted.count }),
            ("count(*) FROM run_states", present.count),
            ("count(DISTINCT run) FROM run_events", present.count),
            ("sum(count) FROM run_counts", present.count),
            ("count(*) FROM run_waits", present.count(where: \.isRunning)),
            ("sum(count) FROM wait_groups", present.count(where: \.isRunning)),
            (
                "count(*) FROM wait_groups AS g WHERE count != (SELECT count(*) FROM run_waits WHERE namespace = g.namespace AND wait = g.wait)",
                0
            ),
        ]
        for (sql, sum) in sums { try require(Int(try small.number("SELECT " + sql)), sum, sql) }
        try require(small.engine.runCount, present.count, "the number of runs")
    }
}
