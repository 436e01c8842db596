import RaftoralBase
import RaftoralEngineMessages

// A call lives in the shard of its key, so its id has another hash than it had below protocol level 10. A namespace from that time
// therefore gets objects only if none of its shards has an id with their prefix. Until its home has decided that, no such id begins.
extension NamespaceRecord {
    package var hasObjects: Bool { objectSupport == .enabled }
    package func hash(of id: String) -> UInt64 { StableHash.workflow(id, in: name, hasObjects: hasObjects) }
}

extension Namespace {
    package var hasObjects: Bool { record.hasObjects }

    /// Whether the meaning of the id is not decided yet.
    func awaitsDecision(on id: String, _ rules: Rules) -> Bool {
        (rules.hasObjects ? record.objectSupport == .undecided : hasObjects)
            && id.utf8.starts(with: ObjectID.prefix.utf8)
    }

    func requireDecision(on id: String, _ rules: Rules) throws(ExecutionRejection) {
        guard awaitsDecision(on: id, rules) else { return }
        throw .unavailable(
            "namespace '\(name)' is being prepared for objects after an upgrade, which needs all its groups: try again in a few seconds"
        )
    }
}

extension Namespaces {
    /// For a namespace of another group, it assumes the usual case.
    package func hash(of id: String, in name: String) -> UInt64 {
        self[name]?.hash(of: id) ?? StableHash.workflow(id, in: name)
    }

    /// The first decision is final.
    package func decide(_ support: ObjectSupport, for namespace: Namespace) {
        guard namespace.record.objectSupport == .undecided, !namespace.isDeleted else { return }
        namespace.record.objectSupport = support
        changed.insert(namespace.number)
    }
}

extension ExecutionCommand.DecideObjects: RunlessCommand {
    static var requiredLevel: UInt32 { Version.applicationsLevel }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.namespaces.decide(isEnabled ? .enabled : .disabled, for: engine.scope)
        engine.didChangeSettings(of: engine.scope, change)
        return .done
    }
}
