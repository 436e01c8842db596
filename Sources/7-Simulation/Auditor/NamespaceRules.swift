import RaftoralBase

/// What operators have asked of namespaces. A name has a new id after each deletion.
package struct NamespaceNotes {
    /// A deletion deprecates its namespace first.
    package var doomedIDs: Set<String> = []
    /// A deprecation names no id, so a late one may meet any namespace of its name.
    package var deprecatedNames: Set<String> = []
    /// When deprecations were acknowledged, by the ids of their namespaces.
    package var deprecationTimes: [String: Nanoseconds] = [:]
}

extension Auditor {
    package func noteStart(in namespace: String, id: String, sentAt time: Nanoseconds) {
        guard namespaces.deprecationTimes[id] ?? .max < time, !namespaces.doomedIDs.contains(id) else { return }
        report(.acknowledgedActs, "namespace \(namespace) starts a workflow after its deprecation")
    }

    package func noteRefusedStart(in namespace: String, id: String, _ message: String) {
        guard !namespaces.doomedIDs.contains(id), !namespaces.deprecatedNames.contains(namespace) else { return }
        report(.refusalsHaveCauses, "nobody has deprecated or deleted namespace \(namespace), \(id): \(message)")
    }
}
