/// Why the code of a Swift run cannot continue. The log stores only the text of the reason, so its beginning carries the cause.
/// Released logs have these beginnings: they must not change.
package enum StallCause: String, CaseIterable {
    case nonDeterminism = "determinism violation"
    case codec = "the codec"
    case ambiguousCall = "an ambiguous call"
    case value = "a value cannot be stored"
    case endlessLoop = "an endless loop"
    /// The call breaks a limit or a rule of the cluster.
    case refusedCall = "a call is refused"
    case fullHistory = "the history is full"
    /// The run's code has trapped, or has blocked the loop. No new owner tries again, until an operator resumes the run.
    case fatal = "the run has stopped a node"
    /// The same for workers: one was lost while it executed nothing else.
    case fatalToWorkers = "the run has stopped its workers"

    /// Only an operator ends the stall.
    package var isFatal: Bool { self == .fatal || self == .fatalToWorkers }

    package init?(reason: String) {
        guard let cause = Self.allCases.first(where: { reason.hasPrefix($0.rawValue) }) else { return nil }
        self = cause
    }
}
