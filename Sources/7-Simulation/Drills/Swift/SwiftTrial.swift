import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator

/// One play of a case: what its code and its client share. Sendable, because a simulation has one thread.
final class SwiftTrial: SwiftHandle, @unchecked Sendable {
    private let play: SwiftCase
    /// Becomes true with the restart, for code that changes then.
    var hasNewCode = false
    private(set) var beforeRestart: DescribeWorkflowResponse?
    /// By the names of the bodies.
    private(set) var keys: [String: String] = [:]
    private var effects: [(name: String, attempt: UInt32, time: Nanoseconds)] = []
    private var values: [String: String] = [:]
    private var isReady = false
    private var waitsByItself = false

    init(_ play: SwiftCase, _ client: Exercise) {
        self.play = play
        super.init(play.name, client)
    }

    // MARK: - The client's halves

    func begin() async throws {
        if play.code != nil { try await start(id, type: play.rules.rawValue) }
        try await play.calls?(self)
        guard play.code != nil else { return }
        if play.endsEarly { _ = try await result() } else { try await until { isReady } }
        beforeRestart = try await describe()
    }

    func end() async throws {
        guard let before = beforeRestart else { return }
        if !play.endsEarly { try await signal("restarted", 0) }
        try await play.callsAfterRestart?(self)
        let isDone = play.status == .completed
        let after = try await expectEnd(
            play.status, isDone ? SwiftCase.text("done") : nil, failure: isDone ? "" : Self.reason)
        try check("the effects", effects.map { "\($0.name)\($0.attempt)" }.joined(separator: " "), is: play.effects)
        try check("the different keys", Set(keys.values).count, is: keys.count)
        try check(
            "the undescribed keys", Set(keys.values).subtracting(after.checkpoints.map(\.idempotencyKey)).sorted(),
            is: [])
        try check("the count of checkpoints", Int(after.summary.checkpointCount), is: after.checkpoints.count)
        try check("the open steps", after.openSteps, is: [])
        for record in before.checkpoints where !record.isPending {
            try check(
                "a record after the restart", after.checkpoints.first { $0.position == record.position }, is: record)
        }
    }

    func awaitBody(_ name: String) async throws { try await until { keys[name] != nil } }

    // MARK: - For the code

    func execute(_ context: WorkflowContext) async throws {
        try await play.code?(context, self)
        guard !waitsByItself else { return }
        isReady = true
        _ = try await context.next(WorkflowSignal<Int>("restarted"))
    }

    func awaitRestart(_ context: WorkflowContext) async throws {
        allowRestart()
        _ = try await context.next(WorkflowSignal<Int>("restarted"))
    }

    func allowRestart() { (isReady, waitsByItself) = (true, true) }

    /// Notes an attempt, and fails the first ones.
    func act(_ name: String, _ token: StepToken, failing count: UInt32 = 0, with error: any Error = SwiftCase.Outage())
        throws
    {
        effects.append((name, token.attempt, client.now))
        try check("the key of \(name)", token.description, is: keys[name] ?? token.description)
        keys[name] = token.description
        if token.attempt <= count { throw error }
    }

    /// A body that acts, and returns the number of its attempt.
    func body(_ name: String, failing count: UInt32 = 0, with error: any Error = SwiftCase.Outage())
        -> @Sendable (StepToken) async throws -> Int
    {
        { token in
            try self.act(name, token, failing: count, with: error)
            return Int(token.attempt)
        }
    }

    /// The compensation of that body, which acts as `-NAME`.
    func undo(_ name: String, result: Int? = 1, failing count: UInt32 = 0, with error: any Error = SwiftCase.Outage())
        -> @Sendable (BoundStep<Int>, StepToken) async throws -> Void
    {
        { step, token in
            try self.check("the result to undo of \(name)", step.result, is: result)
            try self.check("the key to undo of \(name)", step.key, is: self.keys[name])
            try self.act("-\(name)", token, failing: count, with: error)
        }
    }

    /// Takes this time even if its task is cancelled.
    func linger(milliseconds: UInt64) async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            client.cluster.world.schedule(after: .milliseconds(milliseconds)) { continuation.resume() }
        }
    }

    /// Compares the value or the error of a call with the prediction.
    func expect(_ predicted: String, line: Int = #line, _ call: () async throws -> Any) async throws {
        let found: String
        do { found = "\(try await call())" } catch let error as CancellationError { throw error } catch {
            found = Self.outline(of: error)
        }
        try check("the call in line \(line)", found, is: predicted)
    }

    /// Leaves out the server's own words.
    private static func outline(of error: any Error) -> String {
        switch error {
        case let step as StepFailed:
            "\(step.step) failed \(step.attempts)" + (step.message == "outage" ? " outage" : "")
        case let saga as CompensationFailed:
            (saga.failures.map { outline(of: $0) } + [outline(of: saga.cause)]).joined(separator: ", ")
        case is WorkflowFailure: "refused"
        default: "\(error)"
        }
    }

    func expectSameInReplays(_ name: String, _ value: Any) throws {
        try check(name, "\(value)", is: values[name] ?? "\(value)")
        values[name] = "\(value)"
    }

    /// Compares the milliseconds between the attempts of these bodies. They follow the time of the log, which a message from another
    /// group may set forward.
    /// - Parameter spansSteps: further calls lie between the bodies.
    func expectGaps(of names: String..., are predicted: [Int], spansSteps: Bool = false) throws {
        if client.cluster.groups != nil { return }
        let margin: ClosedRange<Int> = spansSteps ? -100...500 : -2...200
        let times = effects.filter { names.contains($0.name) }.map { Int($0.time / 1_000_000) }
        let gaps: [Int] = zip(times.dropFirst(), times).map { $0 - $1 }
        let fits = zip(gaps, predicted).allSatisfy { margin.contains($0 - $1) }
        if !fits || gaps.count != predicted.count { try check("the gaps of \(names)", gaps, is: predicted) }
    }
}
