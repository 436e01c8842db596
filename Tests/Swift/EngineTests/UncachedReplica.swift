import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

/// Applies the entries of a `Bench` with only the runs that each one has asked for, and has to come to the same results.
final class UncachedReplica {
    private let machine: ExecutionMachine
    private var stored: [LogIndex: (state: ExecutionState, history: [UInt8])] = [:]
    private var marks: [RunName: IDMark] = [:]

    /// Precondition: the bench has applied nothing.
    static func follow(_ bench: Bench) {
        let replica = UncachedReplica(bench.machine.storedState)
        bench.didApply = { [whole = bench.machine] command, context, result, effects in
            do { try replica.fetchNeeds(of: command, at: context.timeMilliseconds) } catch { XCTFail("\(error)") }
            let own = replica.machine.apply(command, context)
            XCTAssertEqual(own.result, result)
            XCTAssertEqual(own.effects, effects)
            replica.store(comparingWith: whole)
        }
    }

    private init(_ state: MachineState) {
        var limits = WorkflowLimits()
        limits.cachedRunCountMax = 0
        machine = ExecutionMachine(group: .firstWorkflows, limits: limits)
        machine.restore(state)
        machine.cache.isComplete = false
    }

    private func fetchNeeds(of command: ExecutionCommand, at milliseconds: Int64) throws {
        for _ in 0..<100 {
            var needs = Needs()
            machine.collectNeeds(of: command, in: "", at: milliseconds, &needs)
            if needs.names.isEmpty { return }
            for name in needs.names {
                var runs: [Execution] = []
                if let index = index(of: name), let row = stored[index] {
                    let id = RunID(group: .firstWorkflows, index: index)
                    runs.append(try Execution(of: row.state, id: id, history: row.history))
                }
                machine.take(fetched: runs, answers: [(name: name, run: runs.first?.id.index)], marks: marks)
            }
        }
    }

    private func index(of name: RunName) -> LogIndex? {
        if case .index(let index) = name { return index }
        return stored.filter { _, row in
            name == .runID(UTF8Key(row.state.runID))
                || name == .newest(row.state.section, UTF8Key(row.state.request.workflowID))
        }.keys.max()
    }

    private func store(comparingWith whole: ExecutionMachine) {
        for written in machine.unwrittenMarks {
            let name = RunName.newest(written.namespace, UTF8Key(written.workflowID))
            marks[name] = max(written.mark, marks[name] ?? .absent)
        }
        for run in machine.takeChangedRuns() {
            var history = run.events.firstID > 1 ? stored[run.index]?.history ?? [] : []
            history += run.events.bytes
            stored[run.index] = (run.state, history)
            XCTAssertEqual(run.state, whole.cache[run.index]?.wholeState)
            XCTAssertEqual(history, whole.cache[run.index]?.history.bytes)
        }
        machine.didStore()
        for _ in 0..<3 { machine.evict { _ in true } }
        XCTAssertEqual(machine.cache.count, 0)
        XCTAssertEqual(machine.namespaces.standard.keyLines, whole.namespaces.standard.keyLines)
    }
}
