import RaftoralBase
import RaftoralEngineMessages

/// What group 1 knows of the namespaces that live in other groups, wholly or in part. Their names stay taken. Other groups have no stubs.
package struct NamespaceStubs {
    private var byNumber: [Namespace.Number: NamespaceRecord] = [:]
    private var numbers: [UTF8Key: Namespace.Number] = [:]
    /// The stubs that have changed since the last batch.
    var changed: Set<Namespace.Number> = []
    /// Grows with each change. Not replicated.
    package private(set) var revision = 0

    /// The groups that get no further namespace, because they are to be removed.
    var closedGroups: [GroupID] = []

    package var count: Int { byNumber.count }
    func count(where test: (Namespace.Number) -> Bool) -> Int { byNumber.keys.count(where: test) }
    /// In the order of their numbers.
    package var all: [NamespaceRecord] { byNumber.values.ordered { $0.number < $1.number } }

    /// The empty name is that of the default namespace.
    package subscript(name: String) -> NamespaceRecord? {
        numbers[UTF8Key(name.isEmpty ? defaultNamespace : name)].flatMap { byNumber[$0] }
    }

    package subscript(number number: Namespace.Number) -> NamespaceRecord? { byNumber[number] }

    /// Replaces the stubs that have this name or this number.
    mutating func put(_ stub: NamespaceRecord) {
        invariant(stub.isStub, "a stub names a group")
        if let former = numbers[UTF8Key(stub.name)] { remove(former) }
        remove(stub.number)
        (byNumber[stub.number], numbers[UTF8Key(stub.name)]) = (stub, stub.number)
        changed.insert(stub.number)
        revision += 1
    }

    /// A split has given `range` of a namespace to another group. An earlier stub stays, because it may have a task.
    mutating func didGiveUp(_ range: HashRange, of record: NamespaceRecord, to plan: GroupID) {
        guard byNumber[record.number]?.name.isExactly(record.name) != true else { return }
        var stub = record.stub(in: range.isHome ? plan : .firstWorkflows)
        stub.hashRange = .whole
        put(stub)
    }

    mutating func remove(_ number: Namespace.Number) {
        guard let stub = byNumber.removeValue(forKey: number) else { return }
        numbers[UTF8Key(stub.name)] = nil
        changed.insert(number)
        revision += 1
    }
}

extension NamespaceRecord {
    package var isStub: Bool { groupID.rawValue != 0 }

    func stub(in group: GroupID) -> NamespaceRecord {
        var stub = NamespaceRecord(number: number, name: name, id: id, groupID: group)
        (stub.shardGroupIDs, stub.hashRange) = (shardGroupIDs, hashRange)
        return stub
    }

    /// Where the namespace was when this stub was made. A stub that was restored from a claim knows only that shard.
    package var firstShards: [(range: HashRange, group: GroupID)] {
        guard !shardGroupIDs.isEmpty else { return [(hashRange, groupID)] }
        return zip(HashRange.parts(shardGroupIDs.count), shardGroupIDs).map { ($0, $1) }
    }

    /// The groups that have yet to answer the creation.
    package var creatingGroups: [GroupID] {
        stubTask != .creation ? [] : shardGroupIDs.isEmpty ? [groupID] : awaitedGroupIDs
    }
}
