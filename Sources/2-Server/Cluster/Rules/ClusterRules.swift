import RaftoralBase
import RaftoralMessages

/// What the protocol level of a cluster decides below the engine, which has its own `Rules`. No other place compares levels with a
/// fixed one.
struct ClusterRules {
    let level: UInt32

    /// Members can have successors and be non-voters. Before: the entries of group 0 had no such fields.
    var hasSuccessors: Bool { level >= Version.correctionsLevel }
    /// There can be zones, spare nodes and several workflow groups. Before: group 0 refused or ignored them.
    var hasGroups: Bool { level >= Version.correctionsLevel }
    /// A member may still run a program that cannot read what this one writes, and any node may go back to such a program.
    var awaitsUpgrade: Bool { level < Version.floorLevel }
}

extension MembershipState {
    /// Members that a refusal below the floor names. It counts the others.
    private static let namedMemberCount = 5

    var rules: ClusterRules { ClusterRules(level: protocolLevel) }

    /// Names the other members that keep the cluster below the floor; nil if there are none. One that has never come has no level.
    func upgradeAdvice(for own: NodeID) -> String? {
        let old = members.filter {
            $0.nodeID != own && $0.protocolLevel > 0 && ClusterRules(level: $0.protocolLevel).awaitsUpgrade
        }
        guard !old.isEmpty else { return nil }
        var names = old.prefix(Self.namedMemberCount).map { "node \($0.nodeID) at \($0.address)" }
        if old.count > names.count { names.append("\(old.count - names.count) more") }
        return
            "the cluster has protocol level \(protocolLevel), and version \(Version.text) needs level \(Version.floorLevel): "
            + "upgrade or remove \(names.joined(separator: ", "))"
    }
}
