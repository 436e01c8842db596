import Raftoral
import RaftoralBase

/// A step has paused in a test cluster, where nobody would answer it.
public struct StepPaused: Error, CustomStringConvertible {
    public var workflowID: String
    public var step: String
    /// The error of the step's last attempt.
    public var failure: String
    public var description: String {
        "\(workflowID): the step \"\(step)\" pauses: \(failure). To test a pause, pass allowsPauses: true"
    }
}

/// A test has never used one of its replacements, while a step has run for real. That step may have been renamed.
public struct UnusedReplacements: Error, CustomStringConvertible {
    public var names: [String]
    /// The names of the steps whose own bodies have run.
    public var realSteps: [String]
    public var description: String {
        "the replacements \(names) were never used, while the steps \(realSteps) ran for real: "
            + "correct or remove these replacements, or also replace those steps"
    }
}

/// Notes the name of each step that has made an attempt. As the last middleware, it sees only attempts that reach a body.
final class AttemptedSteps: StepMiddleware {
    private let lock = Lock()
    // Guarded by the lock.
    nonisolated(unsafe) private var names: Set<String> = []

    func wrap<Output>(_ attempt: Attempt, _ next: () async throws -> Output) async throws -> Output {
        lock.withLock { _ = names.insert(attempt.name) }
        return try await next()
    }

    func check(replaced: Set<String>) throws(UnusedReplacements) {
        let attempted = lock.withLock { names }
        let unused = replaced.subtracting(attempted)
        let real = attempted.subtracting(replaced)
        if !unused.isEmpty, !real.isEmpty { throw UnusedReplacements(names: unused.sorted(), realSteps: real.sorted()) }
    }
}
