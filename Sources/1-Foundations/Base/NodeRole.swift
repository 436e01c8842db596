/// What a node is in a Raft group. Raw values are those of `raftoral.RaftRole`.
public enum NodeRole: UInt32, Sendable, CaseIterable {
    case follower = 0
    case candidate = 1
    case leader = 2
    case learner = 3
}

/// What the disk of a node can do at present, as its peers learn with every message.
public enum DiskCondition: UInt32, Sendable, CaseIterable {
    case healthy = 0
    /// Writes take seconds.
    case slow = 1
    /// There is no room for commands.
    case full = 2
    /// Its own is in order, but no majority of a group that it leads has room for commands.
    case fullMajority = 3
    /// A state store is damaged: the node votes, and applies nothing.
    case damaged = 4
}

/// Whether an instance of a node may take part. Raw values are those of `raftoral.HandshakeVerdict`.
public enum HandshakeVerdict: UInt32, Sendable, CaseIterable {
    case admitted = 0
    /// Another instance of the node takes part at this moment.
    case originalRuns = 1
    /// The node has gone on since its data directory was copied.
    case outdated = 2
}
