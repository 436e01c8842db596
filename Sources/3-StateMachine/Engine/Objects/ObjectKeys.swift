import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension ExecutionMachine { package var objects: ObjectKeys { ObjectKeys(engine: self) } }

/// Gives the keys of objects to their calls.
///
/// An entry for a call has also fetched the state and the next call, so it can pass the key on. If another entry frees a key, as
/// the end of a parent may, the leader proposes `GrantKey`.
package struct ObjectKeys {
    let engine: ExecutionMachine

    /// What an entry for a call reads besides that call. It is empty for other entries.
    @inline(__always)
    func companions(of target: @autoclosure () -> Target, _ run: Execution?, in scope: Namespace) -> [RunName] {
        guard let run else {
            guard case .workflow(let id, _) = target(), let objectID = ObjectID.text(ofCall: id) else { return [] }
            return [.state(of: objectID, in: scope.number)]
        }
        guard let objectID = run.call.objectID else { return [] }
        return [.state(of: objectID, in: run.state.namespace), .index(run.id.index), .index(run.call.nextInLine ?? 0)]
    }

    /// Lets the entry use the companions of its target.
    func enter(_ target: @autoclosure () -> Target, _ run: Execution?, _ change: inout Change) {
        guard change.rules.hasObjects else { return }
        for name in companions(of: target(), run, in: engine.scope) { change.receivers.insert(name) }
        if run?.namespace === engine.scope, let objectID = run?.call.objectID {
            change.objectState = state(of: objectID)
        }
    }

    /// A new call takes a free key before its start is answered, so that it may be eager.
    func grantFreeKey(toNew run: Execution, _ change: inout Change) {
        guard run.call.waitsForKey, let objectID = run.call.objectID,
            change.injectedBugs.contains(.sharesKeys) || engine.scope.keyLines[objectID].isEmpty,
            change.receivers.contains(.state(of: objectID, in: engine.scope.number))
        else { return }
        run.call.takeKey(with: state(of: objectID), &change)
    }

    /// Passes on the keys that the entry has freed, as far as it has fetched their states and next calls.
    func grantFreedKeys(_ change: inout Change) {
        while let objectID = change.changedLines.popLast() {
            guard let first = engine.scope.keyLines[objectID].first, !first.hasKey, !first.isHeld,
                first.run == change.index || change.receivers.contains(.index(first.run)),
                change.receivers.contains(.state(of: objectID, in: engine.scope.number)),
                let run = engine.lookUp(.index(first.run))
            else { continue }
            change.principal = []
            engine.update(run, &change) { $0.call.takeKey(with: state(of: objectID), &$1) }
        }
    }

    /// The calls for which the leader has to propose `GrantKey`, in order.
    package func callsWithFreeKeys() -> [LogIndex] {
        let namespaces = engine.namespaces
        guard !namespaces.withFreeKeys.isEmpty else { return [] }
        namespaces.withFreeKeys = namespaces.withFreeKeys.filter {
            namespaces[held: $0]?.keyLines.free.isEmpty == false
        }
        return namespaces.withFreeKeys.compactMap { namespaces[number: $0] }.flatMap { namespace in
            namespace.keyLines.free.compactMap {
                namespace.owns(id: $0.text) ? namespace.keyLines[$0.text].first?.run : nil
            }
        }.ordered()
    }

    /// Takes a place from the state store.
    package func restore(_ place: KeyLines.Place, of objectID: String, in namespace: Namespace) {
        namespace.keyLines.replace(nil, by: place, of: objectID)
        engine.namespaces.withFreeKeys.insert(namespace.number)
    }
}

extension CallPart {
    /// The first call of the key besides this one.
    package var nextInLine: LogIndex? {
        objectID.flatMap { run.namespace?.keyLines[$0].first { $0.run != run.id.index }?.run }
    }
}

extension ExecutionCommand.GrantKey: EngineCommand {
    static var requiredLevel: UInt32 { Version.applicationsLevel }
    var runTarget: Target { .own(run) }
    var expectedTasks: ExpectedTasks { .nextWorkflowTask(of: run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if let objectID = try engine.task(run).call.objectID { change.changedLines.append(objectID) }
        return .done
    }
}
