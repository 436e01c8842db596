/// Each removes one rule of Tests/Models/fence.pml, so that the simulator can show that it would notice.
package struct ArchiveBugs: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    #if WITHOUT_INJECTED_BUGS
    package func contains(_: Self) -> Bool { false }
    #endif

    /// `NO_GAP_OBJECT`: a leader that lacks entries continues after its image, and skips the names before it.
    package static let skipsNames = ArchiveBugs(rawValue: 1 << 0)
    /// `NO_IMAGE_FIRST`: a gap object is created before its image is complete.
    package static let writesGapFirst = ArchiveBugs(rawValue: 1 << 1)
    /// `NO_IMAGE_IN_CHAIN`: an image counts although the chain has not reached its index.
    package static let trustsAnyImage = ArchiveBugs(rawValue: 1 << 2)
    /// `NO_FLOOR`: an object counts although it is below the floor.
    package static let ignoresFloor = ArchiveBugs(rawValue: 1 << 3)
    /// `NO_SEAL_MEMBERS`: each standby makes a cluster of its own.
    package static let sealsWithoutMembers = ArchiveBugs(rawValue: 1 << 4)
    /// `NO_ARCHIVED_BOUND`: a standby does not wait for the bound that the archive states.
    package static let ignoresArchivedBound = ArchiveBugs(rawValue: 1 << 5)
    /// The model has one group. With this, the chain of a further one begins although its parent has not announced it.
    package static let beginsUnannounced = ArchiveBugs(rawValue: 1 << 6)
}
