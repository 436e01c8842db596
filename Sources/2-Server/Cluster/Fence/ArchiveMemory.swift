import RaftoralBase

/// What a group remembers of its archive. By it a leader tells a vanished archive from a new one.
package struct ArchiveMemory: Equatable, Sendable {
    /// Stored: the numbers must not change.
    package enum Note: UInt8, Sendable {
        /// The archive has had the named entry.
        case reached
        /// An operator gives up the archive that has had the named entry.
        case gone
        case imageWanted
        /// An image is wanted, and an operator accepts the damage before it.
        case damageAccepted
    }

    /// A checksum of the location and the group.
    private(set) var place: UInt32 = 0
    package private(set) var reachedIndex: LogIndex = 0
    /// The archive is to get an image that has this entry.
    package private(set) var wantedIndex: LogIndex = 0
    package private(set) var damageIndex: LogIndex = 0

    mutating func take(_ note: Note, naming named: LogIndex, about place: UInt32, at index: LogIndex) {
        if place != self.place { self = Self(place: place) }
        switch note {
        case .reached: reachedIndex = max(reachedIndex, min(named, index))
        case .gone: (reachedIndex, wantedIndex) = (reachedIndex == named ? 0 : reachedIndex, index)
        case .imageWanted: wantedIndex = index
        case .damageAccepted: (wantedIndex, damageIndex) = (index, index)
        }
    }

    func write(to writer: inout ByteWriter) {
        writer.append(fixed: place)
        for index in [reachedIndex, wantedIndex, damageIndex] { writer.append(varint: index.rawValue) }
    }

    static func read(from reader: inout ByteReader) throws(MalformedBytes) -> Self {
        Self(
            place: try reader.fixed32(), reachedIndex: LogIndex(try reader.varint()),
            wantedIndex: LogIndex(try reader.varint()), damageIndex: LogIndex(try reader.varint()))
    }
}
