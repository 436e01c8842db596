import Raftoral
import RaftoralTesting
import XCTest

/// Takes one number in each run. 0 ends it.
private struct Collector: Workflow {
    typealias Progress = Int
    static let number = Signal<Int>("number")
    static let count = Query<Int>("count")

    func run(_ numbers: [Int], _ context: Context<Self>) async throws -> [Int] {
        let number = try await context.next(Self.number)
        if number == 0 { return numbers }
        try await context.publish(Self.count, numbers.count + 1)
        try await context.report(number)
        try await context.continueAsNew(numbers + [number])
    }
}

/// Answers one update in each run.
private struct Adder: Workflow {
    static let add = Update<Int, Int>("add")

    func run(_ sum: Int, _ context: Context<Self>) async throws -> Int {
        var sum = sum
        try await context.answer(Self.add) {
            sum += $0
            return sum
        }
        try await context.continueAsNew(sum)
    }
}

private struct Parent: Workflow {
    func run(_ id: String, _ context: Context<Self>) async throws -> [Int] {
        try await context.child(Collector.self, [], id: id)
    }
}

private struct First: Workflow {
    static let workflowType = "Upgraded"
    let notes: Notes<String>

    func run(_ number: Int, _ context: Context<Self>) async throws -> String {
        try await context.saga { undo in undo("undo") { _ in notes.add("undone") } }
        do { try await context.continueAsNew(as: Second.self, "\(number)") } catch {}
        try await context.step("late") { notes.add("late") }
        return "the old run"
    }
}

private struct Second: Workflow {
    static let workflowType = "Upgraded"
    static let version = 2

    func run(_ text: String, _ context: Context<Self>) async throws -> String {
        "version \(context.version) got \(text)"
    }
}

/// Records values of a size until the hint comes.
private struct Filler: Workflow {
    func run(_ byteCount: Int, _ context: Context<Self>) async throws -> Int {
        var count = 0
        while !context.shouldContinueAsNew {
            try await context.checkpoint("value", id: count, String(repeating: "x", count: byteCount))
            count += 1
        }
        return count
    }
}

final class ContinueAsNewTests: XCTestCase {
    func testEverySignalArrivesOnceAndInOrder() async throws {
        try await withTestCluster(Collector()) { cluster, time in
            let run = try await cluster.start(Collector.self, [], id: "c")
            async let result = run.result()
            for number in 1...20 { try await run.send(Collector.number, number) }
            try await run.send(Collector.number, 0)
            try await time.advance(by: .seconds(30))
            expect(try await result, is: Array(1...20))
            expect(try await cluster.workflows().count(), is: 21)
            let first = try await run.handle.describe().summary
            XCTAssertTrue(first.isContinued)
        }
    }

    func testAHandleKeepsToItsChainWhenTheIDIsUsedAgain() async throws {
        try await withTestCluster(Collector()) { cluster, time in
            let old = try await cluster.start(Collector.self, [], id: "c")
            for number in [1, 2, 0] { try await old.send(Collector.number, number) }
            try await time.advance(by: .seconds(5))
            let new = try await cluster.start(Collector.self, [], id: "c", options: .init(idReuse: .allow))
            expect(try await old.result(), is: [1, 2])
            await expectFailure("already completed") { try await old.send(Collector.number, 3) }
            try await old.cancel()
            try await old.terminate()
            try await new.send(Collector.number, 0)
            expect(try await new.result(), is: [])
        }
    }

    func testARepeatedSignalCountsOnceInTheChain() async throws {
        try await withTestCluster(Collector()) { cluster, time in
            let run = try await cluster.start(Collector.self, [], id: "c")
            let signal = SignalWorkflowRequest(
                workflowID: "c", runID: run.handle.runID, name: "number", value: Payload(data: Array("7".utf8)),
                requestID: "once")
            for _ in 1...3 {
                _ = try await cluster.signalWorkflow(signal)
                try await time.advance(by: .seconds(2))
            }
            try await run.send(Collector.number, 0)
            expect(try await run.result(), is: [7])
        }
    }

    func testQueriesProgressAndEndsFollowTheChain() async throws {
        try await withTestCluster(Collector()) { cluster, time in
            let run = try await cluster.start(Collector.self, [], id: "c")
            try await run.send(Collector.number, 1)
            try await time.advance(by: .seconds(2))
            expect(try await run.query(Collector.count), is: 1)
            var progress = run.progress.makeAsyncIterator()
            for number in 2...4 {
                try await run.send(Collector.number, number)
                try await time.advance(by: .seconds(2))
                expect(try await progress.next(), is: number)
            }
            expect(try await run.query(Collector.count), is: 4)
            try await run.terminate(reason: "stop")
            expect(try await progress.next(), is: nil)
            await expectFailure("terminated: stop") { try await run.result() }
        }
    }

    func testEachUpdateIsAnsweredByOneRun() async throws {
        try await withTestCluster(Adder()) { cluster, _ in
            let run = try await cluster.start(Adder.self, 0, id: "a")
            let sums = try await withThrowingTaskGroup(of: Int.self) { group in
                for _ in 1...8 { group.addTask { try await run.update(Adder.add, 1) } }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            XCTAssertEqual(sums.sorted(), Array(1...8))
            let once = UpdateWorkflowRequest(
                workflowID: "a", name: "add", input: Payload(data: Array("100".utf8)), requestID: "once")
            for sum in 109...111 {
                expect(try await cluster.updateWorkflow(once).result?.data, is: Array("108".utf8))
                expect(try await run.update(Adder.add, 1), is: sum)
            }
        }
    }

    func testAParentGetsTheResultOfTheLastRun() async throws {
        try await withTestCluster(Parent(), Collector()) { cluster, time in
            let parent = try await cluster.start(Parent.self, "child")
            try await time.advance(by: .seconds(1))
            for number in [1, 2, 0] {
                try await cluster.workflow(Collector.self, id: "child").send(Collector.number, number)
            }
            try await time.advance(by: .seconds(5))
            expect(try await parent.result(), is: [1, 2])
        }
    }

    func testTheNextRunMayHaveAnotherVersionAndTheOldOneDoesNoMore() async throws {
        let notes = Notes<String>()
        try await withTestCluster(First(notes: notes), Second()) { cluster, time in
            let run = try await cluster.start(First.self, 7)
            try await time.advance(by: .seconds(2))
            expect(try await run.result(), is: "version 2 got 7")
        }
        XCTAssertEqual(notes.all, [])
    }

    func testTheHintComesWithManyOrLargeCheckpoints() async throws {
        try await withTestCluster(Filler()) { cluster, _ in
            expect(try await cluster.start(Filler.self, 1).result(), is: 2_000)
            expect(try await cluster.start(Filler.self, 1 << 20).result(), is: 4)
        }
    }
}
