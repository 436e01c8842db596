import RaftoralBase

/// What the operator has decided about a move from Temporal.
package struct CutoverOptions {
    /// With `--yes`, an import fences nothing until no worker has polled for so long. An idle worker polls every 60 s.
    static let usualQuietTime = Nanoseconds.seconds(70)
    /// An import stops when it has waited so long for attempts, messages, clients or lists. `--wait` changes that.
    static let usualWaitTime = Nanoseconds.seconds(600)

    package enum Phase: String, CaseIterable, Sendable { case copy, `switch`, release }

    package enum Questions {
        case none
        /// A script has one answer ready.
        case first
        case all
    }

    package var query = ""
    /// Nil: all of them.
    package var phase: Phase?
    package var questions = Questions.none
    package var isForced = false
    package var allowsRename = false
    package var allowsTimeouts = false
    package var allowsWaitingActions = false
    /// The activity types whose attempts move as started.
    package var asynchronousTypes: [String] = []
    package var givenQuietTime: Nanoseconds?
    package var givenWaitTime: Nanoseconds?

    package init() {}

    /// On a terminal, the operator says when the workers have stopped.
    var quietTime: Nanoseconds { givenQuietTime ?? (questions == .all || isForced ? 0 : Self.usualQuietTime) }
    var waitTime: Nanoseconds { givenWaitTime ?? Self.usualWaitTime }

    static func renameProblem(from old: String, to new: String) -> String {
        "running workflows would move from namespace '\(old)' to '\(new)'. Go's SDK then cannot replay those that have "
            + "signalled or cancelled another one, and any code may depend on the name. Keep the name, or give --allow-rename"
    }
}
