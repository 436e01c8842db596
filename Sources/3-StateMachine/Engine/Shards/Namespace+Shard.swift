import RaftoralBase

// A group has one shard of a namespace: the runs whose ids have a hash in its range.
extension Namespace {
    package var range: HashRange { record.hashRange }
    /// Other groups have other shards.
    package var isSpread: Bool { !range.isWhole }
    /// This shard decides what concerns the whole namespace. One that is not spread is its own home.
    package var isHome: Bool { range.isHome }
    /// The store still has runs that a split has given to another group.
    package var hasStrays: Bool { record.hasStrays }

    package func hash(of id: String) -> UInt64 { record.hash(of: id) }

    /// Whether the hash is in the range, also while the namespace is frozen.
    @inline(__always)
    package func owns(_ hash: @autoclosure () -> UInt64) -> Bool { range.isWhole || range.contains(hash()) }

    package func owns(id: String) -> Bool { owns(hash(of: id)) }
}

extension Execution {
    /// What a token carries, so that it finds the run's shard. It is 0 while there is only one.
    package var routingHash: UInt64 { namespace?.isSpread == true ? workflowHash : 0 }
}
