import RaftoralFeatures
import FoundationEssentials
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralMessages
import RaftoralNode
import RaftoralReactor
import RaftoralStorage

/// Opens a backup for `raftoral import`, and leaves its file as it is.
enum BackupRuns {
    static func open(_ path: String) throws -> (ExportRunsRequest) throws -> ExportRunsResponse {
        let (disk, machines) = (FileDisk(), Node.machines { Console.error($0) })
        Console.error("checking every page of the backup")
        guard try version(of: path, disk) < machines.schema.migratedVersion else {
            return try OpenedBackup(path, disk: OverlayDisk(disk), machines: machines).page
        }
        // A migration may rewrite more than fits into memory. The open copy stays readable without its name.
        let folder = FileManager.default.temporaryDirectory.path + "/raftoral-import-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let directory = try DataDirectory.open(folder, disk: disk)
        defer { directory.close() }
        let copy = try directory.copyBackup(path) { Console.error("copying the backup: \($0) %") }
        return try OpenedBackup(copy, disk: disk, machines: machines).page
    }

    /// The `user_version` in the header (sqlite.org/fileformat2.html §1.3).
    private static func version(of path: String, _ disk: FileDisk) throws -> Int64 {
        let file = try disk.open(path, .readOnly)
        defer { file.close() }
        var version: UInt32 = 0
        _ = try withUnsafeMutableBytes(of: &version) { try file.read(into: $0, at: 60) }
        return Int64(version.bigEndian)
    }
}
