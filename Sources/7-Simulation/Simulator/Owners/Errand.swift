import RaftoralRuntime

/// The workflow by which plans try remote owners. Its input lists its chores, and its result the receipts that its steps have returned.
struct Errand: Workflow {
    enum Chore: String, Codable, CaseIterable {
        case threeSteps, slowSteps, parallelSteps, flakyStep, singleAttempt, boundStep, threadStep
        case queuedSteps, streamingStep
        case nap, awaitedSignal, awaitedUpdate, ownChild
        /// The next run has the remaining chores.
        case nextRun
        /// These end every worker that executes them, and no node.
        case trapInStep, trapInCode

        static let poisonous: [Chore] = [.trapInStep, .trapInCode]
        static let harmless = allCases.filter { !poisonous.contains($0) }

        var stepCount: Int {
            switch self {
            case .threeSteps, .slowSteps, .parallelSteps, .queuedSteps: 3
            case .flakyStep, .singleAttempt, .boundStep, .threadStep, .streamingStep, .trapInStep: 1
            case .nap, .awaitedSignal, .awaitedUpdate, .ownChild, .nextRun, .trapInCode: 0
            }
        }
    }

    /// The same code under a limit.
    struct Limited: Workflow {
        static let workflowType = "limitedErrand"
        static let runLimit = WorkflowLimit(2)

        let errand: Errand

        func run(_ chores: [Chore], _ context: Context<Self>) async throws -> [UInt64] {
            try await errand.work(chores, context)
        }
    }

    private struct Outage: Error {}

    static let workflowType = "errand"
    static let namespace = "errands"
    /// Only the workers of this build have the version of the same number.
    static let newBuild: UInt32 = 2
    static let go = WorkflowSignal<Int>("go")
    static let double = UpdateDefinition<Int, Int>("double")
    static let queue = StepQueue("counter", limit: 2, rate: 50)
    static let stepQueues = [queue]
    /// A streaming step emits its receipt so often.
    static let emittedCount = 3

    let effects: SideEffects

    static func register(in registry: inout WorkflowRegistry, build: UInt32, _ effects: SideEffects) {
        let errand = Errand(effects: effects)
        registry.app = "errands"
        registry.register(errand)
        registry.register(Limited(errand: errand))
        if build == newBuild { registry.register(workflowType, version: newBuild) { try await errand.work($1, $0) } }
    }

    func run(_ chores: [Chore], _ context: Context<Self>) async throws -> [UInt64] { try await work(chores, context) }

    private func work(_ chores: [Chore], _ context: WorkflowContext) async throws -> [UInt64] {
        var receipts: [UInt64] = []
        for (place, chore) in chores.enumerated() {
            if chore == .nextRun { try await context.continueAsNew(input: Array(chores.dropFirst(place + 1))) }
            receipts += try await perform(chore, as: "\(chore)-\(place)", context)
        }
        return receipts
    }

    private func perform(_ chore: Chore, as name: String, _ context: WorkflowContext) async throws -> [UInt64] {
        switch chore {
        case .threeSteps, .slowSteps:
            var receipts: [UInt64] = []
            for number in 0..<chore.stepCount {
                let milliseconds = chore == .slowSteps ? 400 : 0
                receipts.append(try await context.step(name, id: number) { try await act(for: milliseconds, context) })
            }
            return receipts
        case .parallelSteps, .queuedSteps:
            return try await withThrowingTaskGroup(of: UInt64.self) { group in
                for number in 0..<chore.stepCount {
                    group.addTask {
                        try await context.step(name, id: number, queue: chore == .queuedSteps ? Self.queue : nil) {
                            let attempt = chore == .queuedSteps ? RaftoralRuntime.StepAttempt.current : nil
                            if let attempt { effects.onQueuedAttempt(attempt, true) }
                            defer { if let attempt { effects.onQueuedAttempt(attempt, false) } }
                            return try await act(for: 100 * number, context)
                        }
                    }
                }
                var receipts: [UInt64] = []
                for try await receipt in group { receipts.append(receipt) }
                return receipts.sorted()
            }
        case .flakyStep:
            // In a run that does not store its attempts, only the lease keeps a former owner from the later ones.
            let retry = RetryPolicy(initialBackoff: .milliseconds(300), backoffFactor: 1)
            return [
                try await context.step(name, retry: retry) { key in
                    let receipt = try await act(for: 0, context)
                    guard key.attempt < 6 else { return receipt }
                    RaftoralRuntime.StepAttempt.current.map(effects.onFailedAttempt)
                    throw Outage()
                }
            ]
        case .singleAttempt:
            return [try await context.step(name, retry: .none) { try await act(for: 200, isSingle: true, context) }]
        case .boundStep:
            return try await context.saga { saga in
                [
                    try await saga.step(name) { _ in
                        try await act(for: 200, context)
                    } undo: { _, _ in
                        effects.beginAttempt()
                    }
                ]
            }
        case .streamingStep: return [try await context.step(name) { try await stream(context) }]
        case .threadStep: return [try await context.step(name, on: .threadPool) { try await act(for: 0, context) }]
        case .trapInStep:
            return [
                try await context.step(name) {
                    effects.trap(context.runUUID)
                    return try await act(for: 0, context)
                }
            ]
        case .trapInCode: effects.trap(context.runUUID)
        case .nap: try await context.sleep(for: .milliseconds(700))
        case .awaitedSignal: _ = try await context.next(Self.go, within: .seconds(3))
        case .awaitedUpdate: _ = try await context.answer(Self.double, within: .seconds(3)) { 2 * $0 }
        case .ownChild:
            _ = try await context.child(
                Errand.self, [.threeSteps], id: "\(context.workflowID)/\(context.runUUID)/\(name)")
        case .nextRun: break
        }
        return []
    }

    private func stream(_ context: WorkflowContext) async throws -> UInt64 {
        let receipt = try await act(for: 0, context)
        for _ in 0..<Self.emittedCount {
            try await context.pause(for: .milliseconds(150))
            context.emit(receipt)
        }
        return receipt
    }

    private func act(for milliseconds: Int, isSingle: Bool = false, _ context: WorkflowContext) async throws -> UInt64 {
        effects.beginAttempt(isSingle: isSingle)
        let receipt = effects.execute(context.runID, "errand")
        if milliseconds > 0 { try await context.pause(for: .milliseconds(milliseconds)) }
        return receipt
    }
}
