/// A distinct type for a distinct number. Conforming types get ordering, hashing, literals and printing.
public protocol NumericIdentifier: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible,
    ExpressibleByIntegerLiteral
where RawValue == UInt64 {
    init(rawValue: UInt64)
}

extension NumericIdentifier {
    @inlinable public init(_ value: UInt64) { self.init(rawValue: value) }
    @inlinable public init(integerLiteral value: UInt64) { self.init(rawValue: value) }
    @inlinable public static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    @inlinable public var description: String { String(rawValue) }

    /// One multiplication instead of SipHash, which takes 90 instructions. The cluster assigns these numbers, and each table has a
    /// seed of its own.
    ///
    /// The underscore notwithstanding, this is a public requirement of `Hashable`, and the only way to that hash; there
    /// since Swift 4.2. A library without it would not compile this, so that nothing can go wrong unseen: then it is to
    /// be deleted, and all that is lost is speed.
    @inlinable public func _rawHashValue(seed: Int) -> Int { rawValue.mixed(seed: seed) }
}

extension UInt64 {
    /// A hash for numbers that no caller chooses.
    @inlinable public func mixed(seed: Int) -> Int {
        let (high, low) = (self ^ UInt64(truncatingIfNeeded: seed) ^ 0xA076_1D64_78BD_642F)
            .multipliedFullWidth(by: 0xE703_7ED1_A0B4_28DB)
        let folded = (high ^ low) &* 0x9E37_79B9_7F4A_7C15
        return Int(truncatingIfNeeded: folded ^ folded &>> 32)
    }
}

/// A member of the cluster, as group 0 assigned it. Never used twice; 0 stands for "none".
public struct NodeID: NumericIdentifier {
    public let rawValue: UInt64
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    // Computed, as the other constants here: a stored one is looked up behind a call each time.
    @inlinable public static var none: NodeID { NodeID(rawValue: 0) }
}

/// A Raft group. Group 0 holds the members of the cluster; groups from 1 hold workflows.
public struct GroupID: NumericIdentifier {
    public let rawValue: UInt64
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable public static var membership: GroupID { GroupID(rawValue: 0) }
    @inlinable public static var firstWorkflows: GroupID { GroupID(rawValue: 1) }
    /// Stands for the workflow group of a spare node: an empty replica without members, which no message names.
    @inlinable package static var spare: GroupID { GroupID(rawValue: 0xFFFF_FFFF) }
}

/// A Raft term. 0 precedes every election.
public struct Term: NumericIdentifier {
    public let rawValue: UInt64
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable public static func + (left: Term, right: UInt64) -> Term { Term(left.rawValue + right) }
}

/// A place in a Raft log. The first entry has index 1; 0 stands for "before the log".
public struct LogIndex: NumericIdentifier {
    public let rawValue: UInt64
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable public static func + (left: LogIndex, right: UInt64) -> LogIndex { LogIndex(left.rawValue + right) }
    /// Precondition: the result is not below 0.
    @inlinable public static func - (left: LogIndex, right: UInt64) -> LogIndex { LogIndex(left.rawValue - right) }
    /// The distance from `right` to `left`. Precondition: `left >= right`.
    @inlinable public static func - (left: LogIndex, right: LogIndex) -> UInt64 { left.rawValue - right.rawValue }
}

/// How often the data directory of a node has been opened: tells the lives of one node apart. From 1.
public struct Incarnation: NumericIdentifier {
    public let rawValue: UInt64
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// How often the ownership of a run has changed hands. From 1; what an earlier epoch sends is refused.
public struct Epoch: NumericIdentifier {
    public let rawValue: UInt64
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// One execution of a workflow: the group and the index of the log entry that started it, so that it is
/// unique without being drawn. Its text form is `GROUP-INDEX`, for example `1-4711`.
public struct RunID: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let group: GroupID
    public let index: LogIndex

    public init(group: GroupID, index: LogIndex) {
        self.group = group
        self.index = index
    }

    /// As `NumericIdentifier` has it.
    @inlinable public func _rawHashValue(seed: Int) -> Int {
        (index.rawValue ^ group.rawValue &<< 48).mixed(seed: seed)
    }

    /// Parses the text form; nil when `text` is not one.
    public init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let group = UInt64(parts[0]), let index = UInt64(parts[1]) else { return nil }
        self.init(group: GroupID(group), index: LogIndex(index))
    }

    public var description: String { "\(group)-\(index)" }

    public static func < (left: RunID, right: RunID) -> Bool {
        (left.group, left.index) < (right.group, right.index)
    }
}

/// Names one proposal of one life of one node. A machine applies an origin at most once, so that a proposal whose
/// fate is unknown may be proposed again.
public struct ProposalID: Hashable, Sendable {
    public var node: NodeID
    public var incarnation: Incarnation
    /// From 1, rising within the incarnation.
    public var sequence: UInt64

    public init(node: NodeID, incarnation: Incarnation, sequence: UInt64) {
        self.node = node
        self.incarnation = incarnation
        self.sequence = sequence
    }
}

/// The namespace of requests that name none. It always exists.
public let defaultNamespace = "default"

/// The key in the data of `RegisterNamespace` whose value is the group that gets the namespace. It is not stored.
package let namespaceGroupKey = "raftoral.group"

/// The key in the data of a namespace whose value is an `OnMaxAttempts`, for the steps that make no choice of their own.
package let namespaceOnMaxAttemptsKey = "raftoral.on_max_attempts"

/// What becomes of a step whose attempts are used up.
public enum OnMaxAttempts: String, CaseIterable, Sendable {
    /// It waits for an operator's answer, and its run stays open.
    case pause
    /// The code gets its last failure.
    case fail

    /// A step chooses by this entry among the non-retryable error types of its retry policy, where Temporal also names timeouts.
    /// So each of Temporal's SDKs can choose, and the history records the choice.
    package var errorType: String { self == .pause ? SDKName.pauseEntry : SDKName.failEntry }
}

extension [GroupID] {
    /// Reads a value of `namespaceGroupKey`, such as `2` or `1,2,3`.
    package init?(placement text: String) {
        self = text.split(separator: ",", maxSplits: HashRange.shardCountMax, omittingEmptySubsequences: false)
            .map { GroupID(UInt64($0) ?? 0) }
        guard isPlacement else { return nil }
    }

    /// Whether each of these groups can have a shard of one namespace.
    package var isPlacement: Bool {
        count <= HashRange.shardCountMax && Set(self).subtracting([.membership]).count == count
    }
}
