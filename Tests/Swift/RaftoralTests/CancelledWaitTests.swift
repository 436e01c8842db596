import Raftoral
import XCTest

/// Takes whichever of two signals comes first, again and again.
private struct Either: Workflow {
    static let signals = [Signal<Int>("left"), Signal<Int>("right")]
    static let resume = Signal<Bool>("resume")
    static let received = Update<Bool, [Int]>("received")
    typealias Progress = Int

    func run(_ count: Int, _ context: Context<Self>) async throws -> [Int] {
        var numbers: [Int] = []
        while numbers.count < count {
            let number = try await withThrowingTaskGroup(of: Int.self) { group in
                for signal in Self.signals { group.addTask { try await context.next(signal) } }
                defer { group.cancelAll() }
                return try await group.next() ?? -1
            }
            numbers.append(number)
            // A replay that gets the signals in another order stops here.
            try await context.step("take \(number)") {}
            try await context.report(numbers.count)
            if numbers.count == 4 { _ = try await context.next(Self.resume) }
        }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await context.answer(Self.received) { _ in [] } }
            try await context.step("meanwhile") {}
            group.cancelAll()
        }
        try await context.report(-1)
        try await context.answer(Self.received) { _ in numbers }
        return numbers
    }
}

final class CancelledWaitTests: LoopTestCase {
    func testWhatACancelledWaitGetsGoesToTheNextOneAlsoInAReplay() throws {
        let disk = MemoryDisk()
        let nodes = TestNodes(loop: loop, disk: { disk })
        let sides = [0, 1, 1, 0, 1, 0, 0, 1, 1, 0]
        try onLoop {
            var node = try await nodes.start(bootstrap: true, workflows: { $0.register(Either()) })
            var run = try await node.start(Either.self, sides.count, id: "e")
            // Four while it waits for them, and the others while it does not.
            for (number, side) in sides.enumerated() {
                try await run.send(Either.signals[side], number)
                if number < 4 { _ = try await run.progress.first { $0 > number } }
            }
            try await run.send(Either.resume, true)
            _ = try await run.progress.first { $0 == -1 }
            await node.shutdown()

            node = try await nodes.start(workflows: { $0.register(Either()) })
            run = node.run(of: Either.self, id: "e")
            let numbers = try await run.update(Either.received, true)
            for side in 0...1 {
                XCTAssertEqual(numbers.filter { sides[$0] == side }, sides.indices.filter { sides[$0] == side })
            }
            await node.shutdown()
        }
    }
}
