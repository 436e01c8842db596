import RaftoralBase
import RaftoralRaft

/// The hook for data directories that have the first state of a group in a file beside its store. The module Migrations reads them.
package protocol FormerSnapshots: SendableMetatype {
    /// Nil when `group` has none. A damaged one is refused: its content may be nowhere else. Blocks.
    static func newest(of group: GroupID, in directory: String, disk: any Disk) throws(StorageError) -> Snapshot?
    /// A file that a crash brings back is harmless, because the state store is at least as new. Blocks.
    static func removeAll(of group: GroupID, in directory: String, disk: any Disk) throws(StorageError)
}
