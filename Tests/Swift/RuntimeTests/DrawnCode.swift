import Foundation
import RaftoralBase

@testable import RaftoralRuntime

/// The systems outside a drawn workflow. Like a bank, they act once for each key. All of it runs on the thread of the test.
final class World: SerialExecutor, @unchecked Sendable {
    var random: SeededRandom
    var clock: TestClock?
    private(set) var effects: [String: String] = [:]
    private(set) var faults: [String] = []
    /// The effects of single attempts that may not begin again.
    var attempted: Set<String> = []
    var attemptCount = 0
    private var times: [Int: Date] = [:]

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    func duration() -> Duration { .milliseconds(Int64(random.next() % 40)) }
    func expect(_ holds: Bool, _ fault: @autoclosure () -> String) { if !holds { faults.append(fault()) } }

    func act(_ effect: String, key: String) {
        if let known = effects[key] { return expect(known == effect, "\(effect) has the key of \(known)") }
        expect(!effects.values.contains(effect), "\(effect) has a second key")
        effects[key] = effect
    }

    func see(_ time: Date, at number: Int) {
        expect(times.updateValue(time, forKey: number) ?? time == time, "time \(number) has changed")
    }
    func forgetTimes() { times = [:] }

    /// As an actor that is busy for a while.
    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        _ = clock?.schedule(after: duration().nanoseconds) { job.runSynchronously(on: self.asUnownedSerialExecutor()) }
    }
}

/// Awaits the drawn workflow as its child.
struct DrawnParent: Workflow {
    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int {
        try await context.child(Lenient.self, nil, id: "w")
    }
}

actor BusyActor {
    private let world: World
    private var visitCount = 0

    init(_ world: World) { self.world = world }

    nonisolated var unownedExecutor: UnownedSerialExecutor { world.asUnownedSerialExecutor() }
    func visit() { visitCount += 1 }
}

/// Executes drawn pieces, as code would that a user has written.
struct DrawnCode: Sendable {
    private struct Receipt: Codable {
        var number: Int
        var lines: [String: [Double?]] = ["a": [0.1, nil]]
        var note: String??
    }

    private struct Approval: Codable { var by: String }

    private struct ChangedApproval: Codable {
        var by: String
        var comment = ""
    }

    let world: World
    let isStrict: Bool
    var changesSignals = false

    func run(_ piece: Piece, _ context: WorkflowContext, _ saga: WorkflowSaga?) async throws {
        switch piece {
        // Only strict code has to tell its steps apart.
        case .step(let step): try await run(step, isStrict ? "step \(step.number)" : "step", id: nil, context, saga)
        case .failure(let number):
            try await context.step("failure \(number)") { () async throws -> Void in
                try await context.pause(for: world.duration())
                throw WorkflowFailure("declined")
            }
        case .sleep(let milliseconds): try await context.sleep(for: .milliseconds(milliseconds))
        case .time(let number): world.see(try await context.now(), at: number)
        case .actor: await BusyActor(world).visit()
        case .signal(let number) where changesSignals:
            _ = try await context.next(WorkflowSignal<ChangedApproval>("\(number)"))
        case .signal(let number): _ = try await context.next(WorkflowSignal<Approval>("\(number)"))
        case .sequence(let parts): for part in parts { try await run(part, context, saga) }
        case .saga(let body): try await context.saga { try await run(body, context, $0) }
        case .select(let number, let milliseconds): try await select(number, milliseconds, context)
        case .timeout(let milliseconds, let body):
            do {
                try await context.withTimeout(.milliseconds(milliseconds)) { try await run(body, context, saga) }
            } catch is TimeoutExceeded {}
        case .cleanup(let body, let number):
            do { try await run(body, context, saga) } catch {
                try await context.withCancellationShield { try await run(.step(.init(number: number)), context, nil) }
                throw error
            }
        case .group(let parts): try await inParallel(parts) { try await run($0, context, saga) }
        case .race(let number, let parts):
            let winner = try await withThrowingTaskGroup(of: Int.self) { group in
                for (index, part) in parts.enumerated() {
                    group.addTask {
                        try await run(part, context, saga)
                        return index
                    }
                }
                defer { group.cancelAll() }
                return try await group.next() ?? 0
            }
            try await run(
                .init(number: 1_000 + 2 * number + winner), "race \(number) won by \(winner)", id: nil, context, saga)
        case .loop(let items, let isParallel, let sleeps):
            @Sendable func visit(_ item: Piece.Step) async throws {
                try await run(item, "loop \(items[0].number)", id: item.number, context, saga)
                if sleeps { try await context.sleep(for: .milliseconds(100)) }
            }
            let shuffled = items.shuffled(using: &world.random)
            if isParallel {
                try await inParallel(shuffled, visit)
            } else {
                for item in shuffled { try await visit(item) }
            }
        }
    }

    private func select(_ number: Int, _ milliseconds: Int, _ context: WorkflowContext) async throws {
        var taken: [Int] = []
        func handle(_ choice: Int) async throws {
            taken.append(choice)
            try await run(.step(Piece.handler(choice, ofSelect: number)), context, nil)
        }
        try await context.select(
            .signal(WorkflowSignal<Approval>("\(number)")) { _ in try await handle(0) },
            .update(UpdateDefinition<Int?, Int>("\(number)")) { _ in
                try await handle(1)
                return number
            },
            .timeout(.milliseconds(milliseconds)) { try await handle(2) })
        world.expect(taken.count == 1, "select \(number) has taken \(taken)")
    }

    private func inParallel<Item: Sendable>(_ items: [Item], _ body: @escaping @Sendable (Item) async throws -> Void)
        async throws
    {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for item in items { group.addTask { try await body(item) } }
            for try await _ in group {}
        }
    }

    private func run(_ step: Piece.Step, _ name: String, id: Int?, _ context: WorkflowContext, _ saga: WorkflowSaga?)
        async throws
    {
        let effect = "do \(step.number)"
        let body: @Sendable (StepToken) async throws -> Receipt = { token in
            world.attemptCount += 1
            if step.isSingleAttempt {
                world.expect(world.attempted.insert(effect).inserted, "\(effect) has a second attempt")
            }
            if !step.actsFirst { try await context.pause(for: world.duration()) }
            world.act(effect, key: "\(token)")
            if step.actsFirst { try? await context.pause(for: world.duration()) }
            return Receipt(number: step.number, note: step.isLossy ? .some(nil) : nil)
        }
        let undo: @Sendable (BoundStep<Receipt>, StepToken) async throws -> Void = { done, token in
            if world.effects[done.key] == effect { world.act("un" + effect, key: "\(token)") }
        }
        let timeout: Duration? = step.hasTimeout ? .seconds(5) : nil
        let retry = step.isSingleAttempt ? RetryPolicy.none.onMaxAttempts(.pause) : .default
        let receipt: Receipt =
            switch (step.undo == .bound ? saga : nil, id, timeout) {
            case (let saga?, let id?, _):
                try await saga.step(name, id: id, timeout: timeout, retry: retry, body, undo: undo)
            case (let saga?, nil, _): try await saga.step(name, timeout: timeout, retry: retry, body, undo: undo)
            case (nil, let id?, _): try await context.step(name, id: id, timeout: timeout, retry: retry, body)
            case (nil, nil, let timeout?): try await context.step(name, timeout: timeout, retry: retry, body)
            case (nil, nil, nil): try await context.step(name, retry: retry, body)
            }
        world.expect(receipt.number == step.number, "\(effect) has the result of \(receipt.number)")
        world.expect(!step.isLossy, "\(effect) has a changed result")
        if step.undo == .registered { saga?("refund \(name)") { world.act("un" + effect, key: "\($0)") } }
    }
}
