import RaftoralBase
import RaftoralStorage

/// Checks what the directory of a stopped node holds as a start does: who it is, its log, its snapshots and state stores,
/// and whether they fit together. Unlike a start, it reads every page.
public enum DataCheck {
    /// The groups whose state is whole, and the node; nil when the directory is that of no node yet. Changes nothing.
    /// Whoever calls it holds the directory. Blocks.
    package static func verify(
        _ path: String, machines: StateMachines, disk: any Disk, limits: Limits = Limits()
    ) throws(NodeError) -> NodeIdentity? {
        let overlay = OverlayDisk(disk)
        let directory = try onStorage { () throws(StorageError) in
            try DataDirectory.open(path, disk: overlay, mustExist: true)
        }
        defer { directory.close() }
        guard let identity = directory.identity, !identity.groups.isEmpty else { return nil }
        for group in identity.groups {
            try onStorage { () throws(StorageError) in
                try StateStore.refuseNotedDamage(of: group, in: directory.statePath, disk: overlay)
            }
        }
        _ = try ClusterRecovery.recover(
            identity, directory, MembershipMachine(), machines, disk: overlay, limits: limits)
        // Opening the stores has completed their checkpoints, in the overlay.
        for group in identity.groups {
            try onStorage { () throws(StorageError) in
                try StatePages.check(group, in: directory.statePath, disk: overlay)
            }
        }
        return identity
    }
}
