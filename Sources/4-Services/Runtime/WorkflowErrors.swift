import FoundationEssentials

/// Fails the run with exactly this message. A step that throws it is not tried again.
public struct WorkflowFailure: Error, Equatable, Sendable, CustomStringConvertible {
    public var message: String
    /// False if the runtime has thrown it for a value that the code cannot read. A fix of the code then helps.
    private(set) var isOnPurpose = true
    public init(_ message: String) { self.message = message }
    public var description: String { message }

    init(unfit message: String) {
        self.message = message
        isOnPurpose = false
    }

    public static func == (left: Self, right: Self) -> Bool { left.message == right.message }
}

/// Wraps an error of a step that trying again would not help.
public struct NonRetryable: Error, CustomStringConvertible {
    public var error: any Error
    public init(_ error: any Error) { self.error = error }
    public var description: String { describe(error) }
}

/// A step failed for good. Recorded: every replay gets the same one.
public struct StepFailed: Error, Equatable, Sendable, CustomStringConvertible {
    public var step: String
    /// How often its last owner tried.
    public var attempts: UInt32
    public var message: String

    public var description: String {
        "step \"\(step)\" failed after \(attempts) \(attempts == 1 ? "attempt" : "attempts"): \(message)"
    }
}

/// A saga has undone what it could, but compensations of bound steps have failed for good. Their steps may still be in effect.
public struct CompensationFailed: Error, CustomStringConvertible {
    /// In the order in which they ran. The compensation of the step `charge` is the step `undo charge`.
    public let failures: [StepFailed]
    /// What the body of the saga has thrown.
    public let cause: any Error

    public var description: String {
        let cause = cause is CancellationError ? "cancelled" : describe(cause)
        return "CompensationFailed: \(failures.map(\.description).joined(separator: "; ")). The saga's error: \(cause)"
    }
}

/// A context used where it cannot be: the call did nothing.
public enum WorkflowMisuse: Error, Equatable, Sendable, CustomStringConvertible {
    /// From a task that is not the run's own: `Task {}`, `Task.detached`, or another run.
    case outsideOfRun
    /// From the body of a step, whose calls a replay would not repeat.
    case insideStep
    /// What only the body of a step may do, outside of one.
    case outsideOfStep

    public var description: String {
        switch self {
        case .outsideOfRun:
            "a workflow context was used outside of its run's tasks; use async let or task groups, not Task {}"
        case .insideStep: "a workflow context was used inside the body of a step"
        case .outsideOfStep: "pause is for the bodies of steps; use sleep, which is durable"
        }
    }
}

extension Error {
    /// The user's code says that a retry would not help.
    var isFinal: Bool { (self as? WorkflowFailure)?.isOnPurpose ?? (self is NonRetryable) }
}

func describe(_ error: any Error) -> String {
    switch error {
    case let failure as WorkflowFailure: failure.message
    case let wrapped as NonRetryable: describe(wrapped.error)
    case let localized as any LocalizedError: localized.errorDescription ?? "\(error)"
    default: "\(error)"
    }
}
