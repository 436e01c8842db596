import RaftoralBase
import RaftoralEngineMessages

// Callbacks whose callers belong to another group, or to none during a split. No entry can change both runs, so the leader repeats
// such a callback until the caller's group answers, and never gives it up. Tests/Models/messages.pml checks the rules.
extension PendingCallback {
    package var token: String { callback.nexus?.header[NexusEndpoints.callbackTokenHeader] ?? "" }

    /// The operation that the token names. Only its group is sure to have the key that checks the token.
    package var claimedCaller: OperationReference? { caller ?? OperationReference(uncheckedToken: token) }
}

extension ExecutionMachine {
    /// False if the caller is frozen, or certainly belongs to another group.
    package func mayOwn(_ caller: OperationReference) -> Bool {
        guard let namespace = namespaces[number: caller.namespace] else { return !hasMoved(caller.namespace) }
        guard caller.workflowID.isEmpty else { return namespace.owns(id: caller.workflowID) }
        return caller.workflowHash == 0 || namespace.owns(caller.workflowHash)
    }

    /// A standalone operation from before its namespace was spread may be in any shard.
    func needsSearch(for caller: OperationReference) -> Bool {
        caller.workflowID.isEmpty && caller.workflowHash == 0 && namespaces[number: caller.namespace]?.isSpread == true
    }
}

extension CallbackPart {
    /// Names a callback in all its repetitions, also after a move. It is never 0.
    package func deliveryID(at index: Int) -> Int64 {
        var hash = StableHash()
        hash.add(run.state.runID)
        hash.add(UInt64(index))
        return Int64(hash.mixed >> 1 | 1)
    }
}

extension OperationPart {
    /// Results from other groups that a workflow remembers, so that a repetition gets the same answer, also after a reset.
    static let takenDeliveryCountMax = 128

    func hasTaken(_ deliveryID: Int64) -> Bool { run.state.takenDeliveries.contains(deliveryID) }

    func didTake(_ deliveryID: Int64) {
        if run.state.takenDeliveries.count >= Self.takenDeliveryCountMax { run.state.takenDeliveries.removeFirst() }
        run.state.takenDeliveries.append(deliveryID)
    }
}

extension NexusEndpoints {
    /// Whether a token of this namespace that fails the check here may be valid, because another group has made it.
    func mayBeValid(in namespace: Namespace.Number) -> Bool {
        let standing = namespaces.standing(of: namespace)
        return standing == .elsewhere || standing == .unknown && isCopy
            || isCopy && namespaces[held: namespace]?.isSpread == true
    }
}
