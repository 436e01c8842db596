import RaftoralBase
import RaftoralMessages

/// Why a standby has ended without becoming a node. Another attempt would end the same way.
package enum StandbyError: Error, Sendable, CustomStringConvertible {
    /// The directory or the settings do not suit a standby. The text says why, and what to do.
    case refused(String)
    /// The seal names other standbys.
    case notNamed(address: String, successor: MembershipState)

    /// The empty directory is at the address of a node that a promotion has made. The header has the members of its cluster.
    case isMember(StandbyRecord, ObjectHeader)

    package var description: String {
        switch self {
        case .refused(let text): return text
        case .isMember(let record, let end):
            return
                "\(record.address) is a member of cluster \(end.members.clusterID), and has lost its data. To follow that cluster instead of joining it, give --cluster \(end.members.clusterID)."
        case .notNamed(let address, let successor):
            let addresses = successor.members.map(\.address)
            let peers = addresses.joined(separator: ",")
            let reason =
                addresses.contains(address)
                ? "It names another data directory at \(address)" : "It does not name the standby at \(address)"
            return """
                The archive has a seal for the new cluster \(successor.clusterID) at \(peers). \(reason).
                  • To follow the new cluster, start a standby with a new --data-dir.
                  • To join it, start a node with a new --data-dir and --peers \(peers).
                  • If its standbys are lost, use 'raftoral archive extract' and 'raftoral restore'.
                """
        }
    }
}
