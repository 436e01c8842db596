/// Why a command or a read has no result. What a machine answers to a command that it refuses is a `CommandRejection`: that
/// is part of the replicated state, alike on every node.
public enum CommandError: Error, Equatable, Sendable {
    /// Too much is waiting already; nothing was proposed.
    case overloaded(String)
    /// The command is larger than any may be; nothing was proposed.
    case tooLarge(String)
    /// Not known whether it was applied; it may yet be.
    case outcomeUnknown(String)
    /// A read that the leader did not confirm in time.
    case notConfirmed(String)
    /// The node is shutting down; not known whether it was applied.
    case shuttingDown
    /// The disk takes no writes; nothing was proposed.
    case diskFull(String)
}
