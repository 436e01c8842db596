import RaftoralBase
import RaftoralEngineMessages

/// Which Swift workflows the members of a group have. It also keeps those that nobody has any more, so that their runs wait for
/// a node instead of being refused. A split copies it.
package struct CodeCatalog: Equatable {
    /// Versions of Swift workflows that a group remembers. Beyond that, it forgets those that no node has.
    static let rememberedCodeCountMax = 4_096

    /// In the order of types and versions.
    package fileprivate(set) var all: [RegisteredCode] = []

    /// Nil: no member has ever had it. The nodes may have been removed since.
    package func hosts(of type: String, version: UInt32) -> [NodeID]? {
        versions(of: type).first { $0.version == version }?.hosts
    }

    package func versions(of type: String) -> ArraySlice<RegisteredCode> {
        all[all.partitioningIndex { !$0.precedes(RegisteredCode(type: type)) }...].prefix { $0.type.isExactly(type) }
    }

    /// Whether the announcement would change nothing.
    package func has(_ announcement: ExecutionCommand.AnnounceCode) -> Bool {
        let node = announcement.owner
        return all.count { $0.hosts.contains(node) } == announcement.workflows.count
            && announcement.workflows.allSatisfy { hosts(of: $0.type, version: $0.version)?.contains(node) == true }
    }

    fileprivate mutating func take(_ announcement: ExecutionCommand.AnnounceCode) {
        for index in all.indices { all[index].hosts.removeAll { $0 == announcement.owner } }
        for code in announcement.workflows {
            let index = all.partitioningIndex { !$0.precedes(code) }
            if index == all.count || code.precedes(all[index]) {
                all.insert(RegisteredCode(type: code.type, version: code.version), at: index)
            }
            all[index].hosts = Set(all[index].hosts + [announcement.owner]).ordered()
        }
        if all.count > Self.rememberedCodeCountMax { all.removeAll(where: \.hosts.isEmpty) }
    }
}

extension RegisteredCode {
    fileprivate func precedes(_ other: Self) -> Bool {
        type.isExactly(other.type) ? version < other.version : type.utf8.lexicographicallyPrecedes(other.type.utf8)
    }
}

extension ExecutionCommand.AnnounceCode: GroupCommand {
    static var requiredLevel: UInt32 { Version.applicationsLevel }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.catalog.take(self)
        return .done
    }
}
