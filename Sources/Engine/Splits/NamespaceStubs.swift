import RaftoralBase
import RaftoralEngineMessages

/// What group 1 knows of the namespaces that live in other groups. Their names stay taken. Other groups have no stubs.
package struct NamespaceStubs {
    private var byNumber: [Namespace.Number: NamespaceRecord] = [:]
    private var numbers: [UTF8Key: Namespace.Number] = [:]
    /// The stubs that have changed since the last batch.
    var changed: Set<Namespace.Number> = []
    /// Grows with each change. Not replicated.
    package private(set) var revision = 0

    package var count: Int { byNumber.count }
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
        NamespaceRecord(number: number, name: name, id: id, groupID: group)
    }
}
