import RaftoralBase
import RaftoralStorage

/// Compares the free space with the `SpaceReserve`, and with what the commands that were accepted will still take of it.
final class DiskReserve {
    /// The bytes of a command go to the log, the journal and the store, and some of them into indexes.
    private static let amplification: UInt64 = 4
    private static let entryOverheadByteCount: UInt64 = 256

    private let node: NodeContext
    /// The one whose store grows.
    private let group: RaftGroup
    private let storePath: String
    /// As last measured.
    private(set) var availableByteCount = UInt64.max
    private(set) var storeByteCount: UInt64 = 0
    private var reservedByteCount: UInt64 = 0
    /// Only commands that free space are accepted.
    private(set) var isReached = false
    /// Of the entries in batches that no checkpoint has followed yet.
    private(set) var journaledByteCount: UInt64 = 0
    /// Of the entries whose checkpoint no measurement has followed yet.
    private var unmeasuredByteCount: UInt64 = 0
    private var isMeasuring = false
    /// A batch may return space: the store has free pages, or entries have deleted something.
    private var wantsShrinking = false

    init(node: NodeContext, group: RaftGroup, directory: DataDirectory) {
        (self.node, self.group) = (node, group)
        storePath = StateStore.path(of: group.id, in: directory.statePath)
    }

    private var unstoredByteCount: UInt64 {
        group.unstoredByteCount + (group.appliedIndex - group.storedIndex) * Self.entryOverheadByteCount
    }

    private var spareByteCount: UInt64 { availableByteCount - min(availableByteCount, reservedByteCount) }

    /// Whether a further command of this size leaves the reserve untouched.
    func hasSpace(for byteCount: Int) -> Bool {
        let waiting = UInt64(byteCount + group.proposals.byteCount) + group.unappliedByteCount
        let accepted = waiting + unstoredByteCount + journaledByteCount + unmeasuredByteCount
        return Self.amplification * accepted <= spareByteCount
    }

    /// A copy of the store must not make the node refuse commands.
    var hasSpaceForCopy: Bool { spareByteCount > storeByteCount + reservedByteCount / 2 }

    /// The log should keep no segment that only slow followers may need.
    var isNear: Bool { spareByteCount / 2 < node.limits.log.segmentByteCount }

    /// Batches become smaller as the disk fills, so that each one fits.
    func wantsStoring(_ other: RaftGroup) -> Bool {
        guard other === group else { return false }
        let needed = Self.amplification * unstoredByteCount
        // Other files may have taken the reserve. A batch that finds no space would only hold up reads.
        return (wantsShrinking || !isReached && 4 * needed > spareByteCount) && needed < availableByteCount
            && reservedByteCount / 4 < availableByteCount && group.appliedIndex > 0
    }

    func willStore(_ other: RaftGroup) {
        guard other === group else { return }
        (journaledByteCount, wantsShrinking) = (journaledByteCount + unstoredByteCount, false)
    }

    /// The journal of the group is empty.
    func didCheckpoint(_ other: RaftGroup) {
        guard other === group else { return }
        (unmeasuredByteCount, journaledByteCount) = (unmeasuredByteCount + journaledByteCount, 0)
        measure()
    }

    func measure() {
        guard !isMeasuring else { return }
        isMeasuring = true
        let (disk, directory) = (node.environment.disk, node.configuration.dataDirectory)
        node.environment.work.perform { [storePath] in
            (try? StateFiles.byteCount(of: storePath, disk), try? disk.availableByteCount(directory))
        } completion: { [weak self, measured = unmeasuredByteCount] store, available in
            guard let self else { return }
            (isMeasuring, unmeasuredByteCount) = (false, unmeasuredByteCount - measured)
            // A failing disk shows in the next write.
            if let store, let available { record(store: store, available: available) }
        }
    }

    private func record(store: UInt64, available: UInt64) {
        (storeByteCount, availableByteCount) = (store, available)
        reservedByteCount = SpaceReserve.byteCount(forStoreOf: store, node.limits.log)
        // The journal takes its space only for a moment.
        if !isReached, journaledByteCount > 0, spareByteCount > 0 { return }
        // The two thresholds keep the leadership from moving back and forth.
        let wasReached = isReached
        isReached = spareByteCount < reservedByteCount / (wasReached ? 3 : 4)
        wantsShrinking = isReached && (wantsShrinking || !wasReached || group.appliedIndex > group.storedIndex)
    }
}
