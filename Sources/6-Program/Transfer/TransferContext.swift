import RaftoralBase

/// How a transfer speaks to the operator. Texts may contain what the source said.
package protocol TransferReporter: AnyObject {
    /// May be called for every run: the reporter decides how often it shows a line.
    func progress(_ step: String, done: Int, of total: Int?)
    func note(_ line: String)
    func warn(_ line: String)
    /// Whether the operator agrees. `purpose` completes "Type yes".
    func confirms(_ purpose: String) async -> Bool
}

/// What every part of a transfer needs. All its tasks run on one loop, so they share state without locks.
package struct TransferContext {
    package let environment: Environment
    package let reporter: any TransferReporter

    package init(environment: Environment, reporter: any TransferReporter) {
        self.environment = environment
        self.reporter = reporter
    }

    package func pause(_ time: Nanoseconds) async {
        await withCheckedContinuation { continuation in
            _ = environment.clock.schedule(after: time) { continuation.resume() }
        }
    }

    /// Fails unless the operator agrees. `purpose` completes "Type yes".
    package func requireConsent(_ purpose: String) async throws {
        guard await reporter.confirms(purpose) else {
            throw TransferFailure("nothing has changed, because the answer was not yes: --yes skips the question")
        }
    }

    /// Runs `body` for up to `width` items at a time, and returns the results in the order of the items.
    package func map<Item, Output>(
        _ items: [Item], width: Int = 16, _ body: @escaping (Item) async throws -> Output
    ) async throws -> [Output] {
        var outputs = [Output?](repeating: nil, count: items.count)
        var next = 0
        try await repeatConcurrently(width: min(width, items.count)) {
            guard next < items.count else { return false }
            let index = next
            next += 1
            let output = try await body(items[index])
            outputs[index] = .some(output)
            return true
        }
        return outputs.compactMap { $0 }
    }

    package func each<Item>(_ items: [Item], width: Int = 16, _ body: @escaping (Item) async throws -> Void)
        async throws
    {
        _ = try await map(items, width: width, body)
    }

    func each<Item>(_ items: [Item], showing step: String, _ body: @escaping (Item) async throws -> Void) async throws {
        var doneCount = 0
        try await self.each(items) {
            try await body($0)
            doneCount += 1
            reporter.progress(step, done: doneCount, of: items.count)
        }
    }

    /// Each of `width` tasks repeats `step` until it returns false. After an error no step begins, and the first error is thrown
    /// when the steps under way have ended.
    package func repeatConcurrently(width: Int, _ step: @escaping () async throws -> Bool) async throws {
        let steps = Steps(step)
        let bound = LoopBound(steps, to: environment.executor)
        var tasks: [Task<Void, Never>] = []
        for _ in 0..<width { tasks.append(environment.executor.start { await bound.value.run() }) }
        for task in tasks { await task.value }
        if let failure = steps.failure { throw failure }
    }
}

private final class Steps {
    private let step: () async throws -> Bool
    private(set) var failure: (any Error)?

    init(_ step: @escaping () async throws -> Bool) { self.step = step }

    func run() async {
        do {
            while failure == nil, try await step() {}
        } catch {
            failure = failure ?? error
        }
    }
}
