import RaftoralBase

/// Marks a data directory as that of a standby, until it has an identity. Nodes refuse such a directory.
package struct StandbyFile: RecordFile, Sendable {
    package static let name = "standby-identity"
    package static let magic = Array("RAFTOSB1".utf8)
    /// The file `standby-identity`.
    package static let byteCountMax: UInt64 = 1 << 20

    package let directory: String
    package let disk: any Disk

    package init(directory: String, disk: any Disk) {
        self.directory = directory
        self.disk = disk
    }
}
