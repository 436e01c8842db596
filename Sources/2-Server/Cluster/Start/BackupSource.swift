import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralStorage

/// The file that a restore reads: a backup by itself, or one group's part of a folder.
struct BackupSource {
    let file: String
    private let group: GroupID?
    private let manifest: BackupManifest?

    /// Blocks.
    init(_ path: String, group wanted: GroupID?, disk: any Disk) throws(NodeError) {
        let found: BackupManifest?
        do throws(StorageError) { found = try BackupManifest.load(from: path, disk: disk) } catch {
            throw ClusterRestore.cannotUse(path + "/manifest", error)
        }
        let part = wanted ?? .firstWorkflows
        if let groups = found?.parts.map(\.group), !groups.contains(part) {
            let names = groups.map(\.description).joined(separator: ", ")
            throw .cannotUseBackup(file: path, reason: "it has no group \(part), only \(names)")
        }
        guard found != nil || (try? disk.list(path)) == nil else {
            throw .cannotUseBackup(file: path, reason: "the folder has no manifest, so it is no complete backup")
        }
        manifest = found
        file = found?.file(of: part, in: path, disk: disk) ?? path
        group = found == nil ? wanted : part
    }

    /// Refuses a file that is not the expected one.
    func replica(of found: GroupID, at index: LogIndex, _ info: BackupInfo, split: SplitState?) throws(NodeError)
        -> Refounding.Replica
    {
        if let group, group != found { throw refusal("it is of group \(found), and not of group \(group)") }
        let old: MembershipState
        do { old = try MembershipState(decoding: manifest?.directory ?? info.directory) } catch {
            throw refusal("\(error)")
        }
        guard old.groupIDs == [.membership, .firstWorkflows] else { throw refusal("its cluster has other groups") }
        guard let manifest else { return Refounding.Replica(group: found, last: index, split: split, membership: old) }
        guard manifest.clusterID == info.clusterID, manifest.parts.contains(.init(group: found, index: index)) else {
            throw refusal("it is of another backup than the manifest of its folder")
        }
        // Group 0 is not part of the cut, so the files decide which splits have happened.
        let groups = manifest.parts.map(\.group).ordered()
        let decided = old.continuing(with: groups)
        guard decided.workflowGroups == groups else { throw refusal("the manifest of its folder lacks a group") }
        return Refounding.Replica(
            group: found, last: index, split: split, membership: decided,
            origin: "\(manifest.clusterID)@\(manifest.milliseconds)")
    }

    private func refusal(_ reason: String) -> NodeError { .cannotUseBackup(file: file, reason: reason) }
}
