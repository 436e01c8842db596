import RaftoralBase

/// Keeps what a node has promised to the other founders of its cluster, and whether another cluster has claimed it.
///
/// The content is a `FoundingRecord`. A promise counts only while its roster has the directory's join token.
package struct FoundingFile: RecordFile, Sendable {
    package static let name = "founding"
    package static let magic = Array("RAFTOFD1".utf8)
    /// The file `founding`.
    package static let byteCountMax: UInt64 = 1 << 20

    package let directory: String
    package let disk: any Disk

    package init(directory: String, disk: any Disk) {
        self.directory = directory
        self.disk = disk
    }
}
