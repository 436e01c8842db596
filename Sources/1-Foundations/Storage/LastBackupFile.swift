import RaftoralBase

/// Remembers across restarts when this node last sent a whole backup.
///
/// The content is the text `CLUSTER MILLISECONDS`.
package struct LastBackupFile: RecordFile, Sendable {
    package static let name = "last-backup"
    package static let magic = Array("RAFTOLB1".utf8)
    /// The file `last-backup`.
    package static let byteCountMax: UInt64 = 4 << 10

    package let directory: String
    package let disk: any Disk
    /// A recovery gives the directory to a new cluster, which has no backup yet.
    private let prefix: [UInt8]

    package init(directory: String, clusterID: String, disk: any Disk) {
        (self.directory, self.disk, prefix) = (directory, disk, Array("\(clusterID) ".utf8))
    }

    /// Returns the Unix time. A file that is missing or damaged counts as no backup.
    package func loadMilliseconds() -> Int64? {
        guard let content = try? load(), content.starts(with: prefix) else { return nil }
        return Int64(String(decoding: content.dropFirst(prefix.count), as: UTF8.self))
    }

    package func save(milliseconds: Int64) throws(StorageError) { try save(prefix + Array(String(milliseconds).utf8)) }
}
