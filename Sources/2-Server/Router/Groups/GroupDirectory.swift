import RaftoralBase

/// What the router knows about the workflow groups without asking another node.
package protocol GroupDirectory: AnyObject {
    typealias Replica = (id: NodeID, address: HostPort)

    var clusterID: String { get }
    /// The groups that serve, in ascending order.
    var groups: [GroupID] { get }
    /// The group's nodes other than this one, the preferred one first.
    func replicas(of group: GroupID) -> [Replica]
    /// A hint, which may be old.
    func group(ofNamespace name: String, hash: UInt64) -> GroupID
    func group(ofNamespaceNumber number: UInt32, hash: UInt64) -> GroupID
    func shards(ofNamespace name: String) -> [(range: HashRange, group: GroupID)]

    /// Nil: this node only forwards. The members below are about this group.
    var ownGroup: GroupID? { get }
    var leader: NodeID { get }
    /// Why another replica should serve the group's calls; nil when this one is fit.
    var obstacle: String? { get }
    /// The new group of the last split, unless that was aborted.
    var lastSplit: (group: GroupID, isFrozen: Bool)? { get }
    /// The newest time in the log.
    var newestMilliseconds: Int64 { get }
    /// The present time of the log; 0: unknown.
    var logMilliseconds: Int64 { get }
    /// Keeps the log's time near that of another group, also without calls between them. Backups need a time that is recent for all.
    func follow(logMilliseconds: Int64)
    var isLeader: Bool { get }
    /// Calls back once this node has applied an entry that is at least so late.
    func reach(_ milliseconds: Int64, completion: @escaping (Result<Void, CommandError>) -> Void)
}

/// The group that a call is for.
package enum GroupTarget {
    case group(GroupID)
    /// The owner of this hash in the namespace.
    case shard(String, hash: UInt64)
    case shardOfNumber(UInt32, hash: UInt64)

    /// The home of the namespace.
    package static func namespace(_ name: String) -> GroupTarget { .shard(name, hash: 0) }
    package static func namespaceNumber(_ number: UInt32) -> GroupTarget { .shardOfNumber(number, hash: 0) }
}
