import RaftoralBase
import RaftoralEngineMessages

// Group 1 gives the names and numbers of all namespaces, and has the originals of the Nexus endpoints. These steps carry that to the
// other groups, and record their answers. Each may be applied late, and more than once.
extension ExecutionCommand.ChangeRegistry: GroupCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard !engine.awaitsCommit else { throw .moved }
        let (namespaces, isRegistry) = (engine.namespaces, engine.group == .firstWorkflows)
        func stub(_ named: NamespaceRecord) -> NamespaceRecord? {
            namespaces.stubs[number: named.number].flatMap { $0.id == named.id ? $0 : nil }
        }
        switch step {
        case .adopt(let record)? where !isRegistry: namespaces.adopt(record, in: engine.group)
        case .copyEndpoints(let changes)? where !isRegistry: engine.endpoints.apply(changes)
        case .settleStub(let named)? where isRegistry:
            if var found = stub(named), found.stubTask == .creation {
                found.awaitedGroupIDs.removeAll { $0 == named.groupID }
                namespaces.stubs.put(found.awaitedGroupIDs.isEmpty ? found.stub(in: found.groupID) : found)
            }
        case .doomStub(let named)? where isRegistry:
            guard named.number != 0 else { throw .undeletableDefault }
            guard var found = stub(named) else { throw .namespaceNotFound(named.name) }
            // A creation that is on its way could arrive after the deletion.
            if let group = found.creatingGroups.first {
                throw .unavailable("group \(group) has yet to create the namespace '\(found.name)': try again")
            }
            try engine.endpoints.requireNoTarget(in: found.name)
            found.stubTask = .deletion
            namespaces.stubs.put(found)
        case .removeStub(let named)? where isRegistry:
            if let found = stub(named), found.number != 0, found.stubTask != .creation {
                namespaces.stubs.remove(found.number)
            }
        case .restoreStub(let lost)? where isRegistry && lost.isStub:
            guard namespaces.standing(of: lost.name) == .unknown, namespaces.standing(of: lost.number) == .unknown
            else {
                throw .namespaceExists(lost.name)
            }
            namespaces.highestNumber = max(namespaces.highestNumber, lost.number)
            namespaces.stubs.put(lost.stub(in: lost.groupID))
        default: throw .invalid("group \(engine.group) does not take this change of the registry")
        }
        return .done
    }
}

extension ExecutionCommand.CloseGroup: GroupCommand {
    static var requiredLevel: UInt32 { Version.guaranteesLevel }

    func apply(in engine: ExecutionMachine, _: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard !engine.namespaces.stubs.closedGroups.contains(groupID) else { return .done }
        guard engine.namespaces.highestNumber == highestNumber else {
            throw .unavailable("a namespace was created meanwhile: try again")
        }
        engine.namespaces.stubs.closedGroups.append(groupID)
        return .done
    }
}

extension ExecutionRejection {
    static var undeletableDefault: Self { .precondition("the namespace 'default' cannot be deleted") }
}
