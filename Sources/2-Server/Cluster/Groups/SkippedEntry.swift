import RaftoralBase

/// A committed entry that an operator has told the nodes not to apply, because it stops them. Its time keeps a forgotten setting
/// from hitting the entry with the same index in another cluster.
package struct SkippedEntry: Hashable, Sendable, LosslessStringConvertible {
    private let group: UInt64
    private let index: UInt64
    private let milliseconds: Int64

    package init(_ entry: AppliedEntry, of group: GroupID) {
        (self.group, index, milliseconds) = (UInt64(group.rawValue), entry.index.rawValue, entry.timeMilliseconds)
    }

    /// Reads `GROUP:INDEX:TIME`.
    package init?(_ text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 3, let group = UInt64(parts[0]), let index = UInt64(parts[1]),
            let milliseconds = Int64(parts[2])
        else { return nil }
        (self.group, self.index, self.milliseconds) = (group, index, milliseconds)
    }

    package var description: String { "\(group):\(index):\(milliseconds)" }
}
